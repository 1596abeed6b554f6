package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/client"
)

// The clients of accountedVhost combine features at random, and predict nothing. They only record
// their confirms and acknowledgements, with which ledger.go accounts for every message.
const (
	accountedVhost  = "accounted"
	spreadExchange  = "spread"  // copies a message to several queues
	laterExchange   = "later"   // delays messages, and ends at a restart of all nodes
	forwardExchange = "forward" // the shovel's destination, which routes only the key forwardedQueue
	forwardedQueue  = "forwarded"
)

var (
	accountedQueues = []string{"a", "b", "c", "d"}
	// accountedHosts names the operator, the publisher and the consumers.
	accountedHosts = []string{"ao", "ap", "aw1", "aw2"}
)

// receipts holds what the clients of accountedVhost know.
type receipts struct {
	mu        sync.Mutex
	confirmed map[string]int     // the number of copies, by message
	acks      map[queuedCopy]int // that were sent, whatever their outcome
}

type queuedCopy struct{ message, queue string }

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// runAccounted starts the clients of accountedVhost, which all end with the publishing phase.
func (w *Workload) runAccounted(r *rand.Rand) *receipts {
	got := &receipts{confirmed: map[string]int{}, acks: map[queuedCopy]int{}}
	start := func(name string, run func(*agent)) {
		own := rand.New(rand.NewPCG(r.Uint64(), 0))
		w.publishers.Go(func() {
			if a := w.connect(w.producing, name, own, client.WithVhost(accountedVhost)); a != nil {
				defer a.conn.Close(w.waiting)
				run(a)
			}
		})
	}
	w.publishers.Go(func() {
		setup := w.connect(w.producing, accountedHosts[0]+"s", r)
		if setup == nil {
			return
		}
		defer setup.conn.Close(w.waiting)
		if err := insist(func() error { return setup.conn.PutVhost(w.waiting, accountedVhost) }); err != nil {
			w.history.Violation("%s could not create vhost %s: %v", setup.name, accountedVhost, err)
			return
		}
		start(accountedHosts[0], w.operate)
		start(accountedHosts[1], func(a *agent) { w.publishAccounted(a, got) })
		for _, name := range accountedHosts[2:] {
			start(name, func(a *agent) {
				for ; w.producing.Err() == nil; pause(w.producing, time.Duration(a.rand.IntN(600))*time.Millisecond) {
					w.consumeAccounted(a, got)
				}
			})
		}
	})
	return got
}

func (w *Workload) publishAccounted(a *agent, got *receipts) {
	if err := insist(func() error {
		return a.ch.DeclareExchange(w.waiting, client.Exchange{Name: spreadExchange, Kind: "fanout", Durable: true})
	}); err != nil {
		w.history.Violation("%s could not declare exchange %s: %v", a.name, spreadExchange, err)
		return
	}
	for n := 0; w.producing.Err() == nil; pause(w.producing, time.Duration(a.rand.IntN(300))*time.Millisecond) {
		var confirms sync.WaitGroup
		for range 1 + a.rand.IntN(8) { // so that an entry can both store and drop a message
			n++
			p := composeAccounted(a.rand, fmt.Sprint(a.name, ".", n))
			f, err := a.ch.PublishAsync(w.waiting, p.exchange, p.key, p.Message)
			confirms.Go(func() {
				var c client.Confirmation
				if err == nil {
					c, err = f.Wait(w.waiting)
				}
				got.mu.Lock()
				defer got.mu.Unlock()
				switch {
				case err == nil && p.Body != nil:
					got.confirmed[p.MessageID] = int(c.Routed)
				case err == nil, errors.Is(err, client.ErrQueueFull), w.waiting.Err() != nil:
				case p.exchange == laterExchange && errors.Is(err, client.ErrNotFound):
				case !errors.Is(err, client.ErrPreconditionFailed) || !w.cluster.levelHeld.Load(): // job IDs need a feature level
					w.history.Violation("publish %s failed: %v", p.MessageID, err)
				}
			})
		}
		confirms.Wait()
	}
}

// composeAccounted returns a message, or a cancellation without a body. Only a publish may make several
// copies of a message, so x-delay, which can route it later, is not used with spreadExchange.
func composeAccounted(r *rand.Rand, id string) publish {
	p := publish{key: oneOf(r, accountedQueues...), Message: client.Message{MessageID: id, AllowUnroutable: true,
		Body: history.Small(id, oneOf(r, 0, 0, 0, 0, 0, 0, 200, 2000)), Priority: uint8(r.IntN(3)), Transient: r.IntN(8) == 0,
		Headers: map[string]any{"key": fmt.Sprint(r.IntN(12))}}}
	if r.IntN(5) == 0 {
		p.exchange, p.key = spreadExchange, ""
	}
	if r.IntN(8) == 0 {
		p.Expiration = fmt.Sprint(r.IntN(2000))
	}
	job, delay := oneOf(r, "x", "y"), time.Duration(1+r.IntN(4000))*time.Millisecond
	switch n := r.IntN(16); {
	case n < 4:
		p.Headers["eta"], p.Headers[client.DelayIDHeader] = formatDue(time.Now().Add(delay), r), oneOf(r, job, "")
	case n < 6 && p.exchange == "":
		p.Headers["x-delay"], p.Headers[client.DelayIDHeader] = delay, job
		p.exchange = oneOf(r, "", laterExchange)
	case n == 6:
		p.Body, p.Headers = nil, map[string]any{client.DelayCancelHeader: job}
	}
	return p
}

// consumeAccounted consumes a queue for a moment. Closing the channel then requeues what is
// unacknowledged, and may auto-delete the queue.
func (w *Workload) consumeAccounted(a *agent, got *receipts) {
	ctx, cancel := context.WithTimeout(w.producing, time.Duration(100+a.rand.IntN(1500))*time.Millisecond)
	defer cancel()
	ch, err := a.conn.Channel(w.waiting)
	if err != nil {
		return
	}
	defer ch.Close(w.waiting)
	_ = ch.Qos(ctx, uint32(1+a.rand.IntN(4)), false)
	consumer, err := ch.Consume(ctx, oneOf(a.rand, accountedQueues...), client.ConsumeOptions{})
	if err != nil {
		return
	}
	for d, err := range consumer.All(ctx) {
		if err != nil { // the operator may have deleted the queue
			return
		}
		pause(ctx, time.Duration(a.rand.IntN(100))*time.Millisecond)
		switch n := a.rand.IntN(10); {
		case n < 3:
			got.mu.Lock()
			got.acks[queuedCopy{history.Read(d.Body), d.Queue}]++
			got.mu.Unlock()
			_ = d.Ack(ctx)
		case n < 5:
			_ = d.Reject(ctx)
		case n < 9:
			_ = d.Nack(ctx, true)
		}
	}
}
