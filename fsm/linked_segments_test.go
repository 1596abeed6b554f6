package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/store"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// backlogOf returns a node that has applied count messages of 4 KiB for each of its queues.
func backlogOf(t *testing.T, fs vfs.FS, queues, count int) (*script, *loggedNode) {
	s, n := newScript(feature.LinkedSegments, queues), mustOpenLogged(t, fs)
	for range count {
		s.publish("", 4<<10)
	}
	must(t, n.follow(s.entries))
	return s, n
}

func TestSharedBodyIsStoredAndCountedOnce(t *testing.T) {
	const queues, count, bodies = 20, 40, 40 * 4 << 10
	s, n := backlogOf(t, vfs.NewMem(), queues, count)
	if _, unwritten := n.Bodies(); unwritten > queues*count*200 {
		t.Errorf("%d bytes count as unwritten", unwritten)
	}
	follower, repaired, inMemory := mustOpenLogged(t, vfs.NewMem()), mustOpenLogged(t, vfs.NewMem()), New(Options{})
	must(t, s.check(n.Machine), n.snapshot(), follower.install(n))
	var export bytes.Buffer
	_, err := n.ExportToPeer(&export)
	must(t, err, repaired.Replace(bytes.NewReader(export.Bytes())), inMemory.Replace(bytes.NewReader(export.Bytes())), s.check(inMemory))
	for name, n := range map[string]*loggedNode{"leader": n, "follower": follower, "repaired": repaired} {
		must(t, s.check(n.Machine))
		if _, size := n.stored("/messages", ""); size > 2*bodies {
			t.Errorf("%s: %d bytes of bodies take %d", name, bodies, size)
		}
	}
	if _, err := VerifyExport(&export); !errors.Is(err, ErrInvalidExport) {
		t.Errorf("an export with segments as a backup: %v", err)
	}
}

func TestNoSegmentIsLinkedBelowItsLevel(t *testing.T) {
	s, n := newScript(feature.LinkedSegments-1, 1), mustOpenLogged(t, vfs.NewMem())
	s.publish("0", 20<<10, 1<<10)
	must(t, n.follow(s.entries), n.snapshot(), s.check(n.Machine))
	if linked, _ := n.stored("/", ".bodies"); len(linked) > 0 {
		t.Errorf("linked %v", linked)
	}
}

// The leader does not delay such a fan-out, so a copy for each queue could fill the disk.
func TestBodyStaysSharedIfLogIsOnAnotherFileSystem(t *testing.T) {
	fs := vfs.Faulty(vfs.NewMem(), vfs.Rule{Op: vfs.OpLink, Path: "/messages/*/*/*.bodies", Count: -1, Err: syscall.EXDEV})
	s, n := backlogOf(t, fs, 20, 40)
	must(t, n.snapshot(), s.check(n.Machine))
	if _, size := n.stored("/messages", ""); size > 2*40*4<<10 {
		t.Errorf("the messages take %d bytes", size)
	}
}

func TestDrainedSegmentsAreReleased(t *testing.T) {
	s, n := backlogOf(t, vfs.NewMem(), 2, 1000)
	s.drain(1, 2000)
	must(t, n.follow(s.entries), n.snapshot())
	s.drain(0, 10)
	must(t, n.follow(s.entries), n.snapshot())
	n = mustOpenLogged(t, n.fs)
	for i := 0; i < 3 && n.Uncollected(); i++ {
		s.add()
		must(t, n.follow(s.entries), n.snapshot(), s.check(n.Machine))
	}
	if _, size := n.stored("/snapshots", ""); n.Uncollected() || size > 100*5<<10 {
		t.Errorf("100 messages of 4 KiB take %d bytes; compaction is pending: %t", size, n.Uncollected())
	}
}

