package fsm

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// newTarget returns an empty machine that can restore.
func newTarget(t *testing.T) *harness {
	w := newHarness(t)
	w.do(raiseTo(MaxFeatureLevel())...)
	return w
}

// restoreFrom restores another machine's export.
func (w *harness) restoreFrom(source *harness, finish FinishRestore) {
	w.Helper()
	commands := restoreCommands(w, exportOf(w, source.Machine))
	commands[len(commands)-1] = finish
	for _, c := range commands {
		w.is("restore", w.one(c).Message, "")
	}
}

func (w *harness) wantRefusal(r Result, text string) {
	w.Helper()
	if r.Code != PreconditionFailed || !strings.Contains(r.Message, text) {
		w.Errorf("got %d %q, want a refusal with %q", r.Code, r.Message, text)
	}
}

func TestRestoreNeedsAnEmptyStateAtItsLevel(t *testing.T) {
	old := newHarness(t)
	old.do(raiseTo(feature.Restore - 1)...)
	old.wantRefusal(old.CheckRestore(), "upgrade every node")
	old.wantRefusal(old.one(BeginRestore{}), "needs feature level 4")
	for text, c := range map[string]Command{
		"vhosts besides '/': 1": PutVhost{Name: "v"},
		"queues: 1":             PutQueue{Vhost: 1, Name: "q"},
		"exchanges: 1":          PutExchange{Vhost: 1, Name: "e", Type: route.Fanout},
		"bindings: 1":           PutBinding{Vhost: 1, Source: "amq.topic", Kind: ToExchange, Destination: "amq.direct"},
		"policies: 1":           PutPolicy{Vhost: 1, Name: "p", Pattern: ".", ApplyTo: "all", Definition: encodeTable("max-length", int32(1))},
		"parameters: 1":         PutParameter{Name: "cluster_name", Value: `"c"`},
		"in progress":           BeginRestore{},
	} {
		w := newTarget(t)
		w.is(text, w.one(c).Code, OK)
		before := stateOf(w.Machine).hash()
		w.wantRefusal(w.CheckRestore(), text)
		w.wantRefusal(w.one(BeginRestore{}), text)
		w.is("hash after the refusal", stateOf(w.Machine).hash(), before)
	}
}

func TestRestoreRefusesOtherChanges(t *testing.T) {
	w := newTarget(t)
	w.do(BeginRestore{})
	before := stateOf(w.Machine).hash()
	for _, c := range samples(t) {
		switch c.(type) {
		case *LeaderStarted, *MemberBoots, *FoundCluster, *MarkNewCluster, *ClientGone, *Audit, *RaiseFeatureLevel,
			*LeaderResumed, *OpenSession, *RecordClient, *MarkLate, *Steps, *ClockOffset,
			*RestorePart, *RestoreImage, *RestoreMessages, *RestoreShared, *FinishRestore:
		default:
			w.wantRefusal(w.one(c), "a restore is in progress")
		}
	}
	w.is("hash", stateOf(w.Machine).hash(), before)
	if _, err := VerifyExport(bytes.NewReader(exportOf(t, w.Machine))); !strings.Contains(fmt.Sprint(err), "in progress") {
		t.Errorf("verifying an export of an unfinished restore: %v", err)
	}
	if _, err := w.Draft(); err != nil {
		t.Error(err)
	}
}

// Apply must not rely on the leader's checks.
func TestFaultyRestoreCommandsAbort(t *testing.T) {
	source := newHarness(t)
	source.queue("q")
	source.publish("q", "a", "b")
	all := restoreCommands(t, exportOf(t, source.Machine))
	image, messages := all[1], all[2].(RestoreMessages)
	flipped := bytes.Clone(messages.Bytes)
	flipped[len(flipped)-1]++
	for text, commands := range map[string][]Command{
		"incomplete":    {FinishRestore{}},
		"state hash":    {image, FinishRestore{}},
		"appears twice": {image, messages, messages},
		"repeated":      {image, image},
		"unknown queue": {messages},
		"checksum":      {image, RestoreMessages{Queue: messages.Queue, Bytes: flipped}},
		"is incomplete": {image, messages, RestorePart{Bytes: []byte{1}}, FinishRestore{}},
	} {
		w := newTarget(t)
		empty := describe(t, w.Machine)
		w.do(BeginRestore{})
		w.wantRefusal(w.do(commands...)[len(commands)-1], text)
		w.wantRefusal(w.one(FinishRestore{}), "aborted")
		w.is(text, describe(t, w.Machine), empty)
		w.restoreFrom(source, FinishRestore{})
	}
}

