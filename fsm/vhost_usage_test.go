package fsm

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/footprint"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/fsm/internal/tables/dedup"
)

// verifyUsage counts the usage of each vhost again.
func verifyUsage(s *state) error {
	var all footprint.Total
	windows := 0
	for _, v := range s.vhosts {
		var want vhostUsage
		add := func(size footprint.Size) { want.topology.Add(size, 1); all.Add(size, 1) }
		values := uint64(0)
		addWindow := func(w *dedup.Window) {
			if w != nil {
				windows, values = windows+1, values+w.Len()
			}
		}
		for e := s.byNumber.Front(); e != nil; e = e.Next() {
			q := e.Value.(*queue)
			if q.vhost != v {
				continue
			}
			sizes := &want.messages
			if q.forQoS0 {
				sizes = &want.qos0
			}
			sizes.Stored += q.messages.StoredBytes()
			sizes.Count += q.messages.Len() + q.messages.DyingLen()
			want.memory.Add(q.memoryUsage)
			addWindow(q.window)
			if q.name != "" || q.scheduleKey != nil {
				add(footprint.Queue(q.name, q.arguments))
			}
			if q.stream != nil {
				for _, c := range q.stream.cursors {
					add(c.size())
				}
				for _, n := range append(s.streamNames.ViewOf(q.number, PublisherName), s.streamNames.ViewOf(q.number, OffsetName)...).Values() {
					add(streamNameSize(n.Name))
				}
			}
		}
		for _, e := range v.exchanges {
			addWindow(e.window)
			if e.name != "" && !strings.HasPrefix(e.name, "amq.") {
				want.exchanges++
				add(footprint.Exchange(e.name, e.arguments))
			}
		}
		for _, b := range v.bindings {
			add(b.size())
		}
		for _, p := range v.policies.All() {
			add(p.Size())
		}
		if u := &v.usage; u.topology != want.topology || u.exchanges != want.exchanges || u.memory != want.memory ||
			u.messages.Stored != want.messages.Stored || u.messages.Count != want.messages.Count ||
			u.qos0.Stored != want.qos0.Stored || u.qos0.Count != want.qos0.Count ||
			s.dedup.VhostValues(v.number) != values {
			return fmt.Errorf("vhost %s tracks %+v, want %+v and %d deduplication values", v.name, *u, want, values)
		}
	}
	if all != s.topology || windows != s.dedup.Len() {
		return fmt.Errorf("the state tracks the topology %+v and %d windows, want %+v and %d", s.topology, s.dedup.Len(), all, windows)
	}
	return nil
}

func (w *harness) limit(name string, value uint64) {
	w.Helper()
	w.is(name, w.one(PutLimit{Vhost: 1, Name: name, Value: int64(value)}), Result{})
}

func TestVhostLimitsNeedTheirLevelAndAreRestored(t *testing.T) {
	old, w := newHarnessAt(t, feature.VhostLimits-1), newHarnessAt(t, feature.VhostLimits)
	want := map[string]int64{}
	for n, name := range VhostLimitNames(feature.VhostLimits) {
		if !slices.Contains(VhostLimitNames(0), name) {
			old.wantRefusal(old.one(PutLimit{Vhost: 1, Name: name}), "needs feature level 9")
		}
		before := stateOf(w.Machine).sum
		w.limit(name, uint64(n))
		w.is(name+" changes the hash", stateOf(w.Machine).sum != before, true)
		want[name] = int64(n)
	}
	w.reload()
	target := newHarnessAt(t, feature.VhostLimits)
	target.restoreFrom(w, FinishRestore{})
	v, _ := target.Vhost("/")
	w.is("restored limits", maps.Collect(target.VhostLimits(v.Number).All), want)
	w.is("limits of a literal", len(maps.Collect(Limits{}.All)), 5)
	w.is("no limits", old.VhostLimits(1), Limits{Connections: -1, Queues: -1, Channels: -1, Bytes: -1, PublishRate: -1})
}