// The other queue's bodies fill most of each segment, and exceed the usual budget of compaction.
func TestPurgeFreesSpaceOnFullDisk(t *testing.T) {
	s, n := newScript(feature.LinkedSegments, 2), mustOpenLogged(t, vfs.NewMem())
	for range 8 {
		s.publish("0", 5<<10)
		s.publish("1", 10<<10)
	}
	must(t, n.follow(s.entries), n.snapshot())
	s.add(Purge{Queue: s.queues[0]})
	n.space = 16 << 10
	must(t, n.follow(s.entries), n.snapshot(), n.snapshot())
	for i := 0; i < 10 && n.Uncollected(); i++ {
		must(t, n.snapshot(), s.check(n.Machine))
	}
	if _, size := n.stored("/snapshots", ""); size > 90<<10 {
		t.Errorf("80 KiB of bodies take %d bytes", size)
	}
}

func TestReceiverVerifiesSharedBodyOnce(t *testing.T) {
	_, n := backlogOf(t, vfs.NewMem(), 20, 10)
	reads := 0
	follower := mustOpenLogged(t, vfs.Hook(vfs.NewMem(), func(op vfs.Op, name string, size int, call func(int) error) error {
		if op == vfs.OpRead && strings.HasSuffix(name, ".bodies") {
			reads++
		}
		return call(size)
	}))
	must(t, n.snapshot(), follower.install(n))
	if p := follower.Restoring(); reads != 10 || p.Bytes != p.OfBytes {
		t.Errorf("%d reads for 10 bodies; progress %+v", reads, p)
	}
}

func TestFileDeletedFromRunningNodeIsCorruption(t *testing.T) {
	for _, suffix := range []string{".bodies", ".messages"} {
		for _, snapshot := range []bool{false, true} {
			s, n := backlogOf(t, vfs.NewMem(), 1, 30)
			must(t, n.snapshot())
			names, _ := n.stored("/messages", suffix)
			must(t, n.fs.Remove(names[0]))
			use := func() error { return s.check(n.Machine) }
			if snapshot {
				use = n.snapshot
			}
			err := use()
			if found, _ := n.Damaged(); err == nil || len(found) != 1 || found[0].File != names[0] {
				t.Errorf("%s, snapshot %t: reported %v after %v", suffix, snapshot, found, err)
			}
		}
	}
}

func TestQueueThatDrainsInOrderCopiesNoBody(t *testing.T) {
	s, n := backlogOf(t, vfs.NewMem(), 1, 100)
	for upto := uint64(1); upto < 100; upto += 9 {
		s.add(&Settle{Queue: s.queues[0], Runs: []Run{{From: 1, To: upto}}})
		must(t, n.follow(s.entries), n.snapshot())
		if _, size := n.stored("/messages", ".messages"); size > 100*120 {
			t.Fatalf("after message %d, the queue's files take %d bytes", upto, size)
		}
	}
}

// A backup has whole bodies, even if the log and the links that held them are gone by its end.
func TestBackupOutlastsItsSegments(t *testing.T) {
	s, n := backlogOf(t, vfs.NewMem(), 2, 20)
	must(t, n.snapshot())
	s.publish("0", 10, 2<<10)
	must(t, n.follow(s.entries))
	var backup bytes.Buffer
	var head ExportHead
	must(t, n.ExportIntact(func(h ExportHead) (io.Writer, error) {
		for range 6 {
			s.publish("0", 30<<10)
			s.drain(0, 1000)
			s.drain(1, 1000)
			must(t, n.follow(s.entries), n.snapshot())
		}
		head = h
		return &backup, nil
	}))
	size := uint64(backup.Len())
	if summary, err := VerifyExport(&backup); err != nil || summary.Messages != 42 || head.Bytes != size {
		t.Errorf("got %d messages in %d of %d bytes: %v", summary.Messages, size, head.Bytes, err)
	}
}

