package fsm

import (
	"bytes"
	"errors"
	"io"
	"reflect"
	"slices"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

func backupOf(t failer, m *Machine) []byte {
	t.Helper()
	var b bytes.Buffer
	var head ExportHead
	err := m.ExportIntact(func(h ExportHead) (io.Writer, error) {
		head = h
		return &b, nil
	})
	if err != nil || head.Bytes != uint64(b.Len()) {
		t.Fatalf("the backup has %d of %d bytes: %v", b.Len(), head.Bytes, err)
	}
	return b.Bytes()
}

// restoreLogged restores a backup into a new node, which restarts halfway and at the end.
func restoreLogged(t *testing.T, backup []byte) *loggedNode {
	s, n := newScript(MaxFeatureLevel(), 0), mustOpenLogged(t, vfs.NewMem())
	commands := restoreCommands(t, backup)
	for i, c := range commands {
		s.add(c)
		must(t, n.follow(s.entries))
		if i == len(commands)/2 || i == len(commands)-1 {
			n.compact(t)
			n = mustOpenLogged(t, n.fs)
		}
	}
	must(t, s.check(n.Machine))
	return n
}

func messagesOf(t *testing.T, m *Machine) (all []any) {
	for _, q := range sortedQueues(stateOf(m).queues) {
		list, _, err := m.Read(q.number, 1, 1<<20, 1<<30, nil)
		must(t, err)
		all = append(all, q.messages.Totals())
		for _, msg := range list {
			all = append(all, msg.Sequence, msg.ID, msg.Exchange, string(msg.Properties), string(msg.Body))
		}
	}
	return all
}

func TestBackupAndRestoreKeepBodiesShared(t *testing.T) {
	fanOut := func(s *script) int64 {
		for range 270 { // more than a chunk of the index
			s.publish("", 4<<10)
		}
		return 270 * 4 << 10
	}
	for name, c := range map[string]struct {
		level    uint16
		snapshot bool
		publish  func(*script) (bodies int64)
	}{
		"in the log":         {feature.LinkedSegments, false, fanOut},
		"in linked segments": {feature.LinkedSegments, true, fanOut},
		"in memory":          {feature.LinkedSegments - 1, false, fanOut},
		"copied per queue":   {feature.LinkedSegments - 1, true, fanOut},
		"large": {feature.LinkedSegments, true, func(s *script) int64 {
			s.publish("", 768<<10)
			s.publishLarge(1280 << 10)
			return 2 << 20
		}},
		"released from a delay": {feature.LinkedSegments, true, func(s *script) int64 {
			p := Publish{Vhost: 1, Exchange: "later", Properties: properties(encodeTable("x-delay", int32(1)), 2),
				Body: make([]byte, 32<<10)}
			s.add(PutExchange{Vhost: 1, Name: "later", Type: route.DelayedMessage, Durable: true,
				Arguments: encodeTable("x-delayed-type", route.Fanout)},
				PutBinding{Vhost: 1, Source: "later", Kind: ToExchange, Destination: "amq.fanout"}, p, p)
			s.addAt(2000, Release{Queue: stateOf(s.model).lastNumber, Sequence: 1, Message: p})
			return 64 << 10
		}},
		"partly consumed": {feature.LinkedSegments, true, func(s *script) int64 {
			s.add(PutQueue{Vhost: 1, Name: "alone", Durable: true})
			for range 30 {
				s.publish("", 0, 1<<10, 100, 20<<10)
				s.publish("3", 2<<10)
				s.publish("alone", 1<<10)
			}
			s.drain(0, 3)
			s.drain(1, 7)
			s.add(&Settle{Queue: s.queues[4], Runs: []Run{{From: 1, To: 50}}},
				&Settle{Queue: s.queues[3], Kind: Return, Runs: []Run{{From: 2, To: 9}}})
			return 30 * 24 << 10
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s, n := newScript(c.level, 5), mustOpenLogged(t, vfs.NewMem())
			bodies := c.publish(s)
			must(t, n.follow(s.entries))
			if c.snapshot {
				must(t, n.snapshot())
				n = mustOpenLogged(t, n.fs)
			}
			s.add(raiseTo(17)...)
			must(t, n.follow(s.entries))
			if !bytes.Equal(backupOf(t, n.Machine), exportOf(t, n.Machine)) {
				t.Error("a backup at level 17 has a new format")
			}
			s.add(raiseTo(MaxFeatureLevel())...)
			must(t, n.follow(s.entries))
			for range 2 { // the second backup is of a restored node
				backup := backupOf(t, n.Machine)
				x, err := OpenExport(bytes.NewReader(backup))
				must(t, err)
				expectOnce(t, "backup", int64(len(backup)), bodies)
				expectOnce(t, "space check", int64(x.FileBytes), bodies)
				n = restoreLogged(t, backup)
				n.expectOnce(t, "restored", bodies)
				if !reflect.DeepEqual(messagesOf(t, n.Machine), messagesOf(t, s.model)) {
					t.Fatal("the restored messages differ")
				}
			}
		})
	}
}

func TestMachineWithoutALogKeepsBodiesShared(t *testing.T) {
	s, n := newScript(MaxFeatureLevel(), 8), &loggedNode{fs: vfs.NewMem()}
	n.Machine = New(Options{Files: n.fs, Dir: "/messages", BodyMemory: 1})
	s.add(PutQueue{Vhost: 1, Name: "alone"})
	s.publish("alone", 10)
	s.publish("", 32<<10, 5, 32<<10)
	must(t, n.Replace(bytes.NewReader(backupOf(t, s.model))), s.check(n.Machine))
	n.expectOnce(t, "replaced", 64<<10)

	s.publish("", 64<<10)
	_, err := n.Apply(uint64(len(s.entries)), 1, s.entries[len(s.entries)-1])
	must(t, err, (&replayer{machine: n.Machine}).flush(), s.check(n.Machine))
	n.expectOnce(t, "replayed", 128<<10)
	backup, inMemory := backupOf(t, n.Machine), New(Options{})
	expectOnce(t, "backup", int64(len(backup)), 128<<10)
	must(t, inMemory.Replace(bytes.NewReader(backup)), s.check(inMemory))
}

func TestBackupRefusesCorruptSharedBody(t *testing.T) {
	s, n := backlogOf(t, vfs.NewMem(), 3, 10)
	s.add(raiseTo(MaxFeatureLevel())...)
	must(t, n.follow(s.entries), n.snapshot())
	flipBodyBit(t, s, n, "/messages", 5)
	err := n.ExportIntact(func(ExportHead) (io.Writer, error) { return io.Discard, nil })
	if found, _ := n.Damaged(); !Unreadable(err) || len(found) == 0 {
		t.Errorf("got %v and the reports %v", err, found)
	}
}

// sharingState is richState with a body that its queues and its stream share.
func sharingState(t failer) *Machine {
	m := richState(t)
	for _, r := range applyNextEntry(t, 1, 1000, []Command{PutExchange{Vhost: 1, Name: "all", Type: route.Fanout},
		streamNamed("log"), PutBinding{Vhost: 1, Source: "all", Destination: "log"},
		PutBinding{Vhost: 1, Source: "all", Destination: "retry"}, PutBinding{Vhost: 1, Source: "all", Destination: "once"},
		Publish{Vhost: 1, Exchange: "all", Properties: properties(nil, 1), Body: make([]byte, 1<<10)}}, m) {
		if r.Code != OK {
			t.Fatalf("%s", r.Message)
		}
	}
	return m
}

func TestSharedBackupDetectsEveryTruncationAndChangedByte(t *testing.T) {
	backup := backupOf(t, sharingState(t))
	for at := len(backup) - 2<<10; at < len(backup); at += scaled(3, 1) {
		changed := bytes.Clone(backup)
		changed[at] ^= 1 << (at % 8)
		for _, b := range [][]byte{changed, backup[:at]} {
			_, err := VerifyExport(bytes.NewReader(b))
			if replaced := New(Options{}).Replace(bytes.NewReader(b)); !errors.Is(err, ErrInvalidExport) || replaced == nil {
				t.Fatalf("offset %d of %d: verify: %v; replace: %v", at, len(b), err, replaced)
			}
		}
	}
}

// FuzzRestoreShared replaces the groups of a backup. Apply must accept what VerifyExport accepts, and
// any state that it builds must work.
func FuzzRestoreShared(f *testing.F) {
	backup := backupOf(f, sharingState(f))
	valid := restoreCommands(f, backup)
	at := len(valid) - 2
	groups := valid[at].(RestoreShared).Bytes
	for _, seed := range [][]byte{groups, groups[1:], groups[:40], slices.Concat(groups, groups), bytes.Repeat([]byte{0xff}, 12)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		_, err := VerifyExport(bytes.NewReader(slices.Concat(backup[:len(backup)-len(groups)], b)))
		w, commands := newTarget(t), slices.Clone(valid)
		commands[at] = RestoreShared{Bytes: b}
		if r := applyNextEntry(t, 1, 1000, commands, w.Machine)[at+1]; r.Code == OK {
			useEverything(t, w)
		} else if err == nil || bytes.Equal(b, groups) {
			t.Errorf("a valid backup is refused: %s", r.Message)
		}
	})
}
