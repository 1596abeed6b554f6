package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// restore recreates what the session has lost of its channels, topology, prefetch limits and
// consumers on a new network connection. The returned channel receives one value: nil when
// restoring is complete, or an error if the client should reconnect and try again.
func (c *Connection) restore(l *link) <-chan error {
	restored := make(chan error, 1)
	l.wg.Go(func() {
		if c.awaitLive(context.Background(), l.dead) != l {
			restored <- ErrClosed // or l has failed, and keeps its own cause
			return
		}
		r := &restoration{conn: c, link: l, bindings: map[string]*call{}}
		err := r.run()
		restored <- err
		if err == nil {
			r.retryBindings()
		}
	})
	return restored
}

// restoration is the state of one call of Connection.restore.
type restoration struct {
	conn  *Connection
	link  *link
	steps []restoreStep // requests whose responses have not been checked

	bindings map[string]*call // the latest request for each binding, by its key in the topology
}

func (r *restoration) run() error {
	recorded, queues := r.openChannelsAndFindQueues()
	if _, err := r.await(); err != nil {
		return err
	}
	r.declareTopology(recorded, queues)
	if _, err := r.await(); err != nil {
		return err
	}
	r.conn.mu.Lock()
	consumers := r.conn.consumers()
	r.conn.mu.Unlock()
	slices.SortFunc(consumers, compareStarts)
	for len(consumers) > 0 {
		r.startConsumers(consumers)
		var err error
		if consumers, err = r.await(); err != nil {
			return err
		}
		if len(consumers) > 0 {
			select {
			case <-time.After(fastRetry):
			case <-r.link.dead:
			}
		}
	}
	return nil
}

// send queues a request, whose Head is head. The caller holds the connection's mu.
func (r *restoration) send(f native.Frame, head *native.Head) *call {
	c, l := r.conn, r.link
	k := &call{rid: c.nextRID(), restoring: true, sentEpoch: l.epoch, done: make(chan struct{})}
	head.RID = k.rid
	c.calls[k.rid] = k
	l.out = native.Append(l.out, f)
	l.signal()
	return k
}

// step is like send, but await checks the response.
func (r *restoration) step(what string, f native.Frame, head *native.Head, consumer *Consumer) *call {
	k := r.send(f, head)
	r.steps = append(r.steps, restoreStep{call: k, what: what, consumer: consumer})
	return k
}

// declare is step for a queue or an exchange.
func (r *restoration) declare(what string, f native.Frame, head *native.Head, want durability) {
	head.Channel = controlChannel
	r.steps = append(r.steps, restoreStep{call: r.send(f, head), what: what, eitherDurability: want.either})
}

func (r *restoration) qos(ch *Channel, prefetch uint32, perChannel bool) {
	f := &native.Qos{Head: ch.head(0), PrefetchCount: prefetch, PerChannel: perChannel}
	r.step("qos", f, &f.Head, nil)
}

func (r *restoration) await() (retry []*Consumer, err error) {
	steps := r.steps
	r.steps = nil
	if retry, err = r.conn.awaitSteps(r.link, steps); err == nil && r.link.isDead() {
		err = r.link.cause
	}
	return retry, err
}

// openChannelsAndFindQueues returns the topology to restore, and the passive declaration of each
// queue that no resumed consumer shows to exist.
func (r *restoration) openChannelsAndFindQueues() (recorded *topology, queues map[string]*call) {
	c := r.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, ch := range c.channels {
		if !ch.opened || ch.resumedOn == r.link.epoch {
			continue
		}
		f := &native.ChannelOpen{Head: ch.head(0)}
		r.step("channel", f, &f.Head, nil)
		if ch.channelPrefetch > 0 {
			r.qos(ch, ch.channelPrefetch, true)
		}
	}
	recorded, queues = c.topologyToRestore(), map[string]*call{}
	consumed := map[string]bool{}
	for _, s := range c.consumers() {
		if s.resumedOn == r.link.epoch {
			consumed[s.request.Queue] = true
		}
	}
	for name := range recorded.queues {
		if consumed[name] {
			continue
		}
		f := &native.QueueDeclare{Head: controlHead(0), Name: name, Passive: true}
		queues[name] = r.send(f, &f.Head)
	}
	return recorded, queues
}

