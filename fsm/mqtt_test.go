package fsm

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	mqtt "github.com/warrenmq/warren/protocol/mqtt/topic"
)

func connectMQTT(owner Session, vhost uint64, client string) []Command {
	return []Command{OpenSession{Session: owner, Holder: "n1"}, ConnectMQTT{Owner: owner, Vhost: vhost, Client: client, Expiry: 10,
		Will: MQTTWill{Topic: "will", Properties: properties(nil, 2), Body: []byte(client), Delay: 1}}}
}

func subscribeMQTT(owner Session, filter string) SubscribeMQTT {
	return SubscribeMQTT{Owner: owner, Subscription: MQTTSubscription{Filter: filter, QoS: 1}, SendRetained: true}
}

func retainMQTT(owner Session, vhost uint64, topic, body string) PublishMQTT {
	return PublishMQTT{Owner: owner, Retain: true, Message: Publish{Vhost: vhost, Exchange: mqtt.Exchange,
		RoutingKey: mqtt.Key(topic), Properties: properties(nil, 2), Body: []byte(body)}}
}

var firstOwner, secondOwner = Session{Term: 1, Number: 1}, Session{Term: 1, Number: 2}

// A machine that is often reloaded from its image must agree with one that never is. In both, the
// bindings must be exactly those of the subscriptions.
func TestRandomMQTTCommands(t *testing.T) {
	for seed := range uint64(scaled(10, 40)) {
		random, w, reloaded, last := rand.New(rand.NewPCG(seed, 0)), newTarget(t), newTarget(t), uint64(3)
		pick := func(list ...string) string { return list[random.IntN(len(list))] }
		for step := range 300 {
			owner, next := Session{Term: 1, Number: last - random.Uint64N(3)}, Session{Term: 1, Number: last + 1}
			client, filter := pick("a", "b", "c"), pick("#", "a/+", "a/*", "a/#", "$share/g/a/+", "$share/h/#", "bad#")
			publish, n := retainMQTT(owner, 1, pick("a", "a/b", "$a"), pick("", "m")), []uint64{random.Uint64N(4)}
			publish.PacketID = uint16(n[0])
			due, _ := w.DueMQTT(1, w.now, 2)
			publish.Message.Properties = properties(nil, byte(1+random.IntN(2)))
			change := ChangeSubscriptions{Owner: owner, Unsubscribe: n[0] == 0, QoS0Bytes: 100 * n[0], Filters: []MQTTFilter{
				{Subscription: MQTTSubscription{Filter: filter}, SendRetained: true}, {},
				{Subscription: MQTTSubscription{Filter: pick("a/+", "a/*", "a"), QoS: 2}, SendRetained: true}}}
			choices := [][]Command{connectMQTT(next, 1, client), connectMQTT(next, 1, client), due, {publish}, {publish}, {change}, {change},
				{OpenSession{Session: next}, ConnectMQTT{Owner: next, Vhost: 1, Client: client, Clean: true}},
				{subscribeMQTT(owner, filter)}, {subscribeMQTT(owner, filter)}, {UnsubscribeMQTT{Owner: owner, Filter: filter}},
				{AdvanceMQTT{Owner: owner, Sending: n, Released: n}}, {AdvanceMQTT{Owner: owner, Received: n, Completed: n}},
				{DisconnectMQTT{Owner: owner, Expiry: 2}}, {ClientGone{Session: owner}},
				{PutLimit{Vhost: 1, Name: pick("max-bindings", "max-queues", "max-messages"), Value: 1 + random.Int64N(9)}},
				{DeleteMQTTSession{Vhost: 1, Client: client}}, {LeaderStarted{Leader: "n1", Cold: n[0] == 0}}}
			commands := choices[random.IntN(len(choices)-2*random.IntN(2))]
			w.now += random.Int64N(1000)
			reloaded.now = w.now
			w.is("results", reloaded.do(commands...), w.do(commands...))
			if step%5 == 0 {
				reloaded.reload()
			}
			w.is("hash", stateOf(reloaded.Machine).hash(), stateOf(w.Machine).hash())
			if stateOf(w.Machine).records.has(next) {
				last++
			}
			got, want := map[string]bool{}, map[string]bool{}
			for _, m := range allRows(w.MQTTSessions(1, nil)) {
				w.is("owner is recorded", stateOf(w.Machine).records.has(m.Owner), m.Ends == 0)
				want[m.Queue] = true
				for _, x := range m.Subscriptions {
					queue := mqtt.Queue(m.Client, x.Filter)
					want[queue], want[queue+mqtt.BindingKey(x.Filter)] = true, true
				}
			}
			for name, q := range stateOf(w.Machine).vhosts[1].queues {
				if q.forQoS0 {
					w.is("parent", stateOf(w.Machine).queues[q.mqtt.Parent].qos0 == q, true)
					continue
				}
				if q.mqtt != nil && q.mqtt.Limit > 0 && stateOf(w.Machine).mqttSessions.Members(1, q.mqtt.Filter) == 0 {
					w.is("bindings", len(q.into), 0)
					w.is("expiry", q.rules.Expires, int64(q.mqtt.Limit))
					continue
				}
				got[name] = true
				for _, b := range q.into {
					got[name+b.key] = true
				}
			}
			delete(want, "")
			if !maps.Equal(got, want) || t.Failed() {
				t.Fatalf("seed %d, after %+v: got %v, want %v", seed, commands, got, want)
			}
		}
		w.do(DeleteVhost{Name: "/"})
		w.is("memory and hash", stateOf(w.Machine).topologyMemory()+stateOf(w.Machine).mqttSessions.Sum()+stateOf(w.Machine).retained.Sum(), uint64(0))
	}
}

