package broker

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/leader/sweep"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// rejecter consumes from a queue with at-least-once dead-lettering. Each dead letter is routed to
// the queue named by its routing key.
type rejecter struct {
	*testClient
	node    *testNode
	channel *Channel
}

func newRejecter(t *testing.T) *rejecter {
	a := startNode(t, Config{})
	w := a.connect()
	arguments, err := amqp091.AppendMap(nil, map[string]any{"x-queue-type": "quorum", "x-dead-letter-exchange": "",
		"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"})
	check(t, err)
	w.declare(Queue{Name: "q", Durable: true, Arguments: arguments})
	check(t, w.session.Bind(testContext(t), Binding{Kind: fsm.ToQueue, Destination: "q", Source: "amq.fanout"}))
	m := &rejecter{testClient: w, node: a, channel: w.channel(1)}
	m.consume(m.channel, Consumer{Queue: "q", Tag: "q"})
	return m
}

// consumeDeadLetters declares the queue for dead letters with the given routing key and consumes
// from it.
func (m *rejecter) consumeDeadLetters(key string) *testClient {
	m.t.Helper()
	w := m.node.connect()
	w.declare(Queue{Name: key})
	w.consume(w.channel(1), Consumer{Queue: key, Tag: key, AutoAck: true})
	return w
}

// message publishes a message and returns its delivery.
func (m *rejecter) message(key, body string) Delivery {
	m.t.Helper()
	check(m.t, m.session.Publish(testContext(m.t),
		[]Publication{{Exchange: "amq.fanout", RoutingKey: key, Body: []byte(body)}},
		CompleterFunc(func(fsm.Result) {})))
	return m.next("q", body)
}

// reject rejects deliveries and waits until the broker is idle.
func (m *rejecter) reject(all ...Delivery) {
	m.t.Helper()
	for _, d := range all {
		check(m.t, m.channel.SettleTag(fsm.Reject, d.Tag, false))
	}
	check(m.t, m.session.Settled(testContext(m.t)))
	synctest.Wait()
}

// An unroutable dead letter delays neither earlier nor later ones, however often it has been
// retried.
func TestUnroutableDeadLetterDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRejecter(t)
		free := m.consumeDeadLetters("free")
		for round := range 4 {
			before, stuck, behind := m.message("free", "before"), m.message("late",
				fmt.Sprint(round)), m.message("free", "behind")
			m.reject(stuck)
			for _, d := range []Delivery{behind, before} {
				began := time.Now()
				m.reject(d)
				free.next("free", string(d.Message.Body))
				if took := time.Since(began); took > time.Second {
					t.Errorf("round %d: the dead letter %s the unroutable one took %v", round, d.Message.Body, took)
				}
			}
			time.Sleep(sweep.MaxDeadLetterRetry / 4)
		}
		late := m.consumeDeadLetters("late")
		for round := range 4 {
			late.next("late", fmt.Sprint(round))
		}
		time.Sleep(3 * sweep.MaxDeadLetterRetry)
		free.wantNoDelivery() // no duplicates
		late.wantNoDelivery()
	})
}

// All unroutable dead letters are retried in order, even while more messages die.
func TestUnroutableDeadLettersAreRetried(t *testing.T) {
	const stuck = 3*dispatch.ReadAheadCount + 1
	synctest.Test(t, func(t *testing.T) {
		m := newRejecter(t)
		free := m.consumeDeadLetters("free")
		var all []Delivery
		for i := range stuck {
			all = append(all, m.message("late", fmt.Sprint(i)))
		}
		m.reject(all...)
		time.Sleep(2 * sweep.MinDeadLetterRetry) // the first retry fails
		late := m.consumeDeadLetters("late")
		for began := time.Now(); len(late.delivered) < stuck; time.Sleep(sweep.MinDeadLetterRetry / 10) {
			if time.Since(began) > sweep.MaxDeadLetterRetry {
				t.Fatalf("got %d of %d dead letters", len(late.delivered), stuck)
			}
			m.reject(m.message("free", "other"))
			free.next("free", "other")
		}
		for i := range stuck {
			late.next("late", fmt.Sprint(i))
		}
		time.Sleep(3 * sweep.MaxDeadLetterRetry)
		free.wantNoDelivery()
		late.wantNoDelivery()
	})
}

