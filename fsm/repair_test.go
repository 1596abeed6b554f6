package fsm

import (
	"bytes"
	"fmt"
	"path"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/fsm/store/vfs/vfstest"
)

// fiveMessages returns commands that declare a queue and publish five messages to it.
func fiveMessages() []Command {
	commands := []Command{PutQueue{Vhost: 1, Name: "q", Durable: true}}
	for i := range 5 {
		commands = append(commands, Publish{Vhost: 1, RoutingKey: "q", Properties: []byte{0, 0}, Body: fmt.Appendf(nil, "message %d", i)})
	}
	return commands
}

// saveSnapshot takes a snapshot and stores it, as Raft does.
func saveSnapshot(t fataler, m *Machine, s *snapshotstore.Store, index uint64) (id string) {
	t.Helper()
	sink, err := s.Create(1, index, 1, raft.Configuration{}, 1, nil)
	must(t, err)
	taken, err := m.takeSnapshot()
	must(t, err)
	defer taken.release()
	must(t, taken.Persist(sink))
	must(t, sink.Close())
	return sink.ID()
}

// filesUnder recursively lists the files in a directory.
func filesUnder(files vfs.FS, dir string) (all []string) {
	names, _ := files.ReadDir(dir)
	for _, name := range names {
		name = path.Join(dir, name)
		if info, err := files.Stat(name); err == nil && info.IsDir() {
			all = append(all, filesUnder(files, name)...)
		} else {
			all = append(all, name)
		}
	}
	return all
}

func checkNothingSetAside(t *testing.T, files vfs.FS, dir string) {
	t.Helper()
	for _, name := range filesUnder(files, dir) {
		if strings.Contains(name, "aside-") {
			t.Errorf("%s was set aside, want it removed", name)
		}
	}
}

// When a node that started without a snapshot takes another node's state, its old message files are
// removed.
func TestReplaceRemovesOldFiles(t *testing.T) {
	mem := vfs.NewMem()
	m, other := New(Options{Files: mem, Dir: "/data/messages"}), New(Options{})
	defer m.Close()
	snapshots := openSnapshots(t, mem, "/data/snapshots", 2)
	applyTo(t, 1, fiveMessages(), m, other)
	saveSnapshot(t, m, snapshots, 1)
	var b bytes.Buffer
	if _, err := other.Export(&b); err != nil {
		t.Fatal(err)
	}
	must(t, m.Replace(&b))
	checkNothingSetAside(t, mem, "/data/messages")
}

// A node installs the leader's snapshot and restarts before taking its own. Each restart copies the
// messages out of that snapshot, and must first remove the previous copy so that the disk holds at
// most two. Once the node has taken its own snapshot, restarts no longer copy.
func TestRestartRemovesFilesOfInstalledState(t *testing.T) {
	const size = 1 << 20
	disk := vfstest.NewSmall(t.TempDir(), size*5/2)
	options := Options{Files: disk, Dir: disk.Dir() + "/messages"}
	m, leader := New(options), New(Options{})
	snapshots := openSnapshots(t, disk, disk.Dir()+"/snapshots", 2)
	commands := []Command{PutQueue{Vhost: 1, Name: "q", Durable: true}}
	for range 16 {
		commands = append(commands, Publish{Vhost: 1, RoutingKey: "q", Properties: []byte{0, 0}, Body: make([]byte, size/16)})
	}
	applyTo(t, 1, commands, leader)
	sink, err := snapshots.Create(1, 1, 1, raft.Configuration{}, 1, nil)
	must(t, err)
	if _, err := leader.Export(sink); err != nil {
		t.Fatal(err)
	}
	must(t, sink.Close())
	restart := func(id string) {
		t.Helper()
		m.Close()
		m = New(options)
		_, r, err := snapshots.Open(id)
		must(t, err)
		defer r.Close()
		must(t, m.restore(r, false))
	}
	for range 3 { // the first pass installs the snapshot, and the other two are restarts
		restart(sink.ID())
		if !m.Mended() {
			t.Error("Mended = false after restoring a streamed snapshot, want true")
		}
	}
	applyTo(t, 2, []Command{PutQueue{Vhost: 1, Name: "r", Durable: true}}, m)
	saveSnapshot(t, m, snapshots, 2)
	newest, err := snapshots.List()
	must(t, err)
	restart(newest[0].ID)
	if m.Mended() {
		t.Error("Mended = true after restoring a local snapshot, want false")
	}
	m.Close()
	checkNothingSetAside(t, disk, options.Dir)
}

// corruptBody flips a bit of the given body in a machine's message files.
func corruptBody(t *testing.T, mem *vfs.Mem, dir, body string) {
	t.Helper()
	for _, name := range filesUnder(mem, dir) {
		if at := bytes.Index(readFile(mem, name), []byte(body)); at >= 0 {
			must(t, vfs.FlipBit(mem, name, 8*int64(at)))
			return
		}
	}
	t.Fatalf("no file contains %s", body)
}