func TestRestoreKeepsNumbersAndMessageIDsUnique(t *testing.T) {
	source := newHarness(t)
	source.index, source.now = 1000, 5000
	source.queue("q")
	source.publish("q", "old")
	for range 2 { // the second round restores a state that was itself restored
		w := newTarget(t)
		w.do(FoundCluster{ID: "target"})
		used := stateOf(w.Machine).lastNumber
		w.restoreFrom(source, FinishRestore{})
		w.reload()
		v, _ := w.Vhost("/")
		q, _ := w.Queue(v.Number, "q")
		w.is("numbers are new", v.Number > used && q.Number > used, true)
		w.is("cluster and clock", []any{w.ClusterID(), w.Clock()}, []any{"target", int64(5000)})
		w.do(Publish{Vhost: v.Number, RoutingKey: "q", Body: []byte("new")})
		list, _, _ := w.Read(q.Number, 1, 10, 1<<20, nil)
		w.is("IDs ascend", list[len(list)-2].ID[0] < list[len(list)-1].ID[0], true)
		source = w
	}
}

func TestRestoreMergesUsers(t *testing.T) {
	admin := []string{"administrator"}
	source := newTarget(t)
	source.do(AdoptDefaultUser{Name: "guest", Hash: "g"}, DeleteUser{Name: "guest"},
		PutUser{Name: "admin", Hash: "old"}, PutUser{Name: "app", Hash: "old"},
		PutPermission{Vhost: 1, User: "app", Read: "old"}, PutParameter{Name: LoadRecordParameter, Value: "1"})
	for defaultUser, adopted := range map[string]bool{"": true, "guest": false} {
		w := newTarget(t)
		w.do(MarkNewCluster{}, PutUser{Name: "admin", Hash: "new", Tags: admin}, PutUser{Name: "app", Hash: "new"},
			PutUser{Name: "own", Hash: "new"}, PutPermission{Vhost: 1, User: "app", Read: "new"},
			PutPermission{Vhost: 1, User: "admin", Read: "new"}, PutParameter{Name: LoadRecordParameter, Value: "2"})
		before, _ := w.User("admin")
		w.restoreFrom(source, FinishRestore{DefaultUser: defaultUser})
		w.reload()
		var got []string
		for _, u := range w.Users() {
			got = append(got, u.Name+":"+u.Hash)
		}
		for _, p := range w.Permissions() {
			got = append(got, p.User+" reads "+p.Read)
		}
		slices.Sort(got)
		w.is("users", got, []string{"admin reads new", "admin:new", "app reads old", "app:old", "own:new"})
		after, _ := w.User("admin")
		w.is("the target's administrator", after, before)
		_, ok := w.Adoption("guest")
		w.is("the default user stays deleted", ok, adopted)
		w.is("defaults", w.AccessDefaults(), AccessDefaults{NewCluster: true, UsersCreated: true})
		record, _ := w.Parameter(0, "", LoadRecordParameter)
		w.is("load record", record, "2")
	}
}

func TestRestoredMessagesSpillToFiles(t *testing.T) {
	source := newHarness(t)
	source.queue("q")
	large := strings.Repeat("l", 3*restorePartBytes)
	source.publish("q", large, "small", large)
	mem := vfs.NewMem()
	w := newHarness(t)
	w.Machine = New(Options{Files: mem, Dir: "/messages", BodyMemory: 1})
	w.do(raiseTo(feature.Restore)...)
	for _, c := range restoreCommands(t, exportOf(t, source.Machine)) {
		w.is("a command fits in an entry", Size(c) < MaxInlineBody, true)
		w.is("result", w.one(c).Message, "")
		s, err := w.takeSnapshot()
		must(t, err)
		w.is("persist", s.Persist(newTestSink(t, mem, "/snapshots")), nil)
		s.release()
		memory, _ := w.Bodies()
		w.is("bodies in memory", memory, uint64(0))
	}
	for n, want := range []string{large, "small", large} {
		m, _, err := w.Get(w.QueueNumbers()[0], uint64(n+1))
		w.is("the body is intact", err == nil && string(m.Body) == want, true)
	}
}

