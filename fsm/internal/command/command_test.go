package command

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
)

// samples returns every command at least once, with each field set in at least one sample.
func samples() []Command {
	s, runs := Session{3, 300}, []Run{{From: 1, To: 4}, {From: 7, To: 7}, {From: 70_000, To: 1 << 40}}
	boots := []MemberBoot{{"n1", [16]byte{1}}, {"n2", [16]byte{2}}}
	return []Command{
		&PutVhost{"v"}, &DeleteVhost{"v"}, &PutExchange{1, "e", "topic", true, false, true, []byte{1}},
		&DeleteExchange{1, "e", true}, &PutQueue{1, "q", true, false, true, []byte{2}, s},
		&DeleteQueue{1, "q", 9, true, runs, s}, &PutBinding{1, "e", ToExchange, "f", "k", []byte{3}, s},
		&DeleteBinding{1, "e", ToQueue, "q", "k", []byte{3}, s}, &Purge{9, runs},
		&Publish{Vhost: 1, Exchange: "e", RoutingKey: "k", Properties: []byte{0, 0}, Body: []byte("b")},
		&Publish{1, "e", "k", []byte{0, 0}, []byte{}, 5, s, []byte("p"), 1 << 33},
		&Publish{1, strings.Repeat("e", 32), strings.Repeat("k", 255), []byte{0, 0}, []byte("b"), 0, Session{}, []byte("p"), 256},
		&Settle{9, Acknowledge, runs}, &Settle{9, Return, runs}, &Settle{9, Unclaim, runs}, &Claim{9, runs, 300, 1 << 33, 70}, &Trim{9, 4096},
		&Transaction{[]Command{&Publish{Vhost: 1, Exchange: "e", Properties: []byte{0, 0}, Body: []byte("b")}, &Settle{9, Reject, runs}}},
		&ClientGone{s}, &LeaderStarted{"n1", true, boots}, &MemberBoots{boots}, &DropExclusive{7}, &DropTransient{8},
		&ConsumerPresence{9, true}, &DeleteUnused{9, 1 << 41}, &UseQueue{9},
		&Expire{9, []Run{{From: 1, To: 2}, {From: 5, To: 5}}}, &DeadLetter{9, 8, 7, Publish{Exchange: "e", RoutingKey: "k", Properties: []byte{0, 0}, Body: []byte("body")}},
		&Move{Queue: 9, Messages: []Moved{{8, 7, Publish{Exchange: "e", RoutingKey: "k", Properties: []byte{0, 0}, Body: []byte("body")}},
			{300, 0, Publish{0, "e", "k", []byte{0, 0}, []byte{}, 5, s, []byte{}, 0}}}}, &DeleteMessages{9, runs}, &Release{9, 8, Publish{Exchange: "e", RoutingKey: "k", Properties: []byte{0, 0}, Body: []byte("body")}},
		&BodyPart{s, 5, 10, 20, []byte("part")}, &DropUpload{s, 5},
		&Mark{9, 4096}, &Audit{77, 1, 1 << 63}, &FoundCluster{"id"},
		&PutPolicy{1, true, "p", "^q", "queues", -7, []byte{4}}, &DeletePolicy{1, true, "p"}, &PutLimit{1, "", "max-queues", -1},
		&RaiseFeatureLevel{1},
		&PutUser{"u", []string{"administrator", "t"}, "a", "h", true, false}, &PutUser{Name: "u", KeepPassword: true},
		&DeleteUser{"u"}, &PutPermission{1, "u", "^c", "^w", "^r"}, &DeletePermission{1, "u"},
		&PutTopicPermission{1, "u", "e", "^w", "^r"}, &DeleteTopicPermission{1, "u", "e", true},
		&AdoptDefaultUser{"u", "a", "h", "p"}, &MarkNewCluster{}, &SetDefaultLogin{"u", "a", "h", "p", "o"},
		&PutVhostSettings{1, VhostSettings{"d", []string{"a", "b"}, "quorum", true, false, true}},
		&PutParameter{1, "shovel", "p", "{}"}, &DeleteParameter{1, "shovel", "p", "{}"},
		&Enqueue{"q", []Publish{{Vhost: 1, Exchange: "e", RoutingKey: "k", Properties: []byte{0, 0}, Body: []byte("b")}}},
		&PublishEvent{"queue.created", []byte{0, 0}},
		&BeginRestore{}, &RestorePart{[]byte("part")}, &RestoreImage{[]byte("image")},
		&RestoreMessages{9, []byte("messages")}, &FinishRestore{"guest", false, false},
		&FinishRestore{"guest", true, false}, &ReleaseLinks{}, &RestoreShared{[]byte("groups")},
		&RecordClient{s, []byte("v"), []Source{{9, []byte("k"), 300, 2, true, []KeptDelivery{{1 << 33, 300}}}}, []uint64{1, 300}},
		&Settle{9, Unseen, runs},
		&Move{9, []Moved{}, true}, &BeginRestore{true}, &FinishRestore{"guest", false, true}, &RecordRecovery{"id"},
		&CreateVhost{"v", []Command{&PutLimit{Name: "max-queues", Value: 300}, &PutPermission{User: "u", Read: ".*"}}},
		&PauseQueue{9, true}, &ScaleLimits{300},
		&Previewed{Preview{{9, 300}, {10, 0}}, &Purge{9, runs}},
		&LimitDelayIDs{209_715}, &DeleteTrash{TrashEnded, []uint64{3, 300}}, &PutTrashTime{1, 3_600_000},
		&AppendToStream{3, "name", true, 8, 1, append(AppendStreamEntry(nil, 9, 1, []byte("eu")), "\x00\x00\x00\x01m"...)},
		&StoreOffset{3, "name", 1 << 63}, &DeleteStreamName{3, OffsetName, "name"}, &CountSubscription{3, true},
		&PutConsoleKey{"key"}, &LogOut{1 << 63, 300, 1 << 31, 1 << 33},
		&PutPolicies{9, []PutPolicy{{0, true, "p", "^q", "all", -1, []byte{1}}, {Name: "o", Definition: []byte{2}}}},
		&TrashMessages{9, runs}, &Settle{9, Undeliverable, runs},
		&Schedule{Queue: 9, Sequence: 3, Message: Publish{RoutingKey: "k", Properties: []byte{0, 0}, Body: []byte("b")}},
		&EnqueueScheduled{Enqueue{"q", []Publish{{Vhost: 1, RoutingKey: "k", Properties: []byte{0, 0}, Body: []byte("b")}}}, []int64{1 << 41}},
		&OpenSession{s, "n1"}, &MarkLate{"n1", true}, &LeaderResumed{"n1", boots},
		&Steps{[]Step{{s, 1 << 33, 0, 300}, {Session{2, 1}, 1, 300, 1}}}, &Steps{},
		&PutCursor{9, "c", 300, true}, &AdvanceCursor{9, "c", 10, 1 << 33}, &DeleteCursor{9, "c"},
		&Annotate{9, 300, 2, []byte("\x03x-aV")},
		&ConnectMQTT{s, 1, "c", true, 300, MQTTWill{Topic: "t", Properties: []byte{0, 0}, Body: []byte("b"), Retain: true, Delay: 5}, "u", true},
		&DisconnectMQTT{s, 300, true}, &UnsubscribeMQTT{s, "a/#"}, &DeleteMQTTSession{1, "c", true}, &DeleteRetained{1, "t", true},
		&SubscribeMQTT{s, MQTTSubscription{Filter: "a/#", QoS: 2, ID: 300, NoLocal: true}, true},
		&PublishMQTT{s, 300, true, Publish{Vhost: 1, Exchange: "e", RoutingKey: "k", Properties: []byte{0, 0}, Body: []byte("b")}},
		&AdvanceMQTT{s, []uint64{1, 300}, []uint64{1 << 33}, []uint64{2}, nil},
		&Transaction{[]Command{&AdvanceCursor{9, "c", 10, 300}}},
		&CopyToStream{Enqueue{"q", []Publish{{Vhost: 1, Exchange: "e", RoutingKey: "k", Properties: []byte{0, 0}, Body: []byte("b")}}},
			[]uint64{1 << 33}, "c", 300, nil},
		&CopyToStream{Enqueue{"q", []Publish{{Vhost: 1, Exchange: "e", RoutingKey: "k", Properties: []byte{0, 0}, Body: []byte("b")}}},
			[]uint64{1 << 33}, "c", 300, []uint64{1 << 63}},
		&DeleteCorrupt{9, runs},
		&PutShovel{1, "p", "{}", "user", "u", 2, []uint64{1, 300}},
		&PutShovelPosition{1, "p", "{}", true},
		&PutUpstream{1, "p", "{}", "user", "u", 2, []uint64{1, 300}},
		&MarkRuns{9, []Run{{From: 5, To: 300}}, []Run{{From: 1, To: 1}, {From: 3, To: 4}}}, &ClockOffset{-5, -1 << 47, 300, true},
		&Forward{Transaction{[]Command{&Publish{Vhost: 1, Exchange: "x", Properties: []byte{0, 0}, Body: []byte("b"),
			Producer: []byte("p")}}}, []uint64{2, 300}, 4},
		&PublishOrDefer{Transaction{[]Command{&Publish{Vhost: 1, Exchange: "x", Properties: []byte{0, 0}, Body: []byte("b"),
			Producer: []byte("p")}}}, 300, 1 << 26},
		&ChangeSubscriptions{s, true, 1 << 25, []MQTTFilter{{MQTTSubscription{Filter: "a/#", QoS: 2, ID: 300, NoLocal: true}, true}, {}}},
		&Once{[]byte("c"), 300, &Purge{9, runs}, 0},
		&Once{[]byte("c"), 300, &Purge{9, runs}, 7},
		&Matched{1, 1 << 60, 300, []uint64{5, 1 << 40}, &DeletePolicy{1, true, "p"}},
	}
}