func TestReplacedMQTTConnectionHasNoEffect(t *testing.T) {
	w, publish := newTarget(t), retainMQTT(firstOwner, 1, "t", "a")
	publish.PacketID = 7
	w.do(append(connectMQTT(firstOwner, 1, "c"), subscribeMQTT(firstOwner, "#"), publish)...)
	w.do(slices.Repeat(connectMQTT(secondOwner, 1, "c"), 2)...)
	for _, c := range []Command{connectMQTT(firstOwner, 1, "c")[1], subscribeMQTT(firstOwner, "t"), publish,
		UnsubscribeMQTT{Owner: firstOwner, Filter: "#"}, DisconnectMQTT{Owner: firstOwner}, AdvanceMQTT{Owner: firstOwner, Released: []uint64{7}}} {
		w.is(fmt.Sprintf("%T", c), w.one(c).Code, NotAllowed)
	}
	publish.Owner = secondOwner
	w.is("duplicate", w.one(publish).Duplicate, true)
	w.is("messages", w.bodies(w.queueNumber(mqtt.SessionQueue("c"))), "a")
}

// At QoS 2, a publish is applied as a transaction.
func TestRefusalAtQoS2NamesTheMessage(t *testing.T) {
	const name = "the transaction's messages would exceed the limit of vhost '"
	w, publish := newTarget(t), retainMQTT(firstOwner, 1, "t", "a")
	w.do(connectMQTT(firstOwner, 1, "c")...)
	w.do(PutQueue{Vhost: 1, Name: name, Durable: true, Arguments: encodeTable("x-max-length", int32(0), "x-overflow", "reject-publish")})
	publish.Retain, publish.PacketID, publish.Message.Exchange, publish.Message.RoutingKey = false, 1, "", name
	refusal := w.one(publish).Message
	w.is("full queue", refusal, "QUEUE_FULL - queue '"+name+"' in vhost '/' does not have capacity for the message")
	w.is("ExceedsVhostLimit of a full queue", ExceedsVhostLimit(refusal), false)

	w.do(PutQueue{Vhost: 1, Name: "q", Durable: true}, PutLimit{Vhost: 1, Name: "max-bytes"})
	publish.PacketID, publish.Message.RoutingKey = 2, "q"
	refusal = w.one(publish).Message
	w.is("full vhost", refusal, "QUEUE_FULL - the message would exceed the limit of vhost '/' (max-bytes)")
	w.is("ExceedsVhostLimit of a full vhost", ExceedsVhostLimit(refusal), true)
}

