package broker

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/testenv"
	"github.com/warrenmq/warren/fsm"
)

// stress is a model of everything that the clients of one queue know about its messages. The
// broker's behavior must be consistent with it.
type stress struct {
	t     testing.TB
	node  *testNode
	ctx   context.Context
	batch chan struct{} // signalled after each published batch; closed after the last

	mu     sync.Mutex
	models map[string]*messageModel // by message body; guarded by mu
}

// messageModel is what the clients know about one message.
type messageModel struct {
	confirmed, delivered, dead bool

	holder  *stressClient // the client that received the message and has not settled it
	settler *stressClient // the client that acknowledged or rejected the message; nil after a redelivery
	kind    fsm.SettleKind
}

// stressClient is a client with one channel. It is its session's Receiver.
type stressClient struct {
	*stress
	session *Session
	channel *Channel
	tags    chan uint64 // tags of the deliveries to the client's consumers

	held    map[uint64]*messageModel // unacknowledged messages by delivery tag; guarded by stress.mu
	gone    bool                     // the client has closed its channel; guarded by stress.mu
	settled bool                     // the client's settlements are known to be applied; guarded by stress.mu
}

// connect opens a session as soon as the node is serving.
func (st *stress) connect() *stressClient {
	c := &stressClient{stress: st, tags: make(chan uint64, 1000), held: map[uint64]*messageModel{}}
	for c.session == nil {
		changed := st.node.broker.Changed()
		s, err := st.node.broker.Open(Client{Name: "test", User: "guest"}, "/", c)
		if err != nil {
			<-changed
			continue
		}
		if c.channel, err = s.Channel(1); err != nil { // the leadership has already ended
			s.Close()
			continue
		}
		c.session = s
	}
	return c
}

func (c *stressClient) Writable() bool         { return true }
func (c *stressClient) Full() bool             { return false }
func (c *stressClient) Cancelled(Cancellation) {}
func (c *stressClient) Deliver(d Delivery) {
	c.take(&d)
	if d.Queue == "q" {
		c.tags <- d.Tag
	}
}

// take checks a delivery against the model and records it.
func (c *stressClient) take(d *Delivery) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.model(string(d.Message.Body))
	dead := d.Queue == "dead"
	violation := ""
	switch {
	case f.dead:
		violation = "after it was dead-lettered"
	case f.holder != nil && !f.holder.leadershipEnded():
		violation = "while another client had it unacknowledged"
	case f.settler != nil && (f.settler.settled || !f.settler.leadershipEnded()) && !(dead && f.kind == fsm.Reject):
		violation = fmt.Sprintf("after it was settled (kind %d, known to be applied: %v)", f.kind, f.settler.settled)
	case f.delivered && !dead && !d.Redelivered:
		violation = "again without the redelivered flag"
	}
	if violation != "" && !c.t.Failed() { // report only the first violation
		c.t.Errorf("message %s was delivered from queue %s to consumer %q %s", d.Message.Body, d.Queue,
			d.ConsumerTag, violation)
	}
	f.delivered, f.dead = true, dead
	if dead {
		return
	}
	if f.settler = nil; !c.gone {
		f.holder, c.held[d.Tag] = c, f
	}
}

// model returns the model of a message. The caller holds mu.
func (st *stress) model(body string) *messageModel {
	if st.models[body] == nil {
		st.models[body] = &messageModel{}
	}
	return st.models[body]
}

// leadershipEnded reports whether the client's leadership has ended, which leaves the outcome of
// its last requests unknown.
func (c *stressClient) leadershipEnded() bool { return c.session.leadership.isClosed() }

// ok reports whether a request succeeded. A failure fails the test unless the leadership has ended.
func (c *stressClient) ok(err error) bool {
	if err != nil && !c.leadershipEnded() {
		c.t.Error(err)
	}
	return err == nil
}

func (c *stressClient) settle(kind fsm.SettleKind, tag uint64) {
	c.mu.Lock()
	if f := c.held[tag]; f.holder == c {
		f.holder = nil
		if kind != fsm.Return {
			f.settler, f.kind = c, kind
		}
	}
	delete(c.held, tag)
	c.mu.Unlock()
	c.ok(c.channel.SettleTag(kind, tag, false))
}

