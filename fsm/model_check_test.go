package fsm

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"path"
	"reflect"
	"slices"
	"strconv"
	"testing"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// check compares all readable state of a machine with the model.
func (m *model) check(t *rapid.T, machine *Machine) {
	bad := func(what string, got, want any) {
		t.Helper()
		t.Fatalf("after entry %d: %s\n got %+v\nwant %+v", m.index, what, got, want)
	}
	if machine.Clock() != m.clock || machine.ClusterID() != m.cluster || stateOf(machine).leader != m.leader {
		bad("clock, cluster, leader", []any{machine.Clock(), machine.ClusterID(), stateOf(machine).leader}, []any{m.clock, m.cluster, m.leader})
	}
	if !reflect.DeepEqual(stateOf(machine).boots, m.boots) && len(m.boots)+len(stateOf(machine).boots) > 0 {
		bad("boots", stateOf(machine).boots, m.boots)
	}
	checkCatalogs(t, machine)
	var messages, size uint64
	for _, q := range m.queues {
		i, ok := machine.QueueByNumber(q.number)
		want := QueueInfo{Number: q.number, Vhost: q.vhost.name, Name: q.name, Durable: q.durable, Exclusive: q.exclusive, AutoDelete: q.autoDelete,
			Arguments: i.Arguments, Owner: q.owner, Messages: uint64(len(q.live)), FirstLive: q.last + 1, Next: q.last + 1, Mark: q.mark,
			Limited: q.length >= 0 || q.bytes >= 0, Suspicion: q.redeliveryMark, HadConsumer: q.hadConsumer, InUse: q.inUse, Paused: q.paused, UnusedSince: q.since, Duplicates: q.window.refused,
			Governed: Governed{q.policy, q.operator, i.Definition, q.secondPolicy}}
		rules := machine.DeliveryRules(q.number)
		if rules.MaxUnacked != q.delivery.MaxUnacked || rules.Interval != q.delivery.Interval {
			bad("delivery rules", rules, q.delivery)
		}
		for _, x := range q.live {
			want.MessageBytes += uint64(len(x.Body))
			if x.claimed {
				want.Claimed++
			}
			want.FirstLive = min(want.FirstLive, x.Sequence)
		}
		if !ok || !reflect.DeepEqual(i, want) || !bytes.Equal(i.Arguments, q.arguments) {
			bad("queue", i, want)
		}
		messages, size = messages+want.Messages, size+want.MessageBytes
		dying, err := machine.ReadDying(q.number, 0, DyingSet{}, 1<<20, 1<<30)
		if err != nil || len(dying) != len(q.dying) {
			bad("dying messages of queue "+q.name, fmt.Sprint(len(dying), err), len(q.dying))
		}
		for i, x := range q.dying {
			if g := dying[i]; g.Sequence != x.Sequence || !bytes.Equal(g.Body, x.Body) || !bytes.Equal(g.Properties, x.Properties) || g.Deaths != x.Deaths {
				bad("dying message", g, x)
			}
		}
		q.checkKept(t, machine)
		q.checkLevels(t, machine)
		got, _, err := machine.Read(q.number, 0, 1<<20, 1<<30, nil)
		if err != nil || len(got) != len(q.live) {
			bad("messages of queue "+q.name, fmt.Sprint(len(got), err), len(q.live))
		}
		for i, x := range q.live {
			x.Claimed, x.Expires = x.claimed, q.expiry(&x)
			x.Redelivered = x.DeliveryCount > 0 || x.Sequence <= q.redeliveryMark
			g := got[i]
			if !bytes.Equal(g.Body, x.Body) || !bytes.Equal(g.Properties, modelRead(x.Properties)) {
				bad("message", g, x)
			}
			x.Body, x.Properties, g.Body, g.Properties = nil, nil, nil, nil
			if !reflect.DeepEqual(g, x.Message) {
				bad("message", g, x.Message)
			}
		}
	}
	for _, q := range m.draining {
		dying, err := machine.ReadDying(q.number, 0, DyingSet{}, 1<<20, 1<<30)
		if _, known := machine.QueueByNumber(q.number); known || err != nil || len(dying) != len(q.dying) {
			bad("dying messages of a deleted queue", fmt.Sprint(known, len(dying), err), len(q.dying))
		}
	}
	bindings := 0
	for _, v := range m.vhosts {
		if i, ok := machine.Vhost(v.name); !ok || i.Number != v.number {
			bad("vhost", i, v)
		}
		var exchanges []string
		for _, e := range machine.Exchanges(v.number) {
			exchanges = append(exchanges, fmt.Sprint(e.Number, e.Name, e.Type, e.Durable, e.AutoDelete, e.Internal, e.Duplicates, e.Policy, e.OperatorPolicy))
		}
		var want []string
		for _, e := range m.exchanges {
			if e.vhost == v {
				want = append(want, fmt.Sprint(e.number, e.name, e.kind, e.durable, e.autoDelete, e.internal, e.window.refused+e.cache.refused, e.policy, e.operator))
			}
		}
		slices.Sort(exchanges)
		slices.Sort(want)
		if !slices.Equal(exchanges, want) {
			bad("exchanges", exchanges, want)
		}
		bindings += len(machine.Bindings(v.number))
	}
	for _, b := range m.bindings {
		id := bindingKey{source: b.source.number, key: b.key, arguments: string(b.arguments)}
		if b.queue != nil {
			id.destination = b.queue.number
		} else {
			id.destination = b.exchange.number
		}
		if stateOf(machine).vhosts[b.source.vhost.number].bindings[id] == nil {
			bad("binding", nil, b)
		}
	}
	waiting, waitingBytes := m.checkDelayed(t, machine)
	totals := Totals{Vhosts: len(m.vhosts), Exchanges: len(m.exchanges), Queues: len(m.queues), Bindings: len(m.bindings), Producers: len(m.producers),
		Messages: messages, MessageBytes: size, Published: m.counters.published, Routed: m.counters.routed, Duplicates: m.counters.duplicates,
		Acknowledged: m.counters.acknowledged, Rejected: m.counters.rejected, Returned: m.counters.returned,
		Expired: m.counters.expired, DeadLettered: m.counters.deadLettered, DeadUnrouted: m.counters.deadUnrouted, OverDeliveryLimit: m.counters.overDeliveryLimit, Discarded: m.counters.discarded,
		Moved: m.counters.moved, Deduplicated: m.counters.deduplicated, Waiting: waiting, WaitingBytes: waitingBytes, Delayed: m.counters.delayed, Released: m.counters.released,
		ReleasedUnrouted: m.counters.releasedUnrouted, DelayedDiscarded: m.counters.delayedDiscarded,
		DroppedMaxLength: m.counters.droppedMaxLength, RefusedMaxLength: m.counters.refusedMaxLength, RefusedMaxBytes: m.counters.refusedMaxBytes}
	totals.Remembered, totals.UploadBytes = stateOf(machine).dedup.Values(), stateOf(machine).uploads.Bytes() // checkDerived verifies these
	if machine.Totals().replicated() != totals || bindings != totals.Bindings {
		bad("totals", machine.Totals(), totals)
	}
	if stateOf(machine).uploads.Len() != len(m.uploads) {
		bad("uploads", stateOf(machine).uploads.Len(), len(m.uploads))
	}
}