func TestCommandEncodingRoundTrip(t *testing.T) {
	for _, c := range samples() {
		b := c.appendTo(nil)
		d := NewDecoder(b)
		got, err := d.Command(c.opcode())
		if err != nil || d.Len() != 0 || !reflect.DeepEqual(got, c) {
			t.Errorf("%+v decoded as %+v, error %v, %d bytes left", c, got, err, d.Len())
		}
		if Size(c) < len(b)+1 {
			t.Errorf("Size(%T) = %d, want at least %d", c, Size(c), len(b)+1)
		}
	}
}

// EncodedSize must be exact, so that entries can be allocated without spare capacity.
func TestEncodedSize(t *testing.T) {
	long := strings.Repeat("x", 300)
	for _, p := range []Publish{{}, {Vhost: 1, Exchange: "logs", RoutingKey: "a.b", Properties: []byte{0, 0}, Body: []byte("x")},
		{Vhost: 1 << 40, Exchange: long[:31], RoutingKey: long[:32], Properties: make([]byte, 200), Body: make([]byte, 70_000)},
		{Vhost: 300, Exchange: long[:255], RoutingKey: long, Upload: 7, Session: Session{Term: 1 << 20, Number: 200}, Producer: make([]byte, 256), Sequence: 1 << 33}} {
		var b Batch
		b.Begin(1, 1, 1, 0)
		before := b.Len()
		b.AppendPublish(&p)
		if got, want := p.EncodedSize(), b.Len()-before; got != want {
			t.Errorf("publish takes %d bytes, but EncodedSize = %d", want, got)
		}
	}
}