// Dead letters are still routed if their queue is deleted right after the reject. The unroutable ones
// go to the trash at once.
func TestDeadLettersOutliveTheirQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRejecter(t)
		for level := range fsm.MaxFeatureLevel() {
			_, err := m.session.submissions.Call(t.Context(), fsm.RaiseFeatureLevel{Level: level + 1})
			check(t, err)
		}
		free := m.consumeDeadLetters("free")
		m.reject(m.message("late", "stuck"), m.message("never", "stuck"))
		check(t, m.channel.SettleTag(fsm.Reject, m.message("free", "last").Tag, false))
		_, err := m.session.DeleteQueue(testContext(t), "q", false, false)
		check(t, err)
		free.next("free", "last")
		time.Sleep(sweep.MinDeadLetterRetry / 2)
		if trashed := m.node.broker.machine.TrashTotals().Messages; trashed != 2 {
			t.Errorf("the trash has %d messages, want 2", trashed)
		}
		if dying := m.node.broker.machine.DyingQueues(); len(dying) > 0 {
			t.Errorf("queues %v still have dead letters", dying)
		}
	})
}

// The dead letter is routed when a client rejects an auto-delete queue's last message and leaves,
// even with many publishes queued ahead.
func TestDeadLettersOutliveAnAutoDeleteQueue(t *testing.T) {
	for name, leave := range map[string]func(w *testClient, ch *Channel){
		"channel": func(_ *testClient, ch *Channel) { ch.Close() },
		"session": func(w *testClient, _ *Channel) { w.session.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			a := startNode(t, Config{})
			observer, w := a.connect(), a.connect()
			observer.declare(Queue{Name: "dead"})
			observer.consume(observer.channel(1), Consumer{Queue: "dead", Tag: "dead", AutoAck: true})
			w.declare(Queue{Name: "q", AutoDelete: true, Arguments: []byte(deadLetters)})
			ch := w.channel(1)
			w.consume(ch, Consumer{Queue: "q", Tag: "t"})
			w.publish("q", "m")
			d := w.next("t", "m")
			p := w.session.leadership.proposer
			p.Pause(testContext(t)) // the following commands stay in the submission queues
			large := Publication{RoutingKey: "nowhere", Body: make([]byte, proposer.TurnBytes)}
			check(t, w.session.Publish(testContext(t), []Publication{large, large}, CompleterFunc(func(fsm.Result) {})))
			check(t, ch.SettleTag(fsm.Reject, d.Tag, false))
			leave(w, ch)
			p.Resume()
			observer.next("dead", "m")
			_, err := observer.session.QueueExists(testContext(t), "q")
			wantError(t, err, fsm.NotFound, "no queue 'q'")
		})
	}
}

// Retrying an unroutable dead letter does not write its body to the log again.
func TestUnroutableDeadLetterIsNotRewritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newRejecter(t)
		m.reject(m.message("late", strings.Repeat("x", 100_000)))
		before := m.node.broker.Stats().EntryBytes
		time.Sleep(10 * sweep.MaxDeadLetterRetry)
		if written := m.node.broker.Stats().EntryBytes - before; written > 50_000 {
			t.Errorf("%d bytes were written", written)
		}
		m.consumeDeadLetters("late").next("late", strings.Repeat("x", 100_000))
	})
}

// Dead letters use as much disk space as publishes, so they are throttled during a disk alarm. A
// queue whose messages all expire could otherwise exhaust every node's reserve.
func TestDeadLettersAreThrottledOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Uint64
		free.Store(1 << 40)
		a := startNode(t, Config{Watermarks: Watermarks{DiskFree: func() (uint64,
			error) {
			return free.Load(), nil
		}, MinDiskFree: 1 << 30}})
		w := a.connect()
		arguments, err := amqp091.AppendMap(nil,
			map[string]any{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
		check(t, err)
		w.declare(Queue{Name: "q", Arguments: arguments})
		w.declare(Queue{Name: "dead"})
		const count, size = 100, 1 << 20
		for range count {
			w.publish("q", strings.Repeat("x", size))
		}
		free.Store(0)
		time.Sleep(time.Second)
		ch := w.channel(1)
		w.consume(ch, Consumer{Queue: "q", Tag: "q"})
		for range count {
			check(t, ch.SettleTag(fsm.Reject, (<-w.delivered).Tag, false))
		}
		dead := func() uint64 {
			q, _ := a.machine.Queue(1, "dead")
			return q.Messages
		}
		time.Sleep(10 * time.Second)
		if n := dead(); n < 5 || n > 15 {
			t.Errorf("%d MiB of dead letters were written in 10 s, want about 10", n)
		}
		if _, err := w.session.QueueExists(testContext(t), "dead"); err != nil {
			t.Error(err)
		}
		free.Store(1 << 40)
		time.Sleep(time.Second)
		if n := dead(); n != count {
			t.Errorf("got %d dead letters after the alarm, want all", n)
		}
	})
}

