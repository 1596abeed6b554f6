package broker

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/warrenmq/warren/fsm"
)

// crowd is all that the clients of a queue know of its messages: the broker must not contradict it.
type crowd struct {
	t     testing.TB
	node  *alone
	ctx   context.Context
	batch chan struct{} // one is published: somebody who waits has waited long enough; closed when all are

	mu    sync.Mutex
	fates map[string]*fate // by the messages' bodies; guarded by mu
}

// fate is what became of a message.
type fate struct {
	confirmed, delivered, dead bool

	holder  *visitor // who has it
	settler *visitor // who acknowledged or rejected it; nil when it came again since
	kind    fsm.SettleKind
}

// visitor is a client with a channel. It is the session's Receiver.
type visitor struct {
	*crowd
	session *Session
	channel *Channel
	came    chan uint64 // tags for consumers

	held    map[uint64]*fate // by tag; guarded by the crowd's mu
	gone    bool             // what it holds returns; guarded by the crowd's mu
	settled bool             // what it settled is known to be applied; guarded by the crowd's mu
}

// visit opens a session as soon as the node serves.
func (cr *crowd) visit() *visitor {
	v := &visitor{crowd: cr, came: make(chan uint64, 1000), held: map[uint64]*fate{}}
	for v.session == nil {
		changed := cr.node.broker.Changed()
		s, err := cr.node.broker.Open(Client{Name: "test", User: "guest"}, "/", v)
		if err != nil {
			<-changed
			continue
		}
		if v.channel, err = s.Channel(1); err != nil { // the leadership is over already
			s.Close()
			continue
		}
		v.session = s
	}
	return v
}

func (v *visitor) Writable() bool         { return true }
func (v *visitor) Full() bool             { return false }
func (v *visitor) Cancelled(Cancellation) {}
func (v *visitor) Deliver(d Delivery) {
	v.take(&d)
	if d.Queue == "q" {
		v.came <- d.Tag
	}
}

// take compares a delivery with what is known of the message.
func (v *visitor) take(d *Delivery) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f := v.fate(string(d.Message.Body))
	dead := d.Queue == "dead"
	wrong := ""
	switch {
	case f.dead:
		wrong = "after it died"
	case f.holder != nil && !f.holder.over():
		wrong = "while another one held it"
	case f.settler != nil && (f.settler.settled || !f.settler.over()) && !(dead && f.kind == fsm.Reject):
		wrong = fmt.Sprintf("after it was settled (kind %d, known to be applied: %v)", f.kind, f.settler.settled)
	case f.delivered && !dead && !d.Redelivered:
		wrong = "again, unmarked"
	}
	if wrong != "" && !v.t.Failed() { // one is enough
		v.t.Errorf("message %s came from queue %s for consumer %q %s", d.Message.Body, d.Queue, d.ConsumerTag, wrong)
	}
	f.delivered, f.dead = true, dead
	if dead {
		return
	}
	if f.settler = nil; !v.gone {
		f.holder, v.held[d.Tag] = v, f
	}
}

// fate returns what is known of a message. The caller holds mu.
func (cr *crowd) fate(body string) *fate {
	if cr.fates[body] == nil {
		cr.fates[body] = &fate{}
	}
	return cr.fates[body]
}

// over reports whether the visitor's leadership is: then nobody knows what became of what it did last.
func (v *visitor) over() bool { return v.session.leadership.over() }

// ok reports whether a request was served; only the end of the leadership excuses that it was not.
func (v *visitor) ok(err error) bool {
	if err != nil && !v.over() {
		v.t.Error(err)
	}
	return err == nil
}

func (v *visitor) settle(kind fsm.SettleKind, tag uint64) {
	v.mu.Lock()
	if f := v.held[tag]; f.holder == v {
		f.holder = nil
		if kind != fsm.Return {
			f.settler, f.kind = v, kind
		}
	}
	delete(v.held, tag)
	v.mu.Unlock()
	v.ok(v.channel.SettleTag(kind, tag, false))
}

// leave closes the channel, and returns with it what the visitor holds.
func (v *visitor) leave() {
	v.mu.Lock()
	v.gone = true
	for _, f := range v.held {
		if f.holder == v {
			f.holder = nil
		}
	}
	v.mu.Unlock()
	v.channel.Close()
	settled := v.ok(v.session.Settled(v.ctx))
	v.mu.Lock()
	v.settled = settled
	v.mu.Unlock()
	v.session.Close()
}

// publish sends so many messages in small batches and waits for each.
func (cr *crowd) publish(messages int) {
	defer close(cr.batch)
	v := cr.visit()
	for n := 0; n < messages; {
		var list []Publication
		for range 1 + rand.IntN(8) {
			properties := append(grouped(string(rune('a'+rand.IntN(4)))), byte(rand.IntN(6)))
			properties[0] |= 0x08 // has a priority
			list = append(list, Publication{RoutingKey: "q", Properties: properties, Body: []byte(fmt.Sprint(n)), Token: uint64(n)})
			n++
		}
		var waiting sync.WaitGroup
		waiting.Add(len(list))
		if v.ok(v.session.Publish(cr.ctx, list, completer(func(n uint64, r fsm.Result) {
			if v.ok(resultError(r)) {
				cr.mu.Lock()
				cr.fate(fmt.Sprint(n)).confirmed = true
				cr.mu.Unlock()
			}
			waiting.Done()
		}))) {
			waiting.Wait()
		}
		if v.over() {
			v.session.Close()
			v = cr.visit()
		}
		select {
		case cr.batch <- struct{}{}:
		default:
		}
	}
	v.session.Close()
}

