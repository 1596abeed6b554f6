package store

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"reflect"
	"testing"

	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/fsm/store/vfs/vfstest"
)

var errWrongMessage = errors.New("wrong message")

// action is one step of a scripted test: an operation on the store, and the same change to the
// model of its expected content.
type action struct {
	name  string
	do    func(b *testStore, retry bool) error // retry is true if the action already failed
	model func(content)
}

func addAction(queue uint64, size int, sequences ...uint64) action {
	return action{fmt.Sprintf("add %v to %d", sequences, queue),
		func(b *testStore, retry bool) error { return b.add(queue, size, retry, sequences...) },
		func(c content) {
			if c[queue] == nil {
				c[queue] = map[uint64]int{}
			}
			for _, s := range sequences {
				c[queue][s] = size
			}
		}}
}

func dropAction(queue uint64, sequences ...uint64) action {
	return action{fmt.Sprintf("drop %v from %d", sequences, queue),
		func(b *testStore, _ bool) error { return b.drop(queue, sequences...) },
		func(c content) {
			for _, s := range sequences {
				delete(c[queue], s)
			}
		}}
}

func compactAction(queue uint64) action {
	return action{fmt.Sprintf("compact %d", queue), func(b *testStore, _ bool) error { return b.compact(queue) }, func(content) {}}
}

// faultScript returns a history that creates, appends to and compacts files and drops messages,
// across a restart.
func faultScript() []action {
	return []action{
		addAction(1, 100, 1, 2, 3), addAction(2, 3000, 1), addAction(1, 700, 4, 5), dropAction(1, 2, 4), addAction(1, 0, 6), compactAction(1),
		// The process restarts here.
		addAction(1, 50, 7, 8), addAction(2, writeBuffer, 2), dropAction(2, 2), addAction(1, 10, 9), compactAction(1), dropAction(2, 1),
	}
}

const restartAfter = 6

// run is one execution of the scripted history on one disk.
type run struct {
	disk      *vfstest.Disk
	actions   []action
	states    []content // expected content after each number of completed actions
	next      int
	uncertain bool // the next action failed but may have been committed
	failed    []error
}

func newRun(t *testing.T) *run {
	t.Helper()
	r := &run{disk: vfstest.NewDisk(nil), actions: faultScript()}
	r.disk.EndHung = true
	if err := errors.Join(r.disk.Mem.MkdirAll("data", 0o750), r.disk.Mem.SyncDir("/")); err != nil {
		t.Fatal(err)
	}
	now := content{}
	r.states = append(r.states, now)
	for _, a := range r.actions {
		now = now.clone()
		a.model(now)
		r.states = append(r.states, now)
	}
	return r
}

// check compares the store with the model. If the last action failed, check also determines whether
// it was committed anyway.
func (r *run) check(b *testStore) error {
	got, err := b.content()
	if err != nil && !errors.Is(err, errWrongMessage) { // the injected fault hit this read
		r.failed = append(r.failed, err)
		got, err = b.content()
	}
	if err != nil {
		return err
	}
	same := func(want content) bool {
		return maps.EqualFunc(got, want, func(a, b map[uint64]int) bool { return maps.Equal(a, b) })
	}
	if r.uncertain && same(r.states[r.next+1]) {
		r.next++
	} else if !same(r.states[r.next]) {
		return fmt.Errorf("after %d actions: got %v, want %v", r.next, got, r.states[r.next])
	}
	r.uncertain = false
	return nil
}

// process runs actions in one simulated process until the next restart. It returns an error only if
// the store violated its guarantees.
func (r *run) process() error {
	files, _ := r.disk.Start()
	defer r.disk.Kill()
	b, err := openTestStore(files)
	if err != nil {
		r.failed = append(r.failed, fmt.Errorf("open: %w", err))
		return nil
	}
	defer b.close()
	if err := r.check(b); err != nil {
		return r.ignoreIfDown(err)
	}
	retry := false
	for r.next < len(r.actions) {
		err := r.actions[r.next].do(b, retry)
		if err != nil {
			r.failed = append(r.failed, fmt.Errorf("%s: %w", r.actions[r.next].name, err))
			if r.disk.Down() || retry {
				r.uncertain = true
				return nil
			}
			retry = true
			continue
		}
		retry = false
		r.next++
		if r.next%restartAfter == 0 {
			break
		}
	}
	return r.ignoreIfDown(r.check(b))
}

// ignoreIfDown returns err, unless the error was caused by the death of the simulated process.
func (r *run) ignoreIfDown(err error) error {
	if r.disk.Down() && !errors.Is(err, errWrongMessage) {
		r.failed = append(r.failed, err)
		return nil
	}
	return err
}