func TestStoredBytesCountPropertiesAndEmptyMessages(t *testing.T) {
	for _, header := range []string{"", strings.Repeat("x", 10_000)} {
		w := newHarnessAt(t, feature.VhostLimits-1)
		q := w.queue("q")
		p := &Publish{Vhost: 1, RoutingKey: "q", Properties: properties(encodeTable("h", header), 2)}
		w.do(p, RaiseFeatureLevel{Level: feature.VhostLimits})
		one := uint64(50 + len(p.RoutingKey) + len(p.Properties))
		w.limit("max-stored-bytes", 2*one+one/2)
		w.reload()
		w.is("stored", w.VhostSize(1).StoredBytes, one)
		w.is("transaction", w.one(&Transaction{Operations: []Command{p, p}}).Code, QueueFull)
		w.is("second", w.one(p).Code, OK)
		w.is("third", strings.HasSuffix(w.one(p).Message, "(max-stored-bytes)"), true)
		w.is("from a shovel", w.one(&Enqueue{Queue: "q", Messages: []Publish{*p}}).Code, QueueFull)
		w.is("after a purge", w.do(Purge{Queue: q}, p)[1].Code, OK)
	}
}

func TestMaxMessagesCountsCopies(t *testing.T) {
	w := newHarnessAt(t, feature.VhostLimits)
	q := w.queue("a")
	w.queue("b")
	w.do(PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "a"}, PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "b"})
	w.limit("max-messages", 3)
	p := &Publish{Vhost: 1, Exchange: "amq.fanout", Properties: properties(nil, 2)}
	w.is("transaction", w.one(&Transaction{Operations: []Command{p, p}}).Code, QueueFull)
	w.is("first", w.one(p).Code, OK)
	w.reload()
	w.is("second", strings.HasSuffix(w.one(p).Message, "hold 2 of at most 3 messages (max-messages)"), true)
	w.is("after a purge", w.do(Purge{Queue: q}, p)[1].Code, OK)
}

// The x-death header is several times the size of a small message.
func TestDeadLettersStopGrowingAtTwiceTheLimit(t *testing.T) {
	w := newHarnessAt(t, feature.VhostLimits)
	dead := w.queue("dead")
	q := w.one(PutQueue{Vhost: 1, Name: "q", Arguments: encodeTable("x-dead-letter-exchange", "", "x-dead-letter-routing-key", "dead")}).Queue
	w.publish("q", make([]string, 100)...)
	limit := w.VhostSize(1).StoredBytes
	w.limit("max-stored-bytes", limit)
	w.one(&Settle{Queue: q, Kind: Reject, Runs: []Run{{From: 1, To: 100}}})
	route := func() (n uint32) {
		for i := range uint64(100) {
			n += w.one(&DeadLetter{Queue: q, Sequence: i + 1, Message: Publish{Properties: properties(nil, 2)}}).Routed
		}
		return n
	}
	routed := route()
	w.is("stored bytes as a multiple of the limit", w.VhostSize(1).StoredBytes/limit, uint64(2))
	w.limit("max-stored-bytes", 0)
	for range 100 - routed {
		w.one(Purge{Queue: dead})
		routed += route()
	}
	w.is("dead letters that reach a queue that is being drained", routed, uint32(100))
}

func TestStoredMessagesStopMultiplyingAtTwiceTheLimit(t *testing.T) {
	w := newHarnessAt(t, feature.VhostLimits)
	for _, name := range []string{"a", "b"} {
		w.queue(name)
		w.do(PutBinding{Vhost: 1, Source: "amq.fanout", Destination: name})
	}
	q := w.one(PutQueue{Vhost: 1, Name: "q", Durable: true, Arguments: encodeTable("x-dead-letter-exchange", "amq.fanout")}).Queue
	w.publish("q", "dead", "moved")
	p := Publish{Vhost: 1, Exchange: "amq.fanout", Properties: properties(encodeTable("x-delay", int32(1)), 2)}
	w.do(&p, &Settle{Queue: q, Kind: Reject, Runs: []Run{{From: 1, To: 1}}})
	p.Properties = properties(nil, 2)
	copies := func() uint64 {
		w.now += 2000
		w.do(&DeadLetter{Queue: q, Sequence: 1, Message: p}, &Move{Queue: q, Messages: []Moved{{Sequence: 2, Message: p}}})
		for d := range stateOf(w.Machine).vhosts[1].allDelayQueues {
			w.do(&Release{Queue: d.number, Sequence: d.messages.Last(), Message: p})
		}
		return stateOf(w.Machine).vhosts[1].queues["a"].messages.Len()
	}
	w.limit("max-stored-bytes", w.VhostSize(1).StoredBytes/3)
	w.is("copies above twice the limit", copies(), uint64(0))
	w.is("the dead letter stays", w.Stays(q, &Message{Sequence: 1, Properties: p.Properties}), true)
	w.limit("max-stored-bytes", 1<<20)
	w.limit("max-messages", 0)
	w.is("copies above twice max-messages", copies(), uint64(0))
	w.limit("max-messages", 3)
	w.is("copies", copies(), uint64(3))
}