// use consumes if it is to, gets, settles some of what comes, and leaves.
func (v *visitor) use(consume bool) {
	defer v.leave()
	kind := func() fsm.SettleKind {
		return []fsm.SettleKind{fsm.Return, fsm.Return, fsm.Reject, fsm.Acknowledge, fsm.Acknowledge, fsm.Acknowledge}[rand.IntN(6)]
	}
	v.channel.Qos(uint32(1+rand.IntN(4)), rand.IntN(3) == 0)
	for i := 0; consume && i < 3; i++ {
		tag := fmt.Sprint(i)
		if !v.ok(v.channel.Consume(v.ctx, Consumer{Queue: "q", Tag: tag, Priority: int64(rand.IntN(2))}, func(string) {})) {
			return
		}
		for range rand.IntN(6) {
			select {
			case tag := <-v.came:
				v.settle(kind(), tag)
			case <-v.batch:
			}
		}
		if rand.IntN(2) == 0 && !v.ok(v.channel.Cancel(v.ctx, tag)) {
			return
		}
	}
	for range rand.IntN(6) {
		var tag uint64
		found, err := v.channel.Get(v.ctx, "q", false, func(d *Delivery, _ uint64) { tag = d.Tag; v.take(d) })
		if !v.ok(err) {
			return
		}
		if found && rand.IntN(5) > 0 {
			v.settle(kind(), tag)
		}
	}
}

// drain takes what is left, until every message is acknowledged or has died.
func (cr *crowd) drain() {
	v := cr.visit()
	defer v.leave()
	v.channel.Qos(100, false)
	v.ok(v.channel.Consume(cr.ctx, Consumer{Queue: "q", Tag: "last"}, func(string) {}))
	v.ok(v.channel.Consume(cr.ctx, Consumer{Queue: "dead", Tag: "dead", AutoAck: true}, func(string) {}))
	eventually(cr.t, "all messages are acknowledged or dead", func() bool {
		for len(v.came) > 0 {
			v.settle(fsm.Acknowledge, <-v.came)
		}
		cr.mu.Lock()
		defer cr.mu.Unlock()
		for _, f := range cr.fates {
			if f.confirmed && !f.dead && (f.settler == nil || f.kind != fsm.Acknowledge) {
				return false
			}
		}
		return true
	})
}

// runCrowd has clients come and go while messages are published to a queue of a kind, such as "tight single". Meanwhile, if
// not nil, is called again and again, with how often it was before.
func runCrowd(t *testing.T, messages int, kind string, meanwhile func(w *wire, n int)) {
	if testing.Short() {
		messages /= 4
	} else {
		messages /= scaled(4, 1)
	}
	a := startAlone(t, Config{})
	w := a.connect()
	w.declare(Queue{Name: "dead", Durable: true})
	table := deadLetters
	for name := range strings.FieldsSeq(kind) {
		table += crowdArguments[name]
	}
	w.declare(Queue{Name: "q", Durable: true, Arguments: []byte(table)})
	cr := &crowd{t: t, node: a, ctx: within(t), batch: make(chan struct{}), fates: map[string]*fate{}}
	var work sync.WaitGroup
	work.Go(func() { cr.publish(messages) })
	for i := range 4 {
		work.Go(func() {
			for open := true; open; {
				cr.visit().use(i > 0)
				select {
				case _, open = <-cr.batch:
				default:
				}
			}
		})
	}
	defer work.Wait()
	if meanwhile != nil {
		n := 0
		for range cr.batch {
			meanwhile(w, n)
			n++
		}
	}
	work.Wait()
	if !t.Failed() {
		cr.drain()
	}
}

// crowdArguments are entries of field tables.
var crowdArguments = map[string]string{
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

// TestACrowd: nothing is lost, held twice at once or delivered again unmarked, and nothing comes or dies that is settled.
func TestACrowd(t *testing.T) {
	for _, kind := range []string{"plain", "roomy", "priority", "roomy priority", "single", "roomy single", "group", "group priority", "group single",
		"retry", "roomy priority retry", "tight", "tight priority", "tight single", "ttl", "tight ttl priority retry", "group ttl", "once", "tight once", "group once"} {
		t.Run(kind, func(t *testing.T) { runCrowd(t, 8000, kind, nil) })
	}
}

// TestACrowdWhoseLeaderFails: what Settled says is acknowledged does not come again.
func TestACrowdWhoseLeaderFails(t *testing.T) {
	for _, kind := range []string{"plain", "roomy", "priority", "roomy priority retry", "group"} {
		t.Run(kind, func(t *testing.T) {
			runCrowd(t, 2000, kind, func(w *wire, n int) {
				if l := w.session.leadership.broker.serving(); l != nil && n%20 == 19 {
					l.fail(errors.New("a test"))
					<-l.context.Done()
				}
			})
		})
	}
}

// TestACrowdWhoseQueueIsLimitedNowAndThen by a policy.
func TestACrowdWhoseQueueIsLimitedNowAndThen(t *testing.T) {
	for _, kind := range []string{"plain", "priority", "single"} {
		t.Run(kind, func(t *testing.T) {
			runCrowd(t, 8000, kind, func(w *wire, n int) {
				if n%2 == 0 {
					w.limit(100)()
				} else {
					check(t, w.session.DeletePolicy(within(t), false, "p"))
				}
			})
		})
	}
}
