package bench

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"sync"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

var errNotConfirmed = errors.New("a publish was rejected, or its channel closed before the confirm")

// waiter is one client of a pattern.
type waiter struct {
	*link
	ctx      context.Context // cancelling it closes the client's connections
	tasks    *sync.WaitGroup // goroutines that end with ctx
	amqp     *AMQP
	index    int
	exchange string
	queue    string
	body     []byte

	temporary string // the reply queue, or the latest temporary queue
	replies   <-chan amqp091.Delivery
	requests  uint64
	fetched   *fetchedSet
}

func (w *waiter) dial(node int) (*link, error) {
	return w.amqp.openOne(w.ctx, "warren bench client "+strconv.Itoa(w.index), w.amqp.URLs[node%len(w.amqp.URLs)])
}

// connect opens a connection for the rest of the run.
func (w *waiter) connect(node int) (*link, error) {
	l, err := w.dial(node)
	if err == nil {
		w.tasks.Go(func() {
			<-w.ctx.Done()
			l.close()
		})
	}
	return l, err
}

func (w *waiter) selectConfirms() error     { return w.ch.Confirm(false) }
func (w *waiter) selectTransactions() error { return w.ch.Tx() }

func (w *waiter) publish(ch *amqp091.Channel, exchange string) (*amqp091.DeferredConfirmation, error) {
	message := amqp091.Publishing{DeliveryMode: amqp091.Persistent, Body: w.body}
	return ch.PublishWithDeferredConfirm(exchange, w.queue, false, false, message)
}

func (w *waiter) publishAndWait(ch *amqp091.Channel, exchange string) error {
	confirmation, err := w.publish(ch, exchange)
	if err == nil && !confirmation.Wait() {
		return errNotConfirmed
	}
	return err
}

func (w *waiter) confirm() error { return w.publishAndWait(w.ch, "") }

func (w *waiter) redeclare() error {
	if err := w.ch.ExchangeDeclare(w.exchange, amqp091.ExchangeFanout, true, false, false, false, nil); err != nil {
		return err
	}
	if err := w.amqp.declareDurable(w.ch, w.queue); err != nil {
		return err
	}
	if err := w.ch.QueueBind(w.queue, "", w.exchange, false, nil); err != nil {
		return err
	}
	return w.publishAndWait(w.ch, w.exchange)
}

// publishFirst publishes a channel's first message and awaits the confirm.
func (w *waiter) publishFirst(ch *amqp091.Channel) error {
	if err := ch.Confirm(false); err != nil {
		return err
	}
	return w.publishAndWait(ch, "")
}

func (w *waiter) publishOnNewChannel() error {
	ch, err := w.conn.Channel()
	if err != nil {
		return err
	}
	return errors.Join(w.publishFirst(ch), ch.Close())
}

func (w *waiter) publishOnNewConnection() error {
	l, err := w.dial(w.index)
	if err != nil {
		return err
	}
	return l.call(w.ctx, func() error {
		err := w.amqp.declareDurable(l.ch, w.queue)
		if err == nil {
			err = w.publishFirst(l.ch)
		}
		return errors.Join(err, l.conn.Close())
	})
}

func (w *waiter) commit() error {
	if _, err := w.publish(w.ch, ""); err != nil {
		return err
	}
	return w.ch.TxCommit()
}

// fetchedSet records which of the numbered messages from one call of fill were fetched.
type fetchedSet struct {
	mu      sync.Mutex
	first   uint64
	fetched [fillMessages]bool
}

// add reports whether the message was still to be fetched.
func (s *fetchedSet) add(number uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := number - s.first
	if i >= fillMessages || s.fetched[i] {
		return false
	}
	s.fetched[i] = true
	return true
}

// fillMessages is the number of messages that fill publishes.
const fillMessages = 4000

// fill publishes messages for get, numbered from first. No client may be running.
func (w *waiter) fill(first uint64) error {
	*w.fetched = fetchedSet{first: first}
	ch, err := w.conn.Channel()
	if err != nil {
		return err
	}
	defer ch.Close()
	if err := ch.Confirm(false); err != nil {
		return err
	}
	confirmations := make([]*amqp091.DeferredConfirmation, fillMessages)
	for i := range confirmations {
		binary.BigEndian.PutUint64(w.body, first+uint64(i))
		if confirmations[i], err = w.publish(ch, ""); err != nil {
			return err
		}
	}
	for _, c := range confirmations {
		if !c.Wait() {
			return errNotConfirmed
		}
	}
	return nil
}

