package broker

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/broker/internal/test/testenv"
	"github.com/warrenmq/warren/fsm"
)

func init() { testenv.FixSeed() }

// Field tables of queue arguments.
var (
	byRoutingKey = []byte("\x0bx-group-keyS\x00\x00\x00\x0brouting-key")
	byHeader     = []byte("\x0bx-group-keyS\x00\x00\x00\x01g")
)

// grouped returns encoded properties with the header "g".
func grouped(g string) []byte {
	return append([]byte{0x20, 0, 0, 0, 0, byte(7 + len(g)), 1, 'g', 'S', 0, 0, 0, byte(len(g))}, g...)
}

// publishGrouped publishes bodies of the form "group number" and waits for their confirms.
func (w *testClient) publishGrouped(queue string, bodies ...string) {
	w.t.Helper()
	for _, b := range bodies {
		group, _, _ := strings.Cut(b, " ")
		p := Publication{RoutingKey: queue, Body: []byte(b), Properties: grouped(group)}
		if group == "" {
			p.Properties = nil
		}
		done := make(chan fsm.Result, 1)
		check(w.t, w.session.Publish(testContext(w.t), []Publication{p},
			CompleterFunc(func(r fsm.Result) { done <- r })))
		if r := <-done; r.Code != fsm.OK || r.Routed != 1 {
			w.t.Fatalf("%q: %+v", b, r)
		}
	}
}

// A group's messages go in order to the consumer that has one of them unacknowledged. Other groups
// and ungrouped messages do not wait.
func TestGroupHasOneConsumerAtATime(t *testing.T) {
	w := startNode(t, Config{}).connect()
	w.declare(Queue{Name: "q", Arguments: byHeader})
	one, two := w.channel(1), w.channel(2)
	one.Qos(2, false)
	two.Qos(2, false)
	w.publishGrouped("q", "a 1", "a 2", "a 3", "a 4", "b 1", " 1", " 2")
	w.consume(one, Consumer{Queue: "q", Tag: "one"})
	first := w.next("one", "a 1")
	second := w.next("one", "a 2")
	w.awaitNoCredit("q")
	w.consume(two, Consumer{Queue: "q", Tag: "two"})
	b := w.next("two", "b 1")
	w.next("two", " 1")
	w.awaitNoCredit("q")
	w.wantNoDelivery()
	// A requeued message precedes later ones, and goes to the consumer that still holds the group.
	check(t, one.SettleTag(fsm.Return, first.Tag, false))
	first = w.next("one", "a 1")
	check(t, two.SettleTag(fsm.Acknowledge, b.Tag, false))
	w.next("two", " 2")
	check(t, one.SettleTag(fsm.Acknowledge, second.Tag, false))
	w.next("one", "a 3")
	// A cancelled consumer keeps its unacknowledged messages, so their group goes to no other
	// consumer.
	check(t, one.Cancel(testContext(t), "one"))
	two.Qos(0, false)
	w.consume(two, Consumer{Queue: "q", Tag: "three"})
	w.publishGrouped("q", "c 1")
	w.next("three", "c 1")
	w.wantNoDelivery()
	check(t, one.SettleTag(fsm.Return, 0, true))
	for _, body := range []string{"a 1", "a 3", "a 4"} {
		w.next("three", body)
	}
	w.wantNoDelivery()
}

// A get skips groups with messages unacknowledged elsewhere. The group of the message that it
// returns is then reserved for its channel.
func TestGetHoldsGroup(t *testing.T) {
	w := startNode(t, Config{}).connect()
	w.declare(Queue{Name: "q", Arguments: byHeader})
	ch, other := w.channel(1), w.channel(2)
	get := func(ch *Channel, want string) (tag uint64) {
		t.Helper()
		found, err := ch.Get(testContext(t), "q", false, func(d *Delivery, _ uint64) {
			if tag = d.Tag; string(d.Message.Body) != want {
				t.Errorf("got %q, want %q", d.Message.Body, want)
			}
		})
		check(t, err)
		if found != (want != "") {
			t.Fatalf("found %v, want %q", found, want)
		}
		return tag
	}
	w.publishGrouped("q", "a 1", "a 2", "b 1", "a 3")
	get(ch, "a 1")
	get(other, "b 1")
	get(ch, "a 2")
	get(other, "")
	w.consume(other, Consumer{Queue: "q", Tag: "c"})
	w.awaitFullyRead("q")
	w.wantNoDelivery()
	check(t, ch.SettleTag(fsm.Return, 0, true))
	for _, body := range []string{"a 1", "a 2", "a 3"} {
		w.next("c", body)
	}
	get(ch, "")
}