// Resuming or ending a session handles all its shared queues in one command.
func TestSharedSubscriptionsOfASessionAreLimited(t *testing.T) {
	w := newTarget(t)
	w.do(connectMQTT(firstOwner, 1, "c")...)
	filters := make([]MQTTFilter, MaxMQTTSubscriptions+1)
	for i := range filters {
		filters[i].Subscription.Filter = fmt.Sprint("$share/g/", i)
	}
	filters = append(filters, filters[0], MQTTFilter{Subscription: MQTTSubscription{Filter: "t"}})
	codes := []Code{w.one(SubscribeMQTT{Owner: firstOwner, Subscription: filters[0].Subscription}).Code} // no command ends at the limit
	for len(codes) < len(filters) {
		for _, r := range w.one(ChangeSubscriptions{Owner: firstOwner, Filters: filters[len(codes):]}).Parts {
			codes = append(codes, r.Code)
		}
	}
	w.is("the last results", codes[MaxMQTTSubscriptions-1:], []Code{OK, QueueFull, OK, OK})
}

func TestWillWaitsAnHourInAFullVhost(t *testing.T) {
	w := newTarget(t)
	w.do(slices.Concat(connectMQTT(firstOwner, 1, "a"), connectMQTT(secondOwner, 1, "b"))...)
	w.do(subscribeMQTT(secondOwner, "#"), retainMQTT(firstOwner, 1, "t", "m"),
		PutLimit{Vhost: 1, Name: "max-messages", Value: 1}, ClientGone{Session: firstOwner})
	for i, seconds := range []int64{1, 9, 10, 3589, 1} {
		w.now += 1000 * seconds
		due, _ := w.DueMQTT(1, w.now, 9)
		w.is("attempts", len(w.do(due...)), 1)
		w.reload()
		w.is("resumable", stateOf(w.Machine).connected(&ConnectMQTT{Vhost: 1, Client: "a"}).Resumed, i == 0)
	}
	w.is("sessions", w.MQTTSessions(1, nil).Len(), 1)
}

func TestRestoreRestartsMQTTTimers(t *testing.T) {
	w, target := newTarget(t), newTarget(t)
	w.do(slices.Concat(connectMQTT(firstOwner, 1, "a"), connectMQTT(secondOwner, 1, "b"))...)
	w.do(retainMQTT(firstOwner, 1, "t", "m"))
	w.wantRefusal(w.CheckRestore(), "MQTT sessions: 2, retained messages: 1")
	w.do(subscribeMQTT(secondOwner, "#"), DisconnectMQTT{Owner: secondOwner, Expiry: 10}, ClientGone{Session: secondOwner})
	target.now += 1 << 30
	target.restoreFrom(w, FinishRestore{})
	v := stateOf(target.Machine).vhostNames["/"]
	w.is("deadlines", target.AllDeadlines(), []Deadlines{{Vhost: v.number, MQTT: stateOf(target.Machine).clock + 1000}})
	target.now += 1000
	due, _ := target.DueMQTT(v.number, target.now, 9)
	target.do(slices.Concat(due, due, connectMQTT(firstOwner, v.number, "b"), []Command{subscribeMQTT(firstOwner, "t")})...)
	w.is("messages", target.bodies(v.queues[mqtt.SessionQueue("b")].number), "m a m")
}

func TestVhostsShareTheLimitOnRetainedMessages(t *testing.T) {
	w, body := newTarget(t), strings.Repeat("m", MaxInlineBody-100)
	other := w.producerVhost("other")
	w.do(slices.Concat(connectMQTT(firstOwner, 1, "c"), connectMQTT(secondOwner, other, "c"))...)
	fill := func(owner Session, vhost uint64) (n int) {
		for w.one(retainMQTT(owner, vhost, fmt.Sprint(n), body)).Code == OK {
			n++
		}
		return n
	}
	w.is("stored", []int{fill(firstOwner, 1), fill(secondOwner, other)}, []int{56, 4})
	w.is("replacing", w.one(retainMQTT(firstOwner, 1, "0", body)).Code, OK)
	w.is("copies", w.cost(subscribeMQTT(firstOwner, "#")).Copies, int64(56))
}

func TestDeletionOfAVhostCountsItsRetainedMessages(t *testing.T) {
	w := newTarget(t)
	w.do(connectMQTT(firstOwner, 1, "c")...)
	w.do(retainMQTT(firstOwner, 1, "a", "m"), retainMQTT(firstOwner, 1, "b", "m"))
	w.is("final", w.PreviewVhostDeletion(1).Final, uint64(2))
}