// A repaired state must be snapshotted soon, because the latest snapshot is still corrupt.
func TestRepairRequestsASnapshot(t *testing.T) { belowAndAtSharedFiles(t, repairOneNode) }

func repairOneNode(t *testing.T, level uint16) {
	mem := vfs.NewMem()
	options := Options{Files: mem, Dir: "/data/messages", BodyMemory: 1}
	m, other := New(options), New(Options{})
	snapshots := openSnapshots(t, mem, "/data/snapshots", 2)
	applyTo(t, 1, append(raiseTo(level), fiveMessages()...), m, other)
	saveSnapshot(t, m, snapshots, 1)
	corruptBody(t, mem, "/data/messages", "message 2")
	q := m.QueueNumbers()[0]
	if _, _, err := m.Read(q, 1, 10, 1000, nil); err == nil {
		t.Fatal("Read of a corrupt record succeeded")
	}
	var b bytes.Buffer
	if _, err := other.Export(&b); err != nil {
		t.Fatal(err)
	}
	must(t, m.Replace(&b))
	if _, _, err := m.Read(q, 1, 10, 1000, nil); err != nil {
		t.Fatal(err)
	}
	if !m.Mended() {
		t.Error("Mended = false after a repair, want true")
	}
	m.Close()
}

// Two nodes each have a different corrupt record, so each has a good copy of the record that the
// other needs.
func TestTwoCorruptNodesRepairEachOther(t *testing.T) { belowAndAtSharedFiles(t, repairEachOther) }

func repairEachOther(t *testing.T, level uint16) {
	mem := [2]*vfs.Mem{vfs.NewMem(), vfs.NewMem()}
	var m [2]*Machine
	for i := range m {
		m[i] = New(Options{Files: mem[i], Dir: "/data/messages", BodyMemory: 1})
		defer m[i].Close()
		snapshots := openSnapshots(t, mem[i], "/data/snapshots", 2)
		applyTo(t, 1, append(raiseTo(level), fiveMessages()...), m[i])
		saveSnapshot(t, m[i], snapshots, 1)
		corruptBody(t, mem[i], "/data/messages", fmt.Sprint("message ", 1+i))
	}
	for i := range m {
		var b bytes.Buffer
		if _, err := m[1-i].Export(&b); err != nil {
			t.Fatalf("node %d: %v", 1-i, err)
		}
		if err := m[i].Replace(&b); err != nil {
			t.Fatalf("node %d: %v", i, err)
		}
	}
	for i := range m {
		if _, _, err := m[i].Read(m[i].QueueNumbers()[0], 1, 10, 1000, nil); err != nil {
			t.Errorf("node %d: %v", i, err)
		}
	}
}

// When the leader sends a corrupt record to a node that has the same message, the node uses its own
// copy. Otherwise corruption on one disk could destroy the last good copy on the others.
func TestInstallRepairsCorruptRecordFromLocalCopy(t *testing.T) {
	for name, inFiles := range map[string]bool{"in memory": false, "in a file": true} {
		t.Run(name, func(t *testing.T) {
			options := Options{Files: vfs.NewMem(), Dir: "/data/messages", BodyMemory: 1}
			leader, behind := New(Options{}), New(options)
			defer behind.Close()
			commands := []Command{PutQueue{Vhost: 1, Name: "q", Durable: true}}
			for i := range 5 {
				commands = append(commands, Publish{Vhost: 1, RoutingKey: "q", Properties: []byte{0, 0}, Body: fmt.Appendf(nil, "message %d", i)})
			}
			applyTo(t, 1, commands, leader, behind)
			if inFiles {
				s, err := behind.takeSnapshot()
				must(t, err)
				must(t, s.Persist(newTestSink(t, options.Files, "/data")))
				s.release()
			}
			applyTo(t, 2, []Command{PutQueue{Vhost: 1, Name: "r", Durable: true}}, leader)
			var stream bytes.Buffer
			if _, err := leader.Export(&stream); err != nil {
				t.Fatal(err)
			}
			good := stream.Bytes()
			record := bytes.Index(good, []byte("message 2")) + len("message 2")
			const length = 4 // leave the record's length prefix intact, or later records could not be found
			for at := record + length; at < bytes.Index(good, []byte("message 3"))+len("message 3"); at++ {
				bad := bytes.Clone(good)
				bad[at] ^= 1
				if err := behind.restore(bytes.NewReader(bad), false); err != nil {
					t.Fatalf("byte %d: %v", at-record, err)
				}
				if corrupt, missing := behind.Damaged(); len(corrupt) > 0 || missing {
					t.Fatalf("byte %d: corrupt: %v, missing: %t", at-record, corrupt, missing)
				}
				if err := sameMachines(leader, behind); err != nil {
					t.Fatalf("byte %d: %v", at-record, err)
				}
				if !behind.Mended() {
					t.Fatalf("byte %d: Mended = false, want true", at-record)
				}
			}
		})
	}
}