// play runs all scripted actions, simulating a power loss whenever a simulated process ends.
func (r *run) play() error {
	for done := false; !done; {
		done = r.next == len(r.actions)
		if err := r.process(); err != nil {
			return err
		}
		r.disk.Cut()
		if len(r.failed) > 3 {
			return fmt.Errorf("no progress: %w", errors.Join(r.failed...))
		}
	}
	return nil
}

// TestEveryFileCallFailsOnce injects each kind of fault into each file system call of the history.
// Committed messages must read back unchanged, an interrupted action must be atomic, and the
// history must be able to continue, in the same process if it survives.
func TestEveryFileCallFailsOnce(t *testing.T) {
	clean := newRun(t)
	if err := clean.play(); err != nil || len(clean.failed) > 0 {
		t.Fatal(err, clean.failed)
	}
	calls := clean.disk.Calls()
	faults, missed := vfstest.Faults(calls), 0
	for _, f := range faults {
		r := newRun(t)
		r.disk.Pick(f.Call, f.Kind)
		if err := r.play(); err != nil {
			t.Errorf("%v: %v (%v)", f, err, r.failed)
		}
		if !r.disk.Hit() {
			missed++
		}
	}
	t.Logf("%d calls, %d faults, %d not triggered", len(calls), len(faults), missed)
	if len(calls) < 200 || missed > 0 {
		t.Errorf("got %d calls and %d of %d faults not triggered, want at least 200 calls and every fault triggered", len(calls), missed, len(faults))
	}
}

// TestCorruptionIsDetected corrupts the manifest and each file that it refers to. Reads must return
// either the original data or a corruption error.
func TestCorruptionIsDetected(t *testing.T) {
	clean := newRun(t)
	clean.actions = clean.actions[:10]
	if err := clean.play(); err != nil || len(clean.failed) > 0 {
		t.Fatal(err, clean.failed)
	}
	faults, err := vfstest.Rots(clean.disk.Mem, committedDir, 2000)
	if err != nil {
		t.Fatal(err)
	}
	detected := 0
	for _, fault := range faults {
		d := vfstest.NewDisk(nil)
		d.Mem = clean.disk.Mem.Clone()
		if err := fault.Do(d.Mem); err != nil {
			t.Fatal(err)
		}
		files, _ := d.Start()
		b, err := openTestStore(files)
		var got content
		if err == nil {
			got, err = b.content()
			b.close()
		}
		var corruption *Damage
		switch {
		case errors.As(err, &corruption) || errors.Is(err, ErrManifest) || fault.What == "gone" && err != nil:
			detected++
		case err != nil:
			t.Errorf("%v: got %v, want a corruption error", fault, err)
		case fault.File == path.Join(committedDir, "manifest") && fault.What == "gone" && len(got) == 0:
			// Without a manifest, the store is empty.
		case !reflect.DeepEqual(got, clean.states[10]):
			t.Errorf("%v: %v, want %v", fault, got, clean.states[10])
		}
	}
	t.Logf("%d corruptions, %d detected, the rest harmless", len(faults), detected)
	if detected < len(faults)/2 {
		t.Errorf("%d corruptions, %d detected, want at least half", len(faults), detected)
	}
}

// TestReadErrorIsReportedAsCorruption checks that EIO becomes a *Damage. A plain error would not
// trigger a repair, so the queue would stall and snapshots would keep failing.
func TestReadErrorIsReportedAsCorruption(t *testing.T) {
	disk := vfs.Faulty(vfs.NewMem())
	b, err := openTestStore(disk)
	if err != nil {
		t.Fatal(err)
	}
	defer b.close()
	if err := b.add(1, 3*scanBuffer, false, 1); err != nil {
		t.Fatal(err)
	}
	f := b.committed[1][0].File
	disk.Add(vfs.Rule{Op: vfs.OpRead, Count: -1})
	var corruption *Damage
	if _, err := b.dir.Read(1, f.Number, f.Live[0].From, f.Live[0].To); !errors.As(err, &corruption) || corruption.Queue != 1 {
		t.Errorf("Read: got %v, want a *Damage for queue 1", err)
	}
	size := f.Live[0].From
	corruption, err = b.dir.Copy(1, f, func(b []byte) error { size += int64(len(b)); return nil })
	if err != nil || corruption == nil || size != f.Live[0].To {
		t.Errorf("Copy: reached offset %d, want %d; corruption %v, error %v", size, f.Live[0].To, corruption, err)
	}
}