func TestLimitOnRetainedMessagesIsScaled(t *testing.T) {
	w, body := newTarget(t), strings.Repeat("m", MaxInlineBody-100)
	w.do(connectMQTT(firstOwner, 1, "c")...)
	stored := 0
	for _, step := range []struct {
		percent uint16
		want    int
	}{{0, 64}, {110, 70}, {100, 70}} {
		w.do(ScaleLimits{Percent: step.percent})
		for w.one(retainMQTT(firstOwner, 1, fmt.Sprint(stored), body)).Code == OK {
			stored++
		}
		w.is(fmt.Sprint("stored at ", step.percent), stored, step.want)
	}
	w.is("replacing", w.one(retainMQTT(firstOwner, 1, "0", body)).Code, OK)
}

func TestMQTTSessionsOutlastALowerLimit(t *testing.T) {
	const sessions = 102_000
	w, will := newTarget(t), MQTTWill{Topic: "will", Properties: properties(nil, 2), Body: make([]byte, 660)}
	connect := func(owner uint64, client int) []Command {
		id := Session{Term: 1, Number: owner}
		return []Command{OpenSession{Session: id, Holder: "n1"},
			ConnectMQTT{Owner: id, Vhost: 1, Client: fmt.Sprint(client), Expiry: 1000, Will: will}}
	}
	wantRefusal := func(limit int) {
		t.Helper()
		commands := connect(1<<30, -1)
		w.do(commands[0])
		want := fmt.Sprintf("%d MQTT sessions, and the rest is in use or reserved for others; the limit grows with "+
			"the smallest --memory", limit)
		if r := w.one(commands[1]); r.Code != QueueFull || !strings.Contains(r.Message, want) {
			t.Fatalf("got %+v for a new session, want QueueFull with %q", r, want)
		}
	}
	commands := []Command{ScaleLimits{Percent: 102}}
	for n := range sessions {
		commands = append(commands, connect(uint64(n+1), n)...)
	}
	w.do(commands...)
	wantRefusal(sessions)

	w.do(ScaleLimits{Percent: 100})
	w.reload()
	w.is("sessions", w.MQTTClients("/"), uint64(sessions))
	wantRefusal(100_000)
	// The wills of the other sessions alone exceed the base value of their limit.
	w.do(DisconnectMQTT{Owner: firstOwner, Expiry: 1000}, ClientGone{Session: firstOwner})
	w.do(connect(sessions+1, 0)...)
	info, _ := w.MQTTSession(1, "0")
	w.is("resumed, and will", []any{info.Resumed, info.WillTopic}, []any{true, "will"})
}

func TestScaleOfLimitsBelongsToTheCluster(t *testing.T) {
	w, target := newTarget(t), newTarget(t)
	before := stateOf(w.Machine).objectSum()
	w.do(ScaleLimits{Percent: 400})
	w.is("the hash covers it", stateOf(w.Machine).objectSum() != before, true)
	w.reload()
	w.is("after a reload", w.LimitScale(), uint16(400))
	target.do(ScaleLimits{Percent: 200})
	target.restoreFrom(w, FinishRestore{})
	w.is("after a restore", target.LimitScale(), uint16(200))
}

func BenchmarkSubscribeMQTT(b *testing.B) {
	for _, matches := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(matches), func(b *testing.B) {
			m, commands := New(Options{}), append(raiseTo(LevelMQTT), connectMQTT(firstOwner, 1, "c")...)
			for n := range matches {
				commands = append(commands, retainMQTT(firstOwner, 1, fmt.Sprint("devices/", n, "/state"), strings.Repeat("m", 100)))
			}
			applyNextEntry(b, 1, 1000, commands, m)
			for b.Loop() {
				r := applyNextEntry(b, 1, 1000, []Command{Purge{Queue: stateOf(m).lastNumber}, subscribeMQTT(firstOwner, "+/+/state")}, m)
				if r[1].Messages != uint64(matches) {
					b.Fatal(r[1])
				}
			}
		})
	}
}

func TestChangeSubscriptionsStopsAfterMuchWork(t *testing.T) {
	w, commands := newTarget(t), connectMQTT(firstOwner, 1, "c")
	for n := range 1000 {
		commands = append(commands, retainMQTT(firstOwner, 1, fmt.Sprint(n), "m"))
	}
	w.do(commands...)
	c := changeOf(subscribeMQTT(firstOwner, "+/none"))
	c.Filters = slices.Repeat(c.Filters, 4096)
	w.is("estimate", w.cost(*c).Work < 2*maxChangeWork, true)
	w.is("filters", len(w.one(*c).Parts), maxChangeWork/(1000/topicsPerCopy+bindingWork)+1)
}