var update = flag.Bool("update", false, "rewrite the golden files")

// TestCommandsGolden pins the encoding of each command and of the entry header, because later
// releases must read existing logs.
func TestCommandsGolden(t *testing.T) {
	var b strings.Builder
	for _, c := range samples() {
		fmt.Fprintf(&b, "%d %s %x\n", c.opcode(), strings.TrimPrefix(fmt.Sprintf("%T", c), "*command."), c.appendTo(nil))
	}
	var entry Batch
	entry.Begin(5, 6, 1_700_000_000_000, 0)
	entry.Append(Mark{9, 4096})
	entry.Append(&DropUpload{Session{5, 1}, 1})
	fmt.Fprintf(&b, "entry %x\n", entry.Finish())
	const name = "testdata/commands.golden"
	if *update {
		if err := os.WriteFile(name, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	got, lines := strings.Split(b.String(), "\n"), strings.Split(string(want), "\n")
	if len(got) != len(lines) {
		t.Fatalf("got %d lines, want %d", len(got), len(lines))
	}
	for i := range got {
		if got[i] != lines[i] {
			t.Errorf("got  %s\nwant %s", got[i], lines[i])
		}
	}
}

func TestCheckRejectsUndecodableCommands(t *testing.T) {
	for _, c := range []Command{PutBinding{Kind: 7}, DeleteBinding{Kind: 2}, Settle{Kind: 9}} {
		if err := Check(c); !errors.Is(err, ErrEntry) {
			t.Errorf("Check(%+v) = %v, want ErrEntry", c, err)
		}
	}
	for _, c := range []Command{PutBinding{Kind: ToExchange, Key: "k"}, PutQueue{Name: "q"}, MemberBoots{}, Purge{Held: []Run{{From: 1, To: 2}, {From: 4, To: 4}}}} {
		if err := Check(c); err != nil {
			t.Errorf("Check(%+v) = %v, want nil", c, err)
		}
	}
}
func FuzzRuns(f *testing.F) {
	f.Add(appendRuns(nil, []Run{{From: 1, To: 4}, {From: 7, To: 7}, {From: 70_000, To: 1 << 40}}))
	f.Add(appendRuns(nil, []Run{{From: 0, To: 0}, {From: 1, To: 1<<64 - 1}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		d := NewDecoder(b)
		runs := d.runs(nil)
		if d.Failed() {
			return
		}
		if again := appendRuns(nil, runs); !bytes.Equal(again, b[:len(b)-d.Len()]) {
			t.Fatalf("%v was decoded from %x, but re-encodes as %x", runs, b, again)
		}
		var q msgstore.Queue
		for range 10 {
			q.Append(&msgstore.Content{}, 0)
		}
		if live := q.CountLive(runs); live != q.RemoveRuns(runs) || live+q.Len() != 10 {
			t.Fatalf("%v: %d live, %d left", runs, live, q.Len())
		}
	})
}