// awaitFullyRead waits until the dispatcher has read every published message.
func (w *testClient) awaitFullyRead(queue string) {
	w.t.Helper()
	info, err := w.session.queue(queue)
	check(w.t, err)
	disp := w.session.leadership.dispatcher(info.Number)
	eventually(w.t, "all messages are read", func() bool {
		disp.Probe().Lock()
		defer disp.Probe().Unlock()
		return disp.Probe().State().Cursor > w.session.machine.LastSequence(info.Number) &&
			disp.Probe().State().ReadAhead == 0
	})
}

// Consumers with a prefetch count of 1 all receive messages; groups that wait for a consumer do not
// delay others.
func TestGroupsAreDeliveredInParallel(t *testing.T) {
	w := startNode(t, Config{}).connect()
	w.declare(Queue{Name: "q", Arguments: byRoutingKey})
	check(t, w.session.Bind(testContext(t), Binding{Source: "amq.topic", Destination: "q", Key: "#"}))
	ch := w.channel(1)
	ch.Qos(1, false)
	const consumers, groups, each = 8, 40, 5
	for g := range groups { // publish group by group
		for n := range each {
			done := make(chan fsm.Result, 1)
			check(t, w.session.Publish(testContext(t),
				[]Publication{{Exchange: "amq.topic", RoutingKey: fmt.Sprint("g", g),
					Body: []byte{byte(n)}}}, CompleterFunc(func(r fsm.Result) { done <- r })))
			<-done
		}
	}
	for c := range consumers {
		w.consume(ch, Consumer{Queue: "q", Tag: fmt.Sprint("c", c)})
	}
	got, position, first := map[string]int{}, map[string]byte{}, map[string]bool{}
	var held []Delivery
	for n := range groups * each {
		d := w.next("", "")
		if d.Message.Body[0] != position[d.Message.RoutingKey] {
			t.Fatalf("got message %d of %s, want %d", d.Message.Body[0], d.Message.RoutingKey,
				position[d.Message.RoutingKey])
		}
		position[d.Message.RoutingKey]++
		got[d.ConsumerTag]++
		held = append(held, d)
		if n < consumers-1 {
			continue // acknowledge nothing until each consumer has one message
		}
		if n == consumers-1 {
			for _, d := range held {
				first[d.Message.RoutingKey] = true
			}
			if len(got) != consumers || len(first) != consumers {
				t.Fatalf("the first %d messages went to %v, of the groups %v", consumers, got, first)
			}
		}
		for _, d := range held {
			check(t, ch.SettleTag(fsm.Acknowledge, d.Tag, false))
		}
		held = nil
	}
	for tag, n := range got {
		if n < groups*each/consumers/4 {
			t.Errorf("%s got %d of %d messages", tag, n, groups*each)
		}
	}
}

// messageState is the state of a message in TestGroupsUnderRandomUse.
type messageState int

const (
	stateReady     messageState = iota
	stateUnacked                // delivered and not settled
	stateRequeuing              // the requeue call has not returned
	stateAcked
)

// groupOracle checks each delivery as it happens.
type groupOracle struct {
	mu        sync.Mutex
	violation string
	states    map[string][]messageState  // by group, then by number
	holders   map[string]string          // the recipient of each message, by body
	held      map[string][]*heldDelivery // by session name
}

type heldDelivery struct {
	channel *Channel
	tag     uint64
	body    string
	holder  string
}

type groupClient struct {
	*groupOracle
	name   string
	client *testClient
	ch     *Channel
	gone   bool // the session is closing, so further deliveries are requeued; guarded by mu
}

func (g *groupClient) Deliver(d Delivery) {
	holder := g.name + "/" + d.ConsumerTag
	body := string(d.Message.Body)
	var group string
	var number int
	_, _ = fmt.Sscan(body, &group, &number)
	g.mu.Lock()
	defer g.mu.Unlock()
	for n, state := range g.states[group] {
		key := fmt.Sprint(group, " ", n)
		switch {
		case state == stateUnacked && g.holders[key] != holder:
			g.violation = fmt.Sprintf("%q delivered to %s while %s holds %q", body, holder, g.holders[key], key)
		case n < number && state == stateReady:
			g.violation = fmt.Sprintf("%q delivered to %s before %q", body, holder, key)
		}
	}
	if s := g.states[group][number]; s == stateAcked || s == stateUnacked {
		g.violation = fmt.Sprintf("%q delivered to %s again", body, holder)
	}
	if g.gone {
		g.states[group][number] = stateRequeuing
		return
	}
	g.states[group][number] = stateUnacked
	g.holders[body] = holder
	g.held[g.name] = append(g.held[g.name], &heldDelivery{g.ch, d.Tag, body, holder})
}
func (g *groupClient) Writable() bool         { return true }
func (g *groupClient) Full() bool             { return false }
func (g *groupClient) Cancelled(Cancellation) {}