// declareTopology declares the exchanges, the queues that were not found, and all bindings. A loss
// is noted before the queue is declared again, after which it could no longer be seen.
func (r *restoration) declareTopology(recorded *topology, found map[string]*call) {
	for _, k := range found {
		select {
		case <-k.done:
		case <-r.link.dead:
			return
		}
	}
	c := r.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	// The exchanges follow the search for the queues, because the deletion of a queue may have
	// deleted an auto-delete exchange.
	for name, e := range recorded.exchanges {
		r.declare("exchange "+name, &e.ExchangeDeclare, &e.Head, e.durability)
	}
	for name, q := range recorded.queues {
		k := found[name]
		if k == nil || k.err == nil {
			continue
		}
		if errors.Is(k.err, ErrNotFound) || errors.Is(k.err, ErrResourceLocked) {
			c.noteLostQueue(name)
		}
		r.declare("queue "+name, &q.QueueDeclare, &q.Head, q.durability)
	}
	for key, b := range recorded.bindings {
		f := &native.Bind{Head: controlHead(0), Binding: b}
		r.bindings[key] = r.step("binding of "+b.Destination+" to "+b.Exchange, f, &f.Head, nil)
	}
}

// startConsumers starts those of the consumers that are running in the client, but not in the
// broker.
func (r *restoration) startConsumers(consumers []*Consumer) {
	r.conn.mu.Lock()
	defer r.conn.mu.Unlock()
	for _, s := range consumers {
		if ch := s.ch; !ch.opened || !s.confirmed || ch.consumers[s.Tag()] != s || s.resumedOn == r.link.epoch {
			continue
		}
		if !r.link.hello.Resumes { // the prefetch could not rise later
			s.prefetch = uint32(cap(s.buffer))
		}
		r.qos(s.ch, s.prefetch, false)
		f, ok := s.resumption(), new(native.StreamConsumeOK)
		k := r.step("consumer "+f.ConsumerTag, &f, &f.Head, s)
		k.response, k.onSuccess = ok, func(*call) { s.resumed(ok) }
	}
}

type restoreStep struct {
	call     *call
	what     string
	consumer *Consumer

	eitherDurability bool // the step also succeeds if its object exists with the other durability
}

// lockRetryPeriod is the minimum time for which the client retries restoring an object that the
// broker reports as in use. During that time, the client assumes that its own previous network
// connection still holds the object.
const lockRetryPeriod = 5 * time.Second

// isTransient reports whether a rejected request to restore an object should be retried. The broker
// may not have noticed yet that the client's previous network connection is gone. That connection
// may still own an exclusive queue or consumer, or count towards the user's channel limit. A
// lasting conflict is attributed to another client.
func (c *Connection) isTransient(l *link, s restoreStep) bool {
	exclusive := s.consumer != nil && s.consumer.request.Exclusive
	switch err := s.call.err; {
	case errors.Is(err, ErrResourceLocked):
	case exclusive && errors.Is(err, ErrAccessRefused):
	case s.call.reply.Of == native.TypeChannelOpen && errors.Is(err, ErrNotAllowed):
	default:
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lockedSince.IsZero() {
		c.lockedSince = time.Now()
	}
	return time.Since(c.lockedSince) < max(lockRetryPeriod, 3*time.Duration(l.hello.Heartbeat)*time.Second)
}

// awaitSteps waits for the responses to the requests that restore objects after a reconnection. A
// permanent rejection skips only the affected object. Consumers with a transient rejection are
// returned for a retry on the same network connection, because reconnecting would redeliver the
// unacknowledged messages of all other consumers.
func (c *Connection) awaitSteps(l *link, steps []restoreStep) (retry []*Consumer, err error) {
	for _, s := range steps {
		select {
		case <-s.call.done:
		case <-l.dead:
			return nil, l.cause
		}
		var refused *Error
		switch err := s.call.err; {
		case err == nil, s.eitherDurability && hasOtherDurability(err):
		case !errors.As(err, &refused):
			return nil, fmt.Errorf("restoring %s: %w", s.what, err)
		case c.isTransient(l, s):
			if s.consumer != nil {
				retry = append(retry, s.consumer)
				break
			}
			return nil, fmt.Errorf("restoring %s: %w", s.what, err)
		default:
			c.o.log.Error("failed to restore an object after reconnecting", "what", s.what, "error", err)
			if s.consumer != nil {
				s.consumer.remove()
				s.consumer.end(err)
			} else {
				l.restoreFailures = append(l.restoreFailures, fmt.Errorf("restoring %s: %w", s.what, err))
			}
		}
	}
	return retry, nil
}