// leave closes the channel, which requeues the client's unacknowledged deliveries.
func (c *stressClient) leave() {
	c.mu.Lock()
	c.gone = true
	for _, f := range c.held {
		if f.holder == c {
			f.holder = nil
		}
	}
	c.mu.Unlock()
	c.channel.Close()
	settled := c.ok(c.session.Settled(c.ctx))
	c.mu.Lock()
	c.settled = settled
	c.mu.Unlock()
	c.session.Close()
}

// publish publishes messages in small batches and waits for the confirms of each batch.
func (st *stress) publish(messages int) {
	defer close(st.batch)
	c := st.connect()
	for n := 0; n < messages; {
		var list []Publication
		for range 1 + rand.IntN(8) {
			properties := append(grouped(string(rune('a'+rand.IntN(4)))), byte(rand.IntN(6)))
			properties[0] |= 0x08 // the priority flag
			list = append(list, Publication{RoutingKey: "q", Properties: properties,
				Body: []byte(fmt.Sprint(n)), Token: uint64(n)})
			n++
		}
		var waiting sync.WaitGroup
		waiting.Add(len(list))
		if c.ok(c.session.Publish(st.ctx, list, tokenCompleter(func(n uint64, r fsm.Result) {
			if c.ok(resultError(r)) {
				st.mu.Lock()
				st.model(fmt.Sprint(n)).confirmed = true
				st.mu.Unlock()
			}
			waiting.Done()
		}))) {
			waiting.Wait()
		}
		if c.leadershipEnded() {
			c.session.Close()
			c = st.connect()
		}
		select {
		case st.batch <- struct{}{}:
		default:
		}
	}
	c.session.Close()
}

// use runs a client's random workload: it consumes if asked to, gets messages, settles some of them
// and then disconnects.
func (c *stressClient) use(consume bool) {
	defer c.leave()
	kind := func() fsm.SettleKind {
		return []fsm.SettleKind{fsm.Return, fsm.Return, fsm.Reject, fsm.Acknowledge, fsm.Acknowledge,
			fsm.Acknowledge}[rand.IntN(6)]
	}
	c.channel.Qos(uint32(1+rand.IntN(4)), rand.IntN(3) == 0)
	for i := 0; consume && i < 3; i++ {
		tag := fmt.Sprint(i)
		if !c.ok(c.channel.Consume(c.ctx, Consumer{Queue: "q", Tag: tag, Priority: int64(rand.IntN(2))},
			func(string) {})) {
			return
		}
		for range rand.IntN(6) {
			select {
			case tag := <-c.tags:
				c.settle(kind(), tag)
			case <-c.batch:
			}
		}
		if rand.IntN(2) == 0 && !c.ok(c.channel.Cancel(c.ctx, tag)) {
			return
		}
	}
	for range rand.IntN(6) {
		var tag uint64
		found, err := c.channel.Get(c.ctx, "q", false, func(d *Delivery, _ uint64) { tag = d.Tag; c.take(d) })
		if !c.ok(err) {
			return
		}
		if found && rand.IntN(5) > 0 {
			c.settle(kind(), tag)
		}
	}
}

// drain consumes until every confirmed message is acknowledged or dead-lettered.
func (st *stress) drain() {
	c := st.connect()
	defer c.leave()
	c.channel.Qos(100, false)
	c.ok(c.channel.Consume(st.ctx, Consumer{Queue: "q", Tag: "last"}, func(string) {}))
	c.ok(c.channel.Consume(st.ctx, Consumer{Queue: "dead", Tag: "dead", AutoAck: true}, func(string) {}))
	eventually(st.t, "all messages are acknowledged or dead-lettered", func() bool {
		for len(c.tags) > 0 {
			c.settle(fsm.Acknowledge, <-c.tags)
		}
		st.mu.Lock()
		defer st.mu.Unlock()
		for _, f := range st.models {
			if f.confirmed && !f.dead && (f.settler == nil || f.kind != fsm.Acknowledge) {
				return false
			}
		}
		return true
	})
}