func TestTopologyLimitsRefuseOnlyNewObjects(t *testing.T) {
	exchange := func(name string, _ uint64) Command { return PutExchange{Vhost: 1, Name: name, Type: route.Direct} }
	binding := func(name string, _ uint64) Command {
		return PutBinding{Vhost: 1, Source: "amq.topic", Destination: "s", Key: name}
	}
	for _, c := range []struct {
		limit string
		put   func(name string, stream uint64) Command
	}{
		{"max-exchanges", exchange}, {"max-bindings", binding}, {"max-topology-bytes", exchange}, {"max-topology-bytes", binding},
		{"max-topology-bytes", func(name string, _ uint64) Command { return PutQueue{Vhost: 1, Name: name, Durable: true} }},
		{"max-topology-bytes", func(name string, stream uint64) Command { return PutCursor{Queue: stream, Name: name} }},
		{"max-topology-bytes", func(name string, _ uint64) Command {
			return PutPolicy{Vhost: 1, Name: name, Pattern: "z", ApplyTo: "all", Definition: encodeTable("max-length", int32(1))}
		}},
	} {
		w := newHarnessAt(t, feature.VhostLimits)
		stream := w.typedQueue("s", "stream")
		before, value := w.VhostSize(1).TopologyBytes, uint64(2)
		w.do(c.put("a", stream))
		if c.limit == "max-topology-bytes" {
			value = 2*w.VhostSize(1).TopologyBytes - before
		}
		w.limit(c.limit, value)
		w.is("the last one", w.one(c.put("b", stream)).Created, true)
		w.reload()
		w.wantRefusal(w.one(c.put("c", stream)), c.limit)
		w.limit(c.limit, 0)
		w.is("redeclared", w.one(c.put("a", stream)).Code, OK)
		w.is("growth of a redeclaration", w.Growth(c.put("a", stream)), uint64(0))
	}
}

func TestTopologyLimitEvictsFromTheLargerWindows(t *testing.T) {
	const values = 40
	w := newHarnessAt(t, feature.VhostLimits)
	for _, name := range []string{"large", "small"} {
		w.do(PutExchange{Vhost: 1, Name: name, Type: route.Fanout, Arguments: encodeTable("x-deduplication-header", "id")})
		w.queue(name)
		w.do(PutBinding{Vhost: 1, Source: name, Destination: name})
	}
	w.limit("max-topology-bytes", values*footprint.DedupValueBytes)
	duplicate := func(exchange string, id int) bool {
		return w.one(&Publish{Vhost: 1, Exchange: exchange, Properties: properties(encodeTable("id", int32(id)), 2)}).Duplicate
	}
	duplicate("small", 0)
	for id := range 100 {
		duplicate("large", id)
		w.is("within the limit", stateOf(w.Machine).dedup.Values() <= values, true)
	}
	w.is("remembered", []bool{duplicate("small", 0), duplicate("large", 70), duplicate("large", 0)}, []bool{true, true, false})
}

func TestSnapshotDoesNotCopyLargeArguments(t *testing.T) {
	w := newHarness(t)
	w.queue("q")
	w.do(PutBinding{Vhost: 1, Source: "amq.direct", Destination: "q", Arguments: encodeTable("a", strings.Repeat("x", 5000))})
	w.reload()
	b := stateOf(w.Machine).vhosts[1].queues["q"].into[0]
	w.is("shared", slices.ContainsFunc(stateOf(w.Machine).view().pieces(), func(p []byte) bool { return &p[0] == &b.arguments[0] }), true)
}
