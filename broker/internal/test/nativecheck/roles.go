package nativecheck

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/client"
)

const (
	burstPace      = 4 * time.Millisecond // replaces Config.Pace during a burst
	maxUnconfirmed = 64                   // limits the backlog that a leader change builds up
	prefetch       = 8
	concurrency    = 4 // below prefetch, so that messages wait in a client's buffer
)

// worker describes the connections that one worker opens, one after the other.
type worker struct {
	host   string
	life   int  // longest life of a connection, in units of Config.Pace
	handle bool // it uses Channel.Handle instead of Channel.Consume
}

var workers = []worker{{ExposedWorker, 400, false}, {"nc-work2", 40, true}, {"nc-work3", 20, false}}

// publish declares the topology, starts the consumers, and then publishes numbered messages.
func (w *Workload) publish() {
	c := w.connect(w.producing, publisherHost, publisherHost, "")
	if c == nil {
		return
	}
	defer c.close()
	if !retry(w.producing, func() error {
		return c.DeclareExchange(w.producing, client.Exchange{Name: exchange, Kind: "fanout", Durable: true})
	}) || !c.declare(w.producing, client.Queue{Name: jobQueue, Durable: true}) {
		return
	}
	var subscribed sync.WaitGroup
	for i, host := range []string{ExposedSubscriber, otherSubscriber} {
		subscribed.Add(1)
		w.consumers.Go(func() { w.subscribe(host, w.random(uint64(10+i)), subscribed.Done) })
	}
	for i, role := range workers {
		w.consumers.Go(func() { w.work(role, w.random(uint64(20+i))) })
	}
	subscribed.Wait()
	var confirms sync.WaitGroup
	defer confirms.Wait()
	window := make(chan struct{}, maxUnconfirmed)
	for random := w.random(0); w.producing.Err() == nil; w.pause(random) {
		select {
		case window <- struct{}{}:
			w.send(c, &confirms, window)
		case <-w.producing.Done():
		}
	}
}

// send publishes the next message, and frees a place in window once it is answered.
func (w *Workload) send(c *conn, confirms *sync.WaitGroup, window <-chan struct{}) {
	number := strconv.Itoa(w.ledger.publishing())
	ctx, cancel := context.WithTimeout(w.running, w.config.Patience)
	confirm, err := c.PublishAsync(ctx, exchange, "", client.Message{Body: []byte(number)})
	confirms.Go(func() {
		defer cancel()
		if err == nil {
			_, err = confirm.Wait(ctx)
		}
		w.report("nc-pub could not publish message "+number, err)
		w.ledger.locked(func() { w.ledger.answered++ })
		<-window
	})
}

func (w *Workload) pause(r *rand.Rand) {
	d := w.paces(r, 2)
	if w.bursting() {
		d = burstPace
	}
	select {
	case <-time.After(d):
	case <-w.burstBegan:
	case <-w.producing.Done():
	}
}

// declare declares a queue and binds it to the exchange, or returns false when ctx ends.
func (c *conn) declare(ctx context.Context, q client.Queue) bool {
	return retry(ctx, func() error {
		if _, err := c.DeclareQueue(ctx, q); err != nil {
			return err
		}
		return c.Bind(ctx, exchange, q.Name, "", nil)
	})
}

// subscribe reads an exclusive queue on one connection. It calls bound before it consumes.
func (w *Workload) subscribe(host string, r *rand.Rand, bound func()) {
	c := w.connect(w.producing, host, host, host)
	if c == nil {
		bound()
		return
	}
	defer c.close()
	declared := c.declare(w.producing, client.Queue{Name: host, Exclusive: true})
	bound()
	if declared {
		(&consumer{conn: c, rand: r}).run(w.consuming, false)
	}
}

// work consumes the shared queue. Each connection stops cleanly, also during a fault.
func (w *Workload) work(role worker, r *rand.Rand) {
	for generation := 1; w.consuming.Err() == nil; generation++ {
		c := w.connect(w.consuming, fmt.Sprintf("%s-%d", role.host, generation), role.host, jobQueue)
		if c == nil {
			return
		}
		life, cancel := context.WithTimeout(w.consuming, w.paces(r, role.life))
		(&consumer{conn: c, rand: r}).run(life, role.handle)
		cancel()
		c.close()
	}
}