func (g *groupOracle) set(body string, state messageState) {
	var group string
	var number int
	_, _ = fmt.Sscan(body, &group, &number)
	g.states[group][number] = state
}

// Clients randomly acknowledge, requeue, cancel, disconnect and get. At each delivery, no other
// holder has a message of the group and no earlier one is waiting. In the end every message is
// acknowledged.
func TestGroupsUnderRandomUse(t *testing.T) {
	a := startNode(t, Config{})
	round := 0
	rapid.Check(t, func(r *rapid.T) {
		round++
		queue := fmt.Sprint("q", round)
		o := &groupOracle{states: map[string][]messageState{}, holders: map[string]string{},
			held: map[string][]*heldDelivery{}}
		publisher := a.connect()
		publisher.declare(Queue{Name: queue, Arguments: byHeader})
		sessions := map[string]*groupClient{}
		opened := 0
		open := func(slot int) {
			opened++
			g := &groupClient{groupOracle: o, name: fmt.Sprint("s", slot, ".", opened), client: &testClient{t: t}}
			s, err := a.broker.Open(Client{Name: g.name, Peer: "127.0.0.1:1", Local: "127.0.0.1:5672",
				User: "guest"}, "/", g)
			check(t, err)
			g.client.session = s
			g.ch = g.client.channel(1)
			g.ch.Qos(uint32(rapid.IntRange(0, 3).Draw(r, "prefetch")), false)
			g.client.consume(g.ch, Consumer{Queue: queue, Tag: "c0",
				Priority: int64(rapid.IntRange(0, 1).Draw(r, "priority"))})
			sessions[fmt.Sprint(slot)] = g
		}
		for slot := range 8 {
			open(slot)
		}
		defer func() {
			for _, g := range sessions {
				g.client.session.Close()
			}
			publisher.session.Close()
		}()
		take := func(g *groupClient, all bool, to messageState) (list []*heldDelivery) {
			o.mu.Lock()
			defer o.mu.Unlock()
			outs := o.held[g.name]
			if len(outs) == 0 {
				return nil
			}
			at := rapid.IntRange(0, len(outs)-1).Draw(r, "which")
			if all {
				list, o.held[g.name] = outs[:at+1], slices.Clone(outs[at+1:])
			} else {
				list, o.held[g.name] = []*heldDelivery{outs[at]}, slices.Delete(slices.Clone(outs), at, at+1)
			}
			for _, x := range list {
				o.set(x.body, to)
			}
			return list
		}
		requeued := func(list []*heldDelivery) {
			o.mu.Lock()
			defer o.mu.Unlock()
			for _, x := range list {
				var group string
				var number int
				_, _ = fmt.Sscan(x.body, &group, &number)
				if o.states[group][number] == stateRequeuing {
					o.set(x.body, stateReady)
				}
			}
		}
		for range rapid.IntRange(1, 60).Draw(r, "steps") {
			slot := rapid.IntRange(0, 7).Draw(r, "slot")
			g := sessions[fmt.Sprint(slot)]
			switch rapid.IntRange(0, 11).Draw(r, "step") {
			case 0, 1, 2:
				for range rapid.IntRange(1, 8).Draw(r, "messages") {
					group := rapid.SampledFrom([]string{"a", "b", "c", "d", "e"}).Draw(r, "group")
					o.mu.Lock()
					body := fmt.Sprint(group, " ", len(o.states[group]))
					o.states[group] = append(o.states[group], stateReady)
					o.mu.Unlock()
					publisher.publishGrouped(queue, body)
				}
			case 3, 4, 5:
				for _, x := range take(g, false, stateAcked) {
					check(t, x.channel.SettleTag(fsm.Acknowledge, x.tag, false))
				}
			case 6, 7:
				if list := take(g, true, stateRequeuing); list != nil {
					// Delivery tags ascend, so requeuing with the multiple flag covers exactly this
					// list.
					check(t, g.ch.SettleTag(fsm.Return, list[len(list)-1].tag, true))
					requeued(list)
				}
			case 8:
				list := take(g, false, stateRequeuing)
				for _, x := range list {
					check(t, x.channel.SettleTag(fsm.Return, x.tag, false))
				}
				requeued(list)
			case 9:
				check(t, g.ch.Cancel(testContext(t), "c0"))
				g.client.consume(g.ch, Consumer{Queue: queue, Tag: "c0"})
			case 10:
				o.mu.Lock()
				g.gone = true
				list := o.held[g.name]
				delete(o.held, g.name)
				for _, x := range list {
					o.set(x.body, stateRequeuing)
				}
				o.mu.Unlock()
				g.client.session.Close()
				requeued(list)
				open(slot)
			case 11:
				get := &groupClient{groupOracle: o, name: g.name, ch: g.ch}
				_, err := g.ch.Get(testContext(t), queue, false, func(d *Delivery, _ uint64) {
					d.ConsumerTag = "get"
					get.Deliver(*d)
				})
				check(t, err)
			}
			if o.failed() != "" {
				r.Fatal(o.failed())
			}
		}
		eventually(t, "all messages are acknowledged", func() bool {
			left := false
			for _, g := range sessions {
				o.mu.Lock()
				list := o.held[g.name]
				delete(o.held, g.name)
				for _, x := range list {
					o.set(x.body, stateAcked)
				}
				o.mu.Unlock()
				for _, x := range list {
					check(t, x.channel.SettleTag(fsm.Acknowledge, x.tag, false))
				}
			}
			o.mu.Lock()
			defer o.mu.Unlock()
			for _, list := range o.states {
				left = left || slices.ContainsFunc(list, func(s messageState) bool { return s != stateAcked })
			}
			return !left || o.violation != ""
		})
		if o.failed() != "" {
			r.Fatal(o.failed())
		}
	})
}