// The golden file is a snapshot stream that was taken in the middle of a restore. Later releases
// must be able to load it and to finish the restore.
func TestRestoreInProgressGolden(t *testing.T) {
	const name = "testdata/restore-in-progress.golden"
	if _, err := os.Stat(name); *update && err != nil {
		w, commands := newTarget(t), restoreCommands(t, exportOf(t, richState(t)))
		last := commands[len(commands)-2].(RestoreMessages)
		w.do(append(commands[:len(commands)-2], RestorePart{Bytes: last.Bytes})...)
		w.is("write", os.WriteFile(name, exportOf(t, w.Machine), 0o644), nil)
	}
	stream, err := os.ReadFile(name)
	w := newHarness(t)
	if err != nil || w.Replace(bytes.NewReader(stream)) != nil {
		t.Fatalf("cannot load %s: %v", name, err)
	}
	w.index, _ = w.Applied()
	queues := stateOf(w.Machine).pendingQueues()
	w.do(RestoreMessages{Queue: queues[len(queues)-1].number - stateOf(w.Machine).pending.base})
	w.is("finish", w.one(FinishRestore{}).Message, "")
	w.is("messages and delayed messages", [2]uint64{w.Totals().Messages, w.Totals().Waiting}, [2]uint64{4, 1})
}

func TestRestoreReplacesOnlyAStateWithoutMessages(t *testing.T) {
	for name, commands := range map[string][]Command{
		"queued":   {Publish{Vhost: 1, RoutingKey: "q"}},
		"delayed":  {Publish{Vhost: 1, RoutingKey: "q", Properties: properties(encodeTable("x-delay", int32(5000)), 2)}},
		"retained": append(connectMQTT(firstOwner, 1, "c"), retainMQTT(firstOwner, 1, "t", "m")),
	} {
		t.Run(name, func(t *testing.T) {
			w := newTarget(t)
			w.queue("q")
			w.wantRefusal(w.CheckRestore(), "--replace")
			w.wantRefusal(w.do(append(commands, BeginRestore{Replace: true})...)[len(commands)], "(messages: 1)")
		})
	}
}

func TestReplacedStateRemainsUntilTheRestoreFinishes(t *testing.T) {
	source, w := newTarget(t), newTarget(t)
	source.do(PutVhost{Name: "both"})
	source.queue("q")
	source.publish("q", "a")
	own := w.queue("own")
	w.do(PutUser{Name: "app"}, PutParameter{Name: "cluster_name", Value: `"c"`})
	for _, name := range []string{"own", "both"} {
		w.do(PutVhost{Name: name})
		v, _ := w.Vhost(name)
		w.do(PutPermission{Vhost: v.Number, User: "app", Read: name})
	}
	before, commands := describe(t, w.Machine), restoreCommands(t, exportOf(t, source.Machine))
	commands[0] = BeginRestore{Replace: true}
	w.do(commands[:2]...)
	w.wantRefusal(w.one(Publish{Vhost: 1, RoutingKey: "own"}), "in progress")
	w.wantRefusal(w.one(RestoreMessages{Queue: own - stateOf(w.Machine).pending.base}), "unknown queue")
	w.is("state after the failure", describe(t, w.Machine), before)

	for _, c := range commands {
		w.is("restore", w.one(c).Message, "")
		w.reload()
	}
	v, _ := source.Vhost("both")
	source.do(PutUser{Name: "app"}, PutPermission{Vhost: v.Number, User: "app", Read: "both"})
	w.is("restored state", describe(t, w.Machine), describe(t, source.Machine))
}