// consumer is the application on one connection.
type consumer struct {
	*conn
	mu     sync.Mutex // guards rand
	rand   *rand.Rand
	failed atomic.Bool // a settlement has failed
}

// run consumes until ctx ends, and settles all that it has received.
func (c *consumer) run(ctx context.Context, handle bool) {
	err := c.Qos(ctx, prefetch, false)
	if err == nil && handle {
		err = c.Channel.Handle(ctx, c.session.queue, client.HandleOptions{Concurrency: concurrency},
			func(handling context.Context, d *client.Delivery) error { return c.handle(ctx, handling, d) })
	} else if err == nil {
		err = c.consume(ctx)
	}
	c.ended(ctx, err)
	if c.failed.Load() { // the Loss is reported only when the connection is ready again
		c.w.await(c.session.name+" to reconnect", func() int { return 0 }, c.isReady)
	}
}

// ended judges the result of a consumer or of Handle. The end of ctx is the only cause that the
// workload gives: it deletes no queue that is in use, and holds no message for long.
func (c *consumer) ended(ctx context.Context, err error) {
	if err == nil && ctx.Err() == nil {
		err = errors.New("no error")
	}
	if !errors.Is(err, ctx.Err()) {
		c.w.report("ENDED: "+c.session.name+" stopped consuming without a cause", err)
	}
}

// handle is a handler that is busy for a while, unless its context ends. life is the context of Handle.
func (c *consumer) handle(life, ctx context.Context, d *client.Delivery) error {
	r, hold, requeue := c.receive(d, true)
	select {
	case <-time.After(hold):
	case <-c.w.producing.Done():
	case <-ctx.Done():
		var err error
		if life.Err() == nil { // only the loss of the delivery explains it
			err = fmt.Errorf("its handler's context ended (%v), which implies: %w", context.Cause(ctx), client.ErrStaleDelivery)
		}
		c.w.config.History.Note("%s gives up message %s: %v", c.session.name, d.Body, context.Cause(ctx))
		c.w.ledger.interrupted(r, err)
		return ctx.Err()
	}
	c.settle(d, r, requeue)
	return nil
}

func (c *consumer) consume(ctx context.Context) error {
	consumer, err := c.Consume(ctx, c.session.queue, client.ConsumeOptions{})
	if err != nil {
		return err
	}
	var jobs sync.WaitGroup
	defer jobs.Wait()
	running := make(chan struct{}, concurrency)
	for d, err := range consumer.All(ctx) {
		if err != nil {
			return err
		}
		r, hold, requeue := c.receive(d, false)
		running <- struct{}{}
		jobs.Go(func() {
			sleep(c.w.producing, hold)
			c.settle(d, r, requeue)
			<-running
		})
		if ctx.Err() != nil {
			break
		}
	}
	return ctx.Err()
}

// receive records a delivery, and chooses how long to hold it and how to settle it. Unless busy is
// set, most are settled at once. The receipt of an unknown message is not in the ledger.
func (c *consumer) receive(d *client.Delivery, busy bool) (r *receipt, hold time.Duration, requeue bool) {
	w, name := c.w, c.session.name
	number, err := strconv.Atoi(string(d.Body))
	if err != nil || !w.ledger.isPublished(number) {
		w.config.History.Violation("%s received %q, which was never published", name, d.Body)
		return &receipt{session: c.session, message: -1}, 0, false
	}
	r = w.ledger.received(c.session, number, d.Attempt)
	w.config.History.Note("%s receives message %d as attempt %d", name, number, d.Attempt)
	c.mu.Lock()
	defer c.mu.Unlock()
	if busy || c.rand.IntN(3) == 0 {
		hold = w.paces(c.rand, 6)
	}
	return r, hold, c.session.queue == jobQueue && c.rand.IntN(10) == 0
}

func (c *consumer) settle(d *client.Delivery, r *receipt, requeue bool) {
	w := c.w
	ctx, cancel := context.WithTimeout(w.running, w.config.Patience)
	defer cancel()
	err := w.ledger.settle(r, requeue, func() error {
		if requeue {
			return d.Nack(ctx, true)
		}
		return d.Ack(ctx)
	})
	w.config.History.Note("%s has settled message %d; requeue: %t, error: %v", c.session.name, r.message, requeue, err)
	if err != nil {
		c.failed.Store(true)
	}
}