// checkConservation checks that the counters account for every message. An enqueued message is
// either still in its queue or counted under exactly one reason for leaving. A message due for
// dead-lettering is still waiting, was dead-lettered, or was unroutable.
func checkConservation(t *rapid.T, s *state) {
	n := &s.counters
	var live, dying uint64
	for _, q := range s.queues {
		if q.isDelayQueue() {
			continue
		}
		live, dying = live+q.messages.Len(), dying+q.messages.DyingLen()
		checkLimits(t, q)
	}
	for _, q := range s.dying {
		if q.draining {
			dying += q.messages.DyingLen()
		}
	}
	if left := n.acknowledged + n.rejected + n.expired + n.overDeliveryLimit + n.discarded + n.moved + n.droppedMaxLength; n.routed != live+left {
		t.Fatalf("%d messages were enqueued, but %d are live and %d left: %+v", n.routed, live, left, *n)
	}
	if n.died != dying+n.deadLettered+n.deadUnrouted {
		t.Fatalf("%d messages died and %d are dying, which does not match the counters %+v", n.died, dying, *n)
	}
	if n.delayed != s.delayedMessages+n.released+n.delayedDiscarded {
		t.Fatalf("%d messages were delayed and %d are waiting, which does not match the counters %+v", n.delayed, s.delayedMessages, *n)
	}
}

// checkDerived recomputes the derived fields of a state and compares them with the stored values.
func checkDerived(t *rapid.T, s *state) {
	for _, queues := range s.drop.owned {
		if len(queues) == 0 {
			t.Fatal("an empty session was not removed")
		}
	}
	must(t, s.tables.verify())
	checkRules(t, s)
	var all []uint64
	for e := s.byNumber.Front(); e != nil; e = e.Next() {
		all = append(all, e.Value.(*queue).number)
	}
	known := maps.Clone(s.queues)
	maps.Copy(known, s.dying)
	maps.Copy(known, s.trashHolders)
	if !slices.Equal(all, slices.Sorted(maps.Keys(known))) {
		t.Fatalf("byNumber = %v, want all queues in order", all)
	}
}

