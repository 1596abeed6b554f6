package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// trashScript writes random log entries that use the trash. It tracks the bodies in each queue and each
// entry by itself, without the machine's indexes.
type trashScript struct {
	*script
	t       *testing.T
	r       *rand.Rand
	queued  map[string][]string // by queue
	trashed map[uint64][]string // by entry
	lastID  uint64
	limited map[string]uint64 // by queue: the entry for messages over its delivery limit
}

var trashQueues = []string{"a", "b", "c", "stream"}

func newTrashScript(t *testing.T, seed uint64) *trashScript {
	s := &trashScript{script: newScript(MaxFeatureLevel(), 0), t: t, r: rand.New(rand.NewPCG(seed, 3)),
		queued: map[string][]string{}, trashed: map[uint64][]string{}, limited: map[string]uint64{}}
	for _, name := range trashQueues {
		s.declare(name)
	}
	return s
}

func (s *trashScript) declare(name string) {
	arguments := encodeTable("x-delivery-limit", int32(0))
	if name == "b" {
		arguments = encodeTable("x-delivery-limit", int32(0), "x-max-priority", int32(3), "x-message-ttl", int32(60_000))
	} else if name == "c" {
		arguments = encodeTable("x-delivery-limit", int32(0), "x-max-priority", int32(3), "x-dead-letter-exchange", "missing")
	} else if name == "stream" {
		arguments = streamNamed(name).Arguments
	}
	s.add(PutQueue{Vhost: 1, Name: name, Durable: true, Arguments: arguments},
		PutBinding{Vhost: 1, Source: "amq.fanout", Destination: name})
}

func queueNamed(m *Machine, name string) uint64 {
	v, _ := m.Vhost("/")
	return stateOf(m).vhosts[v.Number].queues[name].number
}

func keptIn(t *testing.T, m *Machine, queue string) []Kept {
	kept, _, err := m.ReadKept(queueNamed(m, queue), 1, math.MaxUint64, 1<<20, 1<<30)
	must(t, err)
	return kept
}

// publishSome publishes to a queue, or to all if name is "". Some bodies stay in the log's segments.
func (s *trashScript) publishSome(name string, count int) {
	var commands []Command
	for i := range count {
		body := fmt.Sprintf("%d.%d", len(s.entries), i)
		if s.r.IntN(40) == 0 {
			body += strings.Repeat(" ", 1<<10+s.r.IntN(3<<10))
		}
		p, to := &Publish{Vhost: 1, RoutingKey: name, Properties: []byte{0x18, 0, 2, byte(s.r.IntN(4))}, Body: []byte(body)}, []string{name}
		if name == "" {
			p.Exchange, to = "amq.fanout", trashQueues
		}
		for _, name := range to {
			s.queued[name] = append(s.queued[name], body)
		}
		commands = append(commands, p)
	}
	s.add(commands...)
}

// choose divides a queue's messages into random runs, and the rest.
func (s *trashScript) choose(name string) (runs []Run, chosen, rest []string) {
	in, period := s.r.IntN(3) == 0, []int{2, 50, 400, 1 << 20}[s.r.IntN(4)]
	for i, k := range keptIn(s.t, s.model, name) {
		if s.r.IntN(period) == 0 {
			in = !in
		}
		if !in {
			rest = append(rest, s.queued[name][i])
			continue
		}
		if len(runs) == 0 || runs[len(runs)-1].To+1 != k.Sequence {
			runs = append(runs, Run{From: k.Sequence})
		}
		runs[len(runs)-1].To, chosen = k.Sequence, append(chosen, s.queued[name][i])
	}
	return runs, chosen, rest
}

func (s *trashScript) newEntry(bodies []string) {
	if len(bodies) > 0 {
		s.lastID++
		s.trashed[s.lastID] = bodies
	}
}