// flipBodyBit flips a bit of a message's body in the files under dir.
func flipBodyBit(t *testing.T, s *script, n *loggedNode, dir string, sequence uint64) {
	msg, _, _ := s.model.Get(s.queues[0], sequence)
	names, _ := n.stored(dir, "")
	for _, name := range names {
		f, err := vfs.Open(n.fs, name)
		must(t, err)
		if b, _ := io.ReadAll(f); bytes.Contains(b, msg.Body) {
			must(t, vfs.FlipBit(n.fs, name, 8*int64(bytes.Index(b, msg.Body))))
			return
		}
	}
	t.Fatalf("no file in %s has the body", dir)
}

func TestCorruptBodyFailsOnlyItsMessage(t *testing.T) {
	for _, dir := range []string{"/log", "/messages"} {
		t.Run(dir[1:], func(t *testing.T) {
			s, n := backlogOf(t, vfs.NewMem(), 1, 30)
			if dir == "/messages" {
				must(t, n.snapshot())
			}
			flipBodyBit(t, s, n, dir, 10)
			s.drain(0, 5)
			peer := mustOpenLogged(t, vfs.NewMem())
			must(t, n.follow(s.entries), peer.follow(s.entries))
			for _, export := range []func(io.Writer) (uint64, error){n.Export, n.ExportToPeer} {
				var b bytes.Buffer
				_, err := export(&b)
				must(t, err, peer.Replace(bytes.NewReader(b.Bytes())), s.check(peer.Machine)) // it uses its own copy
				if err := New(Options{}).Replace(&b); !Unreadable(err) {
					t.Errorf("a receiver without a copy: %v", err)
				}
			}
			must(t, n.snapshot(), n.snapshot(), n.snapshot(), peer.install(n), s.check(peer.Machine))
			for sequence := uint64(5); sequence <= 30; sequence += 5 {
				if _, _, err := n.Get(s.queues[0], sequence); Unreadable(err) != (sequence == 10) {
					t.Errorf("message %d: %v", sequence, err)
				}
			}
			if found, _ := n.Damaged(); len(found) == 0 || n.Uncollected() {
				t.Errorf("reported %v; compaction is pending: %t", found, n.Uncollected())
			}
			if err := n.ExportIntact(func(ExportHead) (io.Writer, error) { return io.Discard, nil }); !Unreadable(err) {
				t.Errorf("backup: %v", err)
			}
			for _, n := range []*loggedNode{n, peer} {
				if err := n.checkNewest(); err == nil || !strings.Contains(err.Error(), "body does not match") {
					t.Errorf("check of the snapshot: %v", err)
				}
			}
		})
	}
}

func (n *loggedNode) checkNewest() error {
	return n.withNewest(func(_ *raft.SnapshotMeta, r io.ReadCloser) error {
		warning, err := CheckSnapshot(n.fs, r)
		if warning != "" {
			return errors.New(warning)
		}
		return err
	})
}

func TestCorruptReferenceIsReplacedByLocalCopy(t *testing.T) {
	s, n := backlogOf(t, vfs.NewMem(), 1, 1)
	must(t, n.snapshot())
	var b bytes.Buffer
	_, err := n.ExportToPeer(&b)
	must(t, err)
	size := int(store.FrameSize(len("amq.fanout")+3+store.ReferenceBytes, false, false))
	for at := b.Len() - size + 4; at < b.Len(); at++ { // every byte after the frame's length
		corrupt := bytes.Clone(b.Bytes())
		corrupt[at] ^= 1
		must(t, n.Replace(bytes.NewReader(corrupt)), s.check(n.Machine))
	}
}

func TestLostSegmentIsFoundAtStartup(t *testing.T) {
	for name, lose := range map[string]func(vfs.FS, string) error{
		"missing":   vfs.FS.Remove,
		"truncated": func(fs vfs.FS, name string) error { _, err := vfs.Create(fs, name); return err },
	} {
		_, n := backlogOf(t, vfs.NewMem(), 1, 30)
		must(t, n.snapshot())
		linked, _ := n.stored("/snapshots", ".bodies")
		must(t, lose(n.fs, linked[0]))
		checked := n.checkNewest()
		if _, err := openLogged(n.fs); !Unreadable(err) || !Unreadable(checked) || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: start: %v; check: %v", name, err, checked)
		}
	}
}