// runStress lets clients come and go while messages are published to a queue. kind lists keys of
// stressArguments, such as "tight single". If meanwhile is not nil, it is called repeatedly with a
// counter.
func runStress(t *testing.T, messages int, kind string, meanwhile func(w *testClient, n int)) {
	if testing.Short() {
		messages /= 4
	} else {
		messages /= testenv.Scaled(4, 1)
	}
	a := startNode(t, Config{})
	w := a.connect()
	w.declare(Queue{Name: "dead", Durable: true})
	table := deadLetters
	for name := range strings.FieldsSeq(kind) {
		table += stressArguments[name]
	}
	w.declare(Queue{Name: "q", Durable: true, Arguments: []byte(table)})
	st := &stress{t: t, node: a, ctx: testContext(t), batch: make(chan struct{}), models: map[string]*messageModel{}}
	var work sync.WaitGroup
	work.Go(func() { st.publish(messages) })
	for i := range 4 {
		work.Go(func() {
			for open := true; open; {
				st.connect().use(i > 0)
				select {
				case _, open = <-st.batch:
				default:
				}
			}
		})
	}
	defer work.Wait()
	if meanwhile != nil {
		n := 0
		for range st.batch {
			meanwhile(w, n)
			n++
		}
	}
	work.Wait()
	if !t.Failed() {
		st.drain()
	}
}

// stressArguments holds encoded queue arguments by name.
var stressArguments = map[string]string{
	"roomy":    "\x0cx-max-lengthI\x00\x0f\x42\x40",
	"tight":    "\x0cx-max-lengthb\x08",
	"priority": "\x0ex-max-priorityb\x05",
	"single":   string(singleActive),
	"group":    string(byHeader),
	"retry":    "\x13x-delayed-retry-minb\x03",
	"ttl":      "\x0dx-message-ttlb\x04",
	"once":     "\x10x-delivery-limitb\x01",
}

const deadLetters = "\x16x-dead-letter-exchangeS\x00\x00\x00\x00\x19x-dead-letter-routing-keyS\x00\x00\x00\x04dead"

// No message is lost, held by two clients at once, redelivered without the flag, or delivered or
// dead-lettered after it was settled.
func TestStress(t *testing.T) {
	for _, kind := range []string{"plain", "roomy", "priority", "roomy priority", "single", "roomy single", "group", "group priority", "group single",
		"retry", "roomy priority retry", "tight", "tight priority", "tight single", "ttl",
		"tight ttl priority retry", "group ttl", "once", "tight once", "group once"} {
		t.Run(kind, func(t *testing.T) { runStress(t, 8000, kind, nil) })
	}
}

// A message is not redelivered after Settled has confirmed its acknowledgement.
func TestStressWithLeadershipFailures(t *testing.T) {
	for _, kind := range []string{"plain", "roomy", "priority", "roomy priority retry", "group"} {
		t.Run(kind, func(t *testing.T) {
			runStress(t, 2000, kind, func(w *testClient, n int) {
				if l := w.broker.serving(); l != nil && n%20 == 19 {
					l.fail(errors.New("simulated failure"))
					<-l.context.Done()
				}
			})
		})
	}
}

// A policy repeatedly sets and removes the queue's length limit.
func TestStressWithChangingLimit(t *testing.T) {
	for _, kind := range []string{"plain", "priority", "single"} {
		t.Run(kind, func(t *testing.T) {
			runStress(t, 8000, kind, func(w *testClient, n int) {
				if n%2 == 0 {
					w.limit(100)()
				} else {
					check(t, w.session.DeletePolicy(testContext(t), false, "p"))
				}
			})
		})
	}
}

// tokenCompleter adapts a function that needs the token to the Completer interface.
type tokenCompleter func(token uint64, r fsm.Result)

func (c tokenCompleter) Complete(token uint64, r fsm.Result) { c(token, r) }