// step adds a random entry, or none.
func (s *trashScript) step() {
	name, ids := trashQueues[s.r.IntN(len(trashQueues))], slices.Sorted(maps.Keys(s.trashed))
	queue := queueNamed(s.model, name)
	runs, chosen, rest := s.choose(name)
	switch op := s.r.IntN(12); {
	case op < 4:
		s.publishSome([]string{name, name, ""}[s.r.IntN(3)], 1+s.r.IntN([]int{5, 300, 700}[s.r.IntN(3)]))
	case name == "stream" && (op < 7 || op == 8): // only its deletion removes messages
	case op == 4:
		s.add(Settle{Queue: queue, Runs: runs})
		s.queued[name] = rest
	case op < 7:
		s.add(Purge{Queue: queue, Held: runs})
		s.queued[name] = chosen
		s.newEntry(rest)
	case op == 7:
		s.add(DeleteQueue{Vhost: 1, Name: name})
		s.newEntry(s.queued[name])
		delete(s.queued, name)
		delete(s.limited, name)
		s.declare(name)
	case op == 8 && len(chosen) > 0 && s.trashed[s.limited[name]] == nil: // a later message could join in any order
		s.failOrDeadLetter(name, runs)
		s.newEntry(chosen)
		s.queued[name], s.limited[name] = rest, s.lastID
	case op == 9 && len(ids) > 0:
		id := ids[s.r.IntN(len(ids))]
		s.add(DeleteTrash{Entries: []uint64{id}})
		delete(s.trashed, id)
	case len(ids) > 0:
		s.restoreSome(ids[s.r.IntN(len(ids))], name)
	}
}

// failOrDeadLetter moves messages to the trash one at a time: those of "c" as unroutable dead letters, and
// others by their delivery limit.
func (s *trashScript) failOrDeadLetter(name string, runs []Run) {
	queue := queueNamed(s.model, name)
	s.add(Settle{Queue: queue, Kind: Return, Runs: runs})
	dying, err := s.model.ReadDying(queue, 0, DyingSet{}, 1<<20, 1<<30)
	must(s.t, err)
	for step := range slices.Chunk(dying, 100) {
		var commands []Command
		for _, m := range step {
			commands = append(commands, &DeadLetter{Queue: queue, Sequence: m.Sequence, Message: carried(m)})
		}
		s.add(commands...)
	}
}

func (s *trashScript) restoreSome(id uint64, name string) {
	parts, messages := trashedMessages(s.t, s.model, id)
	n := min(len(messages[0]), 1+s.r.IntN(500))
	c := &Move{Queue: parts[0]}
	for _, k := range messages[0][:n] {
		c.Messages = append(c.Messages, Moved{Sequence: k.Sequence, To: queueNamed(s.model, name), Message: carried(k.Message)})
	}
	s.add(c)
	s.queued[name] = append(s.queued[name], s.trashed[id][:n]...)
	if s.trashed[id] = s.trashed[id][n:]; len(s.trashed[id]) == 0 {
		delete(s.trashed, id)
	}
}

// expect fails unless a machine has exactly the tracked messages.
func (s *trashScript) expect(what string, m *Machine) {
	s.t.Helper()
	same := func(kept []Kept, bodies []string) bool {
		return slices.EqualFunc(kept, bodies, func(k Kept, body string) bool { return string(k.Body) == body })
	}
	for _, name := range trashQueues {
		if kept := keptIn(s.t, m, name); !same(kept, s.queued[name]) {
			s.t.Fatalf("%s: queue %s has %d messages, want %d others", what, name, len(kept), len(s.queued[name]))
		}
	}
	for id, bodies := range s.trashed {
		if _, parts := trashedMessages(s.t, m, id); !same(slices.Concat(parts...), bodies) {
			s.t.Fatalf("%s: entry %d has %d messages, want %d others", what, id, len(slices.Concat(parts...)), len(bodies))
		}
	}
	if got := m.TrashTotals(); got.Entries != len(s.trashed) || got.StoredBytes != s.model.TrashTotals().StoredBytes {
		s.t.Fatalf("%s: the trash has %+v, want %d entries", what, got, len(s.trashed))
	}
	for e := stateOf(m).byNumber.Front(); e != nil; e = e.Next() {
		must(s.t, e.Value.(*queue).messages.VerifyMemory())
	}
	checkHash(s.t, m)
}