func (g *groupOracle) failed() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.violation
}

// A delayed-retry policy has no effect on a queue with groups, also after a leadership restart.
func TestGroupsIgnoreDelayedRetry(t *testing.T) {
	a := startNode(t, Config{})
	w := a.connect()
	w.declare(Queue{Name: "q", Durable: true, Arguments: byHeader})
	// The policy sets a retry delay of one hour.
	_, err := w.session.PutPolicy(testContext(t),
		fsm.PutPolicy{Name: "p", Pattern: "q", ApplyTo: "queues",
			Definition: []byte("\x11delayed-retry-minI\x00\x36\xee\x80")})
	check(t, err)
	w.publishGrouped("q", "a 1", "a 2")
	ch := w.channel(1)
	_, err = ch.Get(testContext(t), "q", false, func(*Delivery, uint64) {})
	check(t, err)
	check(t, ch.Recover(testContext(t)))
	a.restartLeadership()
	next := a.connect()
	next.consume(next.channel(1), Consumer{Queue: "q", Tag: "c"})
	next.next("c", "a 1")
	next.next("c", "a 2")
}

// Messages that expired or were purged while waiting for their group's busy consumer do not stop
// the dispatcher from reading other groups.
func TestRemovedMessagesDoNotBlockGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := startNode(t, Config{}).connect()
		w.session.leadership.dispatchEnv.Indexes.Limit = 0 // each queue keeps only its first 16 KiB
		w.declare(Queue{Name: "q", Arguments: byHeader})
		slow, other := w.channel(1), w.channel(2)
		slow.Qos(1, false)
		w.consume(slow, Consumer{Queue: "q", Tag: "slow"})
		w.publishGrouped("q", "a 0")
		w.next("slow", "a 0")
		w.consume(other, Consumer{Queue: "q", Tag: "other"})
		flood := func(properties []byte) {
			list := slices.Repeat([]Publication{{RoutingKey: "q", Properties: properties}}, 20_000)
			check(t, w.session.Publish(testContext(t), list, CompleterFunc(func(fsm.Result) {})))
		}
		expiring := append(grouped("a"), "\x041000"...)
		expiring[0] |= 1
		flood(expiring)
		w.publishGrouped("q", "b 1")
		w.wantNoDelivery()
		w.next("other", "b 1")
		flood(grouped("a"))
		w.publishGrouped("q", "b 2")
		w.wantNoDelivery()
		_, err := w.session.Purge(testContext(t), "q")
		check(t, err)
		w.publishGrouped("q", "b 3")
		w.next("other", "b 3")
	})
}
