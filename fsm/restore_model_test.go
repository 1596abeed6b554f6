package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// failer is what *testing.T, *testing.F and *rapid.T have in common.
type failer interface {
	Helper()
	Fatalf(string, ...any)
}

func exportOf(t failer, m *Machine) []byte {
	t.Helper()
	var b bytes.Buffer
	if _, err := m.Export(&b); err != nil {
		t.Fatalf("export: %v", err)
	}
	return b.Bytes()
}

// restoreCommands returns all commands that restore an export.
func restoreCommands(t failer, export []byte) []Command {
	t.Helper()
	x, err := OpenExport(bytes.NewReader(export))
	commands := []Command{BeginRestore{}}
	for err == nil {
		var c Command
		if c, err = x.Next(); err == nil {
			commands = append(commands, c)
		}
	}
	if err != io.EOF {
		t.Fatalf("read the export: %v", err)
	}
	return append(commands, FinishRestore{})
}

// applyNextEntry applies one entry to machines that are at the same index, and fails unless they
// agree on the results and the hash.
func applyNextEntry(t failer, term uint64, clock int64, commands []Command, machines ...*Machine) (results []Result) {
	t.Helper()
	index, _ := machines[0].Applied()
	var b Batch
	b.Begin(term, 1, clock, 0)
	for _, c := range commands {
		b.Append(c)
	}
	entry := b.Finish()
	for n, m := range machines {
		got, err := m.Apply(index+1, term, bytes.Clone(entry))
		if err != nil || n > 0 && (fmt.Sprint(got) != fmt.Sprint(results) || stateOf(m).hash() != stateOf(machines[0]).hash()) {
			t.Fatalf("machine %d: results %v, want %v and the same hash; error %v", n, got, results, err)
		}
		results = got
	}
	return results
}

// describe returns the state without the numbers of objects and without what belongs to a cluster.
func describe(t failer, m *Machine) string {
	t.Helper()
	var lines []string
	add := func(values ...any) { lines = append(lines, fmt.Sprintf("%+v", values)) }
	add(m.Totals().replicated(), m.AccessDefaults(), m.FeatureLevel(), m.LimitedUsers(), accessView(m).Adoptions, m.Users())
	add(m.Permissions(), m.TopicPermissions(), m.Parameters(), m.SessionRecords())
	for _, v := range m.Vhosts() {
		add(v.Name, m.VhostLimits(v.Number), m.VhostSize(v.Number), m.VhostSettings(v.Number), m.Delayed(v.Number), m.Bindings(v.Number),
			m.Policies(v.Number, false), m.Policies(v.Number, true))
		for _, e := range m.Exchanges(v.Number) {
			e.Number = 0
			add(e)
		}
	}
	producers, vhosts := stateOf(m).producers.View().Images()
	for n, p := range producers {
		if v := stateOf(m).vhosts[vhosts[n]]; v != nil {
			add(v.name, p)
		} else {
			add(vhosts[n], p)
		}
	}
	for _, w := range stateOf(m).dedup.View().Images() {
		add(w.Duplicates, w.First, w.Values)
	}
	for e := stateOf(m).byNumber.Front(); e != nil; e = e.Next() {
		q := e.Value.(*queue)
		info, _ := m.QueueByNumber(q.number)
		info.Number = 0
		kept, _, err := m.ReadKept(q.number, 1, math.MaxUint64, 1<<20, 1<<30)
		if err != nil {
			t.Fatalf("read queue %q: %v", q.name, err)
		}
		add(q.vhost.name, q.name, info, q.rules, q.messages.Digest(0), kept)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// splitCommands moves a random prefix of some commands' bytes into a RestorePart.
func splitCommands(t *rapid.T, commands []Command) (out []Command) {
	split := func(b []byte) []byte {
		at := rapid.IntRange(0, len(b)).Draw(t, "split")
		if at > 0 {
			out = append(out, RestorePart{Bytes: b[:at]})
		}
		return b[at:]
	}
	for _, c := range commands {
		switch x := c.(type) {
		case RestoreImage:
			c = RestoreImage{Bytes: split(x.Bytes)}
		case RestoreMessages:
			c = RestoreMessages{Queue: x.Queue, Bytes: split(x.Bytes)}
		}
		out = append(out, c)
	}
	return out
}

// TestRestoreEqualsItsSource restores random states, at any feature level, after aborted attempts
// and with snapshots, restarts and installs at random points. The result must equal the source
// after an upgrade and a recovery.
func TestRestoreEqualsItsSource(t *testing.T) {
	draws := []func(drawer) Command{drawer.command, drawer.sessionCommand, drawer.pluginCommand}
	for _, draw := range draws[:scaled(2, 3)] {
		rapid.Check(t, func(t *rapid.T) { restoreRandomState(t, playAgainstModel(t, new(counters), draw)) })
	}
}

func restoreRandomState(t *rapid.T, source *Machine) {
	commands, clock := restoreCommands(t, exportOf(t, source)), source.Clock()
	mem := vfs.NewMem()
	snapshots := openSnapshots(t, mem, "/data/snapshots", 2)
	options := Options{Files: mem, Dir: "/data/messages", BodyMemory: 1, IndexMemoryMessages: 1, pageBytes: 30}
	straight, m := New(Options{}), New(options)
	apply := func(commands ...Command) {
		for _, r := range applyNextEntry(t, 1, clock, commands, straight, m) {
			if r.Code != OK {
				t.Fatalf("refused: %s", r.Message)
			}
		}
		if index, _ := m.Applied(); rapid.IntRange(0, 4).Draw(t, "transfer") == 0 {
			m = transferState(t, m, snapshots, mem, options, index)
		}
		must(t, errors.Join(m.verifyMemory(), straight.verifyMemory()))
	}
	apply(raiseTo(MaxFeatureLevel())...)
	empty := describe(t, m)
	for range rapid.IntRange(0, 2).Draw(t, "aborts") {
		parts := splitCommands(t, commands)
		for _, c := range parts[:rapid.IntRange(1, len(parts)-1).Draw(t, "abort after")] {
			apply(c)
		}
		if got := describe(t, m); got != empty {
			t.Fatalf("an unfinished restore is visible:\n%s", got)
		}
		apply(LeaderStarted{})
	}
	for _, c := range splitCommands(t, commands) {
		apply(c)
	}

	_, term := source.Applied()
	applyNextEntry(t, term+9, clock, append(raiseTo(MaxFeatureLevel()), RecordRecovery{ID: "r"}, LeaderStarted{Cold: true},
		DropExclusive{Limit: 1000}), source)
	for range 2 { // each entry evicts some expired producers and values
		applyNextEntry(t, term+9, clock, nil, source)
		apply()
	}
	if got, want := describe(t, m), describe(t, source); got != want {
		t.Fatalf("restored:\n%s\n\nsource:\n%s", got, want)
	}
	checkHash(t, m)
	checkDerived(t, stateOf(m))
	checkDerived(t, stateOf(straight))
	if _, err := VerifyExport(bytes.NewReader(exportOf(t, m))); err != nil {
		t.Fatalf("the export of a restored state: %v", err)
	}
}