func summary(r Result) string {
	r.Message, r.Parts, r.Longest = "", nil, Backlog{}
	return fmt.Sprintf("%+v", r)
}

func compareResults(t *rapid.T, c Command, got, want Result) {
	if summary(got) != summary(want) || (got.Code == OK) != (got.Message == "") || len(got.Parts) != len(want.Parts) {
		t.Fatalf("%T %+v:\n got %+v\nwant %+v", c, c, got, want)
	}
	for i := range got.Parts {
		part := c // the parts of a Move have no command of their own
		if transaction, ok := c.(*Transaction); ok {
			part = transaction.Operations[i]
		}
		compareResults(t, part, got.Parts[i], want.Parts[i])
	}
}

type observerFunc func(Applied)

func (f observerFunc) Applied(a Applied) bool { f(a); return true }

// TestMachineEqualsModel applies the same random history to a machine and the model, and compares
// results, contents, order and counts. A second machine is occasionally snapshotted, or restored
// from a snapshot or an export. It must have the same hash as the first machine at every index.
func TestMachineEqualsModel(t *testing.T) {
	var reached counters
	// Each round runs 100 random histories. After minRounds, rounds continue until every counter
	// has been incremented or maxRounds is reached.
	minRounds, maxRounds := scaled(2, 8), 64
	if testing.Short() {
		minRounds, maxRounds = 2, 2
	}
	missing := func() int {
		return slices.IndexFunc(reached.all(), func(n *uint64) bool { return *n == 0 })
	}
	for round := 0; round < minRounds || round < maxRounds && missing() >= 0; round++ {
		rapid.Check(t, func(t *rapid.T) { playAgainstModel(t, &reached, drawer.command) })
		advanceSeed(t)
	}
	if missing() >= 0 && !testing.Short() {
		t.Errorf("no history exercised the counters that are zero: %+v", reached)
	}
}

// advanceSeed makes the next rapid.Check of this test draw new cases; with a fixed seed, every call
// would draw the same ones. The seed is global, so the test must not be parallel.
func advanceSeed(t *testing.T) {
	option := flag.Lookup("rapid.seed").Value
	seed := option.(flag.Getter).Get().(uint64)
	if seed == 0 { // rapid picks a random seed for each call
		return
	}
	set := func(seed uint64) {
		must(t, option.Set(strconv.FormatUint(seed, 10)))
	}
	t.Cleanup(func() { set(seed) })
	set(seed + 1<<32)
}