func (w *waiter) get() error {
	d, found, err := w.ch.Get(w.queue, false)
	switch {
	case err != nil:
		return err
	case !found:
		return errors.New("a get found no message, although confirmed messages remain")
	case len(d.Body) != len(w.body) || !w.fetched.add(binary.BigEndian.Uint64(d.Body)):
		return errors.New("a get returned an unknown or repeated message")
	}
	return d.Ack(false)
}

func (w *waiter) getEmpty() error {
	_, found, err := w.ch.Get(w.queue, false)
	if found {
		return errors.New("a get returned a message from an empty queue")
	}
	return err
}

func (w *waiter) declareTemporaryQueue() error {
	q, err := w.ch.QueueDeclare("", false, true, true, false, nil)
	w.temporary = q.Name
	return err
}

// startResponder consumes from a new reply queue, and adds a connection that echoes requests.
func (w *waiter) startResponder() error {
	responder, err := w.connect(w.index + 1)
	if err != nil {
		return err
	}
	requests, err := responder.ch.Consume(w.queue, "", false, false, false, false, nil)
	if err != nil {
		return err
	}
	w.tasks.Go(func() {
		defer w.close() // fails the run if the responder ends early
		for d := range requests {
			reply := amqp091.Publishing{CorrelationId: d.CorrelationId, Body: d.Body}
			if responder.ch.Publish("", d.ReplyTo, false, false, reply) != nil || d.Ack(false) != nil {
				return
			}
		}
	})
	if err := w.declareTemporaryQueue(); err != nil {
		return err
	}
	w.replies, err = w.ch.Consume(w.temporary, "", true, false, false, false, nil)
	return err
}

func (w *waiter) request() error {
	w.requests++
	binary.BigEndian.PutUint64(w.body, w.requests)
	id := fmt.Sprintf("%d-%d", w.index, w.requests)
	request := amqp091.Publishing{CorrelationId: id, ReplyTo: w.temporary, Body: w.body}
	if err := w.ch.Publish("", w.queue, false, false, request); err != nil {
		return err
	}
	switch reply, open := <-w.replies; {
	case !open:
		return fmt.Errorf("request %s received no reply", id)
	case reply.CorrelationId != id || !bytes.Equal(reply.Body, w.body):
		return fmt.Errorf("request %s received a wrong reply, with the ID %q", id, reply.CorrelationId)
	}
	return nil
}

func (w *waiter) useTemporaryQueue() error {
	if err := w.declareTemporaryQueue(); err != nil {
		return err
	}
	if err := w.ch.QueueBind(w.temporary, "", w.exchange, false, nil); err != nil {
		return err
	}
	const tag = "temporary"
	if _, err := w.ch.Consume(w.temporary, tag, true, false, false, false, nil); err != nil {
		return err
	}
	return w.ch.Cancel(tag, false)
}

// awaitTemporaryQueueDeleted ends with the channel closed by the broker.
func (w *waiter) awaitTemporaryQueueDeleted() error {
	for w.temporary != "" {
		_, err := w.ch.QueueDeclarePassive(w.temporary, false, true, true, false, nil)
		if e, ok := errors.AsType[*amqp091.Error](err); ok && e.Code == amqp091.NotFound {
			break
		}
		if err != nil || !poll.Sleep(w.ctx, redialPause) {
			return errors.Join(errors.New("a temporary queue was not deleted"), err)
		}
	}
	return nil
}

// awaitLength waits until the run's queue has the given length, which a broker may report late.
func (w *waiter) awaitLength(want int) error {
	var mismatch error
	for {
		q, err := w.ch.QueueDeclarePassive(w.queue, true, false, false, false, nil)
		if err != nil {
			return errors.Join(mismatch, err)
		}
		if q.Messages == want {
			return nil
		}
		mismatch = fmt.Errorf("the queue has %d messages, want %d", q.Messages, want)
		if !poll.Sleep(w.ctx, redialPause) {
			return mismatch
		}
	}
}