// The dead letters of many queues share log entries. With one entry per queue, thousands of queues
// would take half a minute, and the rejecting client's gets would wait that long.
func TestDeadLettersOfManyQueuesShareEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const queues, entry = 300, 10 * time.Millisecond
		a := startNode(t, Config{})
		w := a.connect()
		w.declare(Queue{Name: "dead"})
		arguments, err := amqp091.AppendMap(nil,
			amqp091.Map{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
		check(t, err)
		ch := w.channel(1)
		for i := range queues {
			name := fmt.Sprint("q", i)
			w.declare(Queue{Name: name, Arguments: arguments})
			w.publish(name, "m")
			w.consume(ch, Consumer{Queue: name})
			w.next("", "m")
		}
		a.latency.Store(int64(entry))
		began := time.Now()
		check(t, ch.SettleTag(fsm.Reject, 0, true))
		eventually(t, "all dead letters are routed",
			func() bool { q, _ := a.machine.Queue(1, "dead"); return q.Messages == queues })
		if took := time.Since(began); took > queues*entry/4 {
			t.Errorf("routing took as long as %d entries", took/entry)
		}
		a.latency.Store(0)
	})
}

// Large dead letters of many queues are uploaded one at a time, which bounds every node's memory.
func TestLargeDeadLettersAreSerialized(t *testing.T) {
	const queues, size = 8, 2 * fsm.MaxInlineBody
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, Config{})
		w := a.connect()
		w.declare(Queue{Name: "dead"})
		arguments, err := amqp091.AppendMap(nil,
			amqp091.Map{"x-message-ttl": int64(60_000), "x-dead-letter-exchange": "",
				"x-dead-letter-routing-key": "dead"})
		check(t, err)
		for i := range queues {
			q := fmt.Sprint(i)
			w.declare(Queue{Name: q, Arguments: arguments})
			for at := uint64(0); at < size; at += fsm.MaxInlineBody {
				check(t, w.session.BodyPart(testContext(t), 1, at, size,
					make([]byte, fsm.MaxInlineBody), 0, CompleterFunc(func(fsm.Result) {})))
			}
			check(t, w.session.Publish(testContext(t), []Publication{{RoutingKey: q, Upload: 1}},
				CompleterFunc(func(fsm.Result) {})))
		}
		check(t, w.session.Settled(testContext(t)))
		peak := uint64(0)
		a.gate.Lock()
		a.applied = func() { peak = max(peak, a.machine.Totals().UploadBytes) }
		a.gate.Unlock()
		time.Sleep(2 * time.Minute)
		if dead, _ := a.machine.Queue(1, "dead"); dead.Messages != queues {
			t.Errorf("got %d of %d dead letters", dead.Messages, queues)
		}
		a.gate.Lock()
		defer a.gate.Unlock()
		if peak == 0 || peak > size {
			t.Errorf("%d MiB were being uploaded at once", peak>>20)
		}
	})
}

// Only the client that rejected a message waits for its dead letter in a get or passive declare.
func TestOnlyRejectingClientWaitsForDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, Config{})
		w, other := a.connect(), a.connect()
		w.declare(Queue{Name: "dead"})
		w.declare(Queue{Name: "q", Arguments: []byte(deadLetters)})
		ch, others := w.channel(1), other.channel(1)
		w.consume(ch, Consumer{Queue: "q", Tag: "t"})
		w.publish("q", "m")
		d := w.next("t", "m")
		died, resume := make(chan struct{}), make(chan struct{})
		var once sync.Once
		a.gate.Lock()
		a.applied = func() { // holds up the log until resume is closed
			if len(a.machine.DyingQueues()) > 0 {
				once.Do(func() { close(died); <-resume })
			}
		}
		a.gate.Unlock()
		check(t, ch.SettleTag(fsm.Reject, d.Tag, false))
		<-died
		found := make(chan bool)
		go func() {
			ok, _ := ch.Get(testContext(t), "dead", true, func(*Delivery, uint64) {})
			found <- ok
		}()
		_, err := others.Get(testContext(t), "dead", true, func(*Delivery, uint64) {})
		if err == nil {
			_, err = other.session.QueueExists(testContext(t), "dead")
		}
		if err != nil {
			t.Error("request of another client:", err)
		}
		close(resume)
		if !<-found {
			t.Error("the rejecting client did not find its dead letter")
		}
	})
}