// TestRule16LinkedSegmentsSurviveAnyFault cuts the power at every file system call while a node links
// segments, recycles others, vacates them, compacts references and installs a snapshot. It also
// fails each call once.
func TestRule16LinkedSegmentsSurviveAnyFault(t *testing.T) {
	s, leader := newScript(feature.SharedBodies, 3), mustOpenLogged(t, vfs.NewMem())
	const installed = 4
	var ends []int // of each round, in entries
	for round := range 6 {
		for range 3 {
			s.publish(fmt.Sprint(round%2), 3<<10, 1<<10, 7<<10)
			s.publish("0", 1<<10-1, 0)
		}
		if round%3 == 0 {
			s.publish("", 2<<10)
		}
		if round == 1 || round == 2 {
			s.drain(2-round, 7)
		}
		if ends = append(ends, len(s.entries)); round <= installed {
			must(t, leader.follow(s.entries), leader.snapshot())
		}
	}
	run := func(n *loggedNode) error {
		for round, end := range ends {
			var err error
			switch {
			case n.index >= uint64(end):
			case round == installed:
				err = n.install(leader)
			default:
				if err = n.follow(s.entries[:end]); err == nil && n.snapshot() != nil {
					return n.snapshot() // a node retries, and must not build on the failure
				}
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	counted := vfs.Faulty(vfs.NewMem())
	must(t, run(mustOpenLogged(t, counted)))
	for call := 1; call <= counted.Calls(); call++ {
		for _, count := range []int{-1, 1} {
			mem := vfs.NewMem()
			faulty := vfs.Faulty(mem, vfs.Rule{Nth: call, Count: count})
			var durable uint64
			if n, err := openLogged(faulty); err == nil {
				_ = run(n)
				durable = n.index
			}
			if call%2 == 0 {
				mem.Crash(nil)
			} else {
				mem.Crash(rand.New(rand.NewPCG(uint64(call), 1)))
			}
			n, err := openLogged(mem)
			if err == nil && n.index < durable {
				err = fmt.Errorf("the node ends at entry %d, want %d", n.index, durable)
			}
			if err == nil { // from the log, because an install would hide a loss
				err = errors.Join(n.checkNewest(), n.follow(s.entries), n.snapshot(), s.check(n.Machine))
			}
			if err != nil {
				t.Fatalf("fault at call %d, count %d: %v", call, count, err)
			}
		}
	}
}

func TestLinkedSegmentsMatchTheModel(t *testing.T) {
	for seed := range uint64(12) {
		r := rand.New(rand.NewPCG(seed, 2))
		s, mem := newScript([]uint16{feature.LinkedSegments, feature.SharedBodies}[seed%2], 3), vfs.NewMem()
		n := mustOpenLogged(t, mem)
		for step := range 40 {
			for range r.IntN(30) {
				s.publish([]string{"0", "0", "0", "0", "1", ""}[r.IntN(6)], r.IntN(3<<10), 1<<r.IntN(13))
			}
			n.cache = r.IntN(2) == 0
			err := n.follow(s.entries)
			switch op := r.IntN(12); op {
			case 0, 1:
				s.drain(op, 2+r.Uint64N(3))
			case 2:
				mem.Crash(r)
				n = mustOpenLogged(t, mem)
			case 3:
				mem = vfs.NewMem()
				next := mustOpenLogged(t, mem)
				err, n = errors.Join(err, n.snapshot(), next.install(n)), next
			case 4:
				s.add(&Settle{Queue: s.queues[0], Kind: Return, Runs: []Run{{From: 1, To: 50}}})
			default:
				err = errors.Join(err, n.snapshot())
			}
			if err := errors.Join(err, n.follow(s.entries), s.check(n.Machine)); err != nil {
				t.Fatalf("seed %d, step %d: %v", seed, step, err)
			}
		}
	}
}