// playAgainstModel returns a machine that has applied the history and keeps its messages in files.
// The first entry includes setup.
func playAgainstModel(t *rapid.T, reached *counters, draw func(drawer) Command, setup ...Command) *Machine {
	m := newModel()
	m.term = 1
	var observed Applied
	first := New(Options{Observer: observerFunc(func(a Applied) { observed = a })})
	mem := vfs.NewMem()
	snapshots := openSnapshots(t, mem, "/data/snapshots", 2)
	options := Options{Files: mem, Dir: "/data/messages", CollectRecords: 10, IndexMemoryMessages: drawOf(drawer{t, m}, "index", 1, 10, 1<<30),
		pageBytes: drawOf(drawer{t, m}, "page", 1, 30), BodyMemory: drawOf(drawer{t, m}, "memory", int64(1), 1000, 1<<30)}
	second, steps := New(options), stepLedger{}
	for i := range rapid.IntRange(1, 40).Draw(t, "entries") {
		d := drawer{t, m}
		stale := false
		switch rapid.IntRange(0, 9).Draw(t, "kind") {
		case 0:
			m.term++
		case 1:
			stale = true
		case 2:
			second = transferState(t, second, snapshots, mem, options, m.index)
		}
		clock := m.clock + drawOf(d, "clock", -50, 0, 10, 1000, int64(ProducerIdle))
		m.begin(clock, stale)
		var b Batch
		b.Begin(m.term-map[bool]uint64{true: 1}[stale], 7, clock, 0)
		var commands []Command
		var results []Result
		drawn := rapid.IntRange(0, 10).Draw(t, "commands")
		var topology []Command
		if i == 0 && d.bool("town") {
			topology = d.topology()
		}
		if i == 0 {
			topology = append(topology, setup...)
		}
		for n := range len(topology) + drawn {
			var c Command
			if n < len(topology) {
				c = topology[n]
			} else {
				c = draw(d)
			}
			commands = append(commands, c)
			b.Append(c)
			if stale {
				results = append(results, Result{Code: StaleTerm})
			} else {
				results = append(results, m.apply(c))
			}
		}
		m.shrinkSurpluses()
		entry := b.Finish()
		first.SetWatch(steps.watch(t, m.term))
		got, err := first.Apply(m.index, m.term, bytes.Clone(entry))
		if err != nil || len(got) != len(results) {
			t.Fatalf("%d results, %v", len(got), err)
		}
		for i := range got {
			compareResults(t, commands[i], got[i], results[i])
		}
		if !slices.Equal(slices.Sorted(slices.Values(observed.Grown)), slices.Sorted(maps.Keys(m.grown))) ||
			!slices.Equal(slices.Sorted(slices.Values(observed.Deleted)), slices.Sorted(maps.Keys(m.deleted))) {
			t.Fatalf("observer got grown %v and deleted %v, want %v and %v", observed.Grown, observed.Deleted, m.grown, m.deleted)
		}
		if observed.Access != m.access.changed {
			t.Fatalf("Applied.Access = %t, want %t", observed.Access, m.access.changed)
		}
		steps.check(t, first)
		m.checkAccess(t, first)
		m.checkSessions(t, first)
		m.checkAnnotations(t, first)
		if _, err := second.Apply(m.index, m.term, bytes.Clone(entry)); err != nil {
			t.Fatal(err)
		}
		_, h := first.Hash()
		if _, k := second.Hash(); h != k {
			t.Fatalf("after entry %d the hashes are %x and %x", m.index, h, k)
		}
		if at, ok := second.HashAt(m.index); !ok || at != h {
			t.Fatalf("HashAt(%d) = %x, %v; want the current hash", m.index, at, ok)
		}
		checkHash(t, first)
		checkHash(t, second)
		checkDerived(t, stateOf(first))
		checkConservation(t, stateOf(first))
	}
	checkDerived(t, stateOf(second))
	m.check(t, first)
	m.check(t, second)
	m.checkAccess(t, second)
	m.checkSessions(t, second)
	m.checkAnnotations(t, second)
	if a, b := stateOf(first).view().encode(), stateOf(second).view().encode(); len(m.uploads) == 0 && !bytes.Equal(a, b) {
		t.Fatalf("equal states are encoded as %x and %x", a, b)
	}
	if _, err := VerifyExport(bytes.NewReader(exportOf(t, second))); err != nil {
		t.Fatalf("a reachable state could not be restored: %v", err)
	}
	for i, n := range reached.all() {
		*n += *stateOf(first).counters.all()[i]
	}
	return second
}

// begin starts a log entry in the model. Unless the entry is from a stale term, it advances the
// clock and drops idle producers.
func (m *model) begin(clock int64, stale bool) {
	m.index++
	m.position, m.access.changed = 0, false
	m.grown, m.deleted = map[uint64]bool{}, map[uint64]bool{}
	if stale {
		return
	}
	m.clock = max(m.clock, clock)
	for id, p := range m.producers {
		if p.used <= m.clock-ProducerIdle {
			delete(m.producers, id)
		}
	}
}

// transferState randomly exports or snapshots a machine, usually restores a new machine from the
// result, and returns the machine to continue with.
func transferState(t *rapid.T, m *Machine, snapshots *snapshotstore.Store, mem vfs.FS, options Options, index uint64) *Machine {
	other := options
	other.Dir = path.Join("/data", fmt.Sprint("other", index))
	how := rapid.IntRange(0, 3).Draw(t, "travel")
	if how == 0 {
		var b bytes.Buffer
		if at, err := m.Export(&b); err != nil || at != index {
			t.Fatalf("export at %d: %v", at, err)
		}
		next := New(other)
		must(t, next.Replace(&b))
		return next
	}
	taken, err := m.FSM().Snapshot()
	must(t, err)
	sink, err := snapshots.Create(1, index, 1, raft.Configuration{}, 1, nil)
	must(t, err)
	must(t, errors.Join(taken.Persist(sink), sink.Close()))
	taken.Release()
	_, r, err := snapshots.Open(sink.ID())
	must(t, err)
	switch how {
	case 1: // another node installs the snapshot
		next := New(other)
		must(t, next.FSM().Restore(io.NopCloser(struct{ anyReader }{r})))
		_ = r.Close()
		return next
	case 2: // the node restarts from its own snapshot
		_ = m.Close()
		next := New(options)
		must(t, next.FSM().Restore(r))
		return next
	}
	_ = r.Close()
	return m
}