// snapshotDuring takes a snapshot, and calls f between its capture and its writing.
func (n *loggedNode) snapshotDuring(f func() error) error {
	index := n.index
	s, err := n.FSM().Snapshot()
	if err != nil {
		return err
	}
	defer s.Release()
	return errors.Join(f(), n.store(index, s.Persist), n.log.DeleteRange(0, index-1))
}

func TestTrashSurvivesSnapshotsCrashesAndTransfers(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s, mem := newTrashScript(t, seed), vfs.NewMem()
			open := func() *loggedNode {
				n, err := openLoggedWith(mem, []Options{{}, {BodyMemory: 1, IndexMemoryMessages: 1, pageBytes: 4 << 10}}[seed%2])
				must(t, err)
				return n
			}
			n := open()
			advance := func() error {
				for range 1 + s.r.IntN(3) {
					s.step()
				}
				n.cache = s.r.IntN(2) == 0
				return n.follow(s.entries)
			}
			for step := range 40 {
				must(t, advance())
				switch s.r.IntN(8) {
				case 0:
					mem.Crash(s.r)
					n = open()
				case 1:
					mem = vfs.NewMem()
					next := open()
					must(t, n.snapshot(), next.install(n))
					n = next
				case 2: // a repair
					must(t, n.Replace(bytes.NewReader(exportOf(t, s.model))))
				case 3:
					n.compact(t)
				case 4, 5:
					must(t, n.snapshotDuring(advance), n.checkNewest())
				}
				must(t, s.check(n.Machine))
				s.expect(fmt.Sprint("step ", step), n.Machine)
			}
			s.expect("restored backup", restoreLogged(t, backupOf(t, n.Machine)).Machine)
		})
	}
}

// A point-in-time restore replays the log on a backup, and restores the export of the result.
func TestTrashIsReplayedFromABackup(t *testing.T) {
	s := newTrashScript(t, 1)
	for len(s.trashed) < 4 {
		s.step()
	}
	replay, err := NewReplay(vfs.NewMem(), "/replay", bytes.NewReader(backupOf(t, s.model)))
	must(t, err)
	defer replay.Machine().Close()
	start := len(s.entries)
	for id := range s.trashed {
		s.restoreSome(id, "a")
	}
	for range 30 {
		s.step()
	}
	for i, entry := range s.entries[start:] {
		_, err := replay.Apply(uint64(start+i+1), 1, bytes.Clone(entry))
		must(t, err, replay.flush())
	}
	must(t, s.check(replay.Machine()))
	s.expect("restored replay", restoreLogged(t, backupOf(t, replay.Machine())).Machine)
}

// The power fails at every file system call while a node writes and compacts trashed messages.
func TestTrashSurvivesAPowerFailureAtAnyCall(t *testing.T) {
	s := newTrashScript(t, 1)
	var ends []int
	for _, round := range []func(){
		func() { s.publishSome("", 60) },
		func() {
			s.add(Purge{Queue: queueNamed(s.model, "a"), Held: []Run{{From: 1, To: 50}}}, DeleteQueue{Vhost: 1, Name: "b"})
			s.newEntry(s.queued["a"][50:])
			s.newEntry(s.queued["b"])
			s.declare("b")
			s.add(Settle{Queue: queueNamed(s.model, "a"), Runs: []Run{{From: 1, To: 50}}})
			s.queued["a"], s.queued["b"] = nil, nil
		},
		func() { s.restoreSome(2, "b") },
	} {
		round()
		ends = append(ends, len(s.entries))
	}
	run := func(fs vfs.FS) error {
		n, err := openLogged(fs)
		for i := 0; err == nil && i < len(ends); i++ {
			if err = n.follow(s.entries[:ends[i]]); err == nil {
				err = n.snapshot()
			}
		}
		return err
	}
	counted := vfs.Faulty(vfs.NewMem())
	must(t, run(counted))
	for call := 1; call <= counted.Calls(); call++ {
		mem := vfs.NewMem()
		_ = run(vfs.Faulty(mem, vfs.Rule{Nth: call, Count: -1}))
		mem.Crash(rand.New(rand.NewPCG(uint64(call), 1)))
		n := mustOpenLogged(t, mem)
		must(t, n.checkNewest(), n.follow(s.entries), n.snapshot(), s.check(n.Machine))
		s.expect(fmt.Sprint("fault at call ", call), n.Machine)
	}
}

func TestEndedEntriesFreeTheirFiles(t *testing.T) {
	s, n := newTrashScript(t, 1), mustOpenLogged(t, vfs.NewMem())
	s.publishSome("", 2000)
	s.add(Purge{Queue: queueNamed(s.model, "a")}, DeleteQueue{Vhost: 1, Name: "b"}, DeleteQueue{Vhost: 1, Name: "c"},
		DeleteQueue{Vhost: 1, Name: "stream"})
	stored := func() int64 {
		must(t, n.follow(s.entries), n.snapshot())
		n.compact(t)
		_, size := n.stored("/messages", "")
		return size
	}
	before := stored()
	s.add(DeleteTrash{Entries: []uint64{1, 2, 3, 4}})
	if after := stored(); before < 6000*10 || after > before/20 {
		t.Errorf("the files have %d bytes with the entries, and %d without", before, after)
	}
}

func TestCorruptMessageInTheTrash(t *testing.T) {
	s, n := backlogOfLevel(t, MaxFeatureLevel(), 30)
	must(t, n.snapshot())
	flipBodyBit(t, s, n, "/messages", 10)
	s.add(DeleteQueue{Vhost: 1, Name: "0"})
	must(t, n.follow(s.entries), n.VerifyMessages(t.Context(), false))
	found := n.Corruption(9).First
	if len(found) != 1 || !found[0].Queue.Trashed || found[0].Queue.Name != "0" || found[0].Sequence != 10 {
		t.Fatalf("found %+v, want message 10 in the trash", found)
	}
	backup := func() error { return n.ExportIntact(func(ExportHead) (io.Writer, error) { return io.Discard, nil }) }
	if err := backup(); !Unreadable(err) {
		t.Errorf("backup with the corrupt message: %v", err)
	}
	s.add(DeleteCorrupt{Queue: found[0].Queue.Number, Runs: []Run{{From: 10, To: 10}}})
	must(t, n.follow(s.entries), backup())
	if _, parts := trashedMessages(t, n.Machine, 1); len(parts[0]) != 29 || n.Corruption(9).Messages != 0 {
		t.Errorf("the entry has %d messages, and the node knows %+v", len(parts[0]), n.Corruption(9))
	}
}

func backlogOfLevel(t *testing.T, level uint16, messages int) (*script, *loggedNode) {
	s, n := newScript(level, 1), mustOpenLogged(t, vfs.NewMem())
	s.publish("0", slices.Repeat([]int{2 << 10}, messages)...)
	must(t, n.follow(s.entries))
	return s, n
}

func TestForgedTrashIsRefused(t *testing.T) {
	w := newTarget(t)
	q := w.queue("q")
	for range 2 {
		w.publish("q", "a", "b")
		w.do(Purge{Queue: q})
	}
	w.publish("q", "live")
	export := exportOf(t, w.Machine)
	for name, change := range map[string]func(*trashSection){
		"a message in two entries": func(i *trashSection) { i.Entries[1].Parts[0].Messages = i.Entries[0].Parts[0].Messages },
		"a missing message":        func(i *trashSection) { i.Entries[0].Parts[0].Messages[0][0] = 7 },
		"a missing queue":          func(i *trashSection) { i.Entries[0].Parts[0].Queue = 99 },
		"a missing vhost":          func(i *trashSection) { i.Entries[0].Header.Vhost = 99 },
		"a repeated ID":            func(i *trashSection) { i.Entries[1].Header.ID = 1 },
		"a future ID":              func(i *trashSection) { i.LastID = 1 },
		"a final reason":           func(i *trashSection) { i.Entries[0].Header.Reason = removal.Erased },
		"no messages":              func(i *trashSection) { i.Entries[0].Parts = nil },
	} {
		i, err := decodeImage(stateOf(w.Machine).view().encode())
		must(t, err)
		change(&i.trash)
		forged, err := forgeExport(t, export, i.encode())
		if err != nil {
			continue
		}
		target := newTarget(t)
		results := target.do(restoreCommands(t, forged)...)
		if !slices.ContainsFunc(results, func(r Result) bool { return r.Code != OK }) || len(target.Trash()) > 0 {
			t.Errorf("%s: the backup was restored", name)
		}
	}
}

func TestManyShortQueuesFitTheTrash(t *testing.T) {
	const queues, messages = 4, 50_000
	n := mustOpenLogged(t, vfs.NewMem())
	apply := func(commands ...Command) []Result {
		results := applyNextEntry(t, 1, 1, commands, n.Machine)
		n.index, _ = n.Applied()
		return results
	}
	apply(raiseTo(MaxFeatureLevel())...)
	for i := range queues {
		q := apply(PutQueue{Vhost: 1, Name: fmt.Sprint(i), Durable: true})[0].Queue
		apply(slices.Repeat([]Command{&Publish{Vhost: 1, RoutingKey: fmt.Sprint(i), Properties: []byte{0, 0}}}, messages)...)
		must(t, n.snapshot())
		apply(Purge{Queue: q})
	}
	bounds := TrashBounds{math.MaxInt64, 3 * queues * messages, math.MaxInt64}
	before := n.TrashExcess(1, bounds)
	must(t, n.snapshot())
	if after := n.TrashExcess(1, bounds); len(before)+len(after) > 0 || stateOf(n.Machine).memory.Index > bounds.Memory {
		t.Errorf("with 3 bytes a message, the excess is %v before a snapshot and %v after it, and the memory is %+v",
			before, after, stateOf(n.Machine).memory)
	}
}

// The head of a queue's index is on the heap until the first snapshot after a purge. The leader checks
// the bounds before that, and must not delete an entry that will fit.
func TestTrashMemoryIsJudgedAsAfterTheNextSnapshot(t *testing.T) {
	const messages, bound = 400_000, 2 << 20
	for name, c := range map[string]struct {
		properties []byte
		fits       bool
	}{"plain": {[]byte{0, 0}, true}, "with expiry times": {[]byte{1, 0, 7, '9', '9', '9', '9', '9', '9', '9'}, false}} {
		n := mustOpenLogged(t, vfs.NewMem())
		q := applyNextEntry(t, 1, 1, append(raiseTo(MaxFeatureLevel()), PutQueue{Vhost: 1, Name: "q", Durable: true}), n.Machine)
		apply := func(commands ...Command) {
			applyNextEntry(t, 1, 1, commands, n.Machine)
			n.index, _ = n.Applied()
		}
		for range messages / 1000 {
			apply(slices.Repeat([]Command{&Publish{Vhost: 1, RoutingKey: "q", Properties: c.properties}}, 1000)...)
		}
		must(t, n.snapshot())
		apply(Purge{Queue: q[len(q)-1].Queue})
		if excess := n.TrashExcess(1, TrashBounds{math.MaxInt64, bound, bound}); c.fits && len(excess) > 0 {
			t.Errorf("%s: before the snapshot, the excess is %v", name, excess)
		}
		must(t, n.snapshot())
		if excess := n.TrashExcess(1, TrashBounds{math.MaxInt64, bound, bound}); (len(excess) == 0) != c.fits {
			t.Errorf("%s: after the snapshot, the excess is %v", name, excess)
		}
	}
}
