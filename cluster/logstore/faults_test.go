package logstore

import (
	"errors"
	"fmt"

	"testing"

	"github.com/hashicorp/raft"
	"github.com/warrenmq/warren/fsm/store/vfs/vfstest"
)

// action is one step of a scripted history, with its effect on the expected entry indexes.
type action struct {
	name  string
	do    func(*Store) error
	model func(have []uint64) []uint64
}

func appendAction(lo, hi uint64, size int) action {
	return action{fmt.Sprintf("append %d-%d", lo, hi), func(s *Store) error { return s.StoreLogs(entries(lo, hi, size)) },
		func(have []uint64) []uint64 {
			for i := lo; i <= hi; i++ {
				have = append(have, i)
			}
			return have
		}}
}

func deleteAction(lo, hi uint64) action {
	return action{fmt.Sprintf("delete %d-%d", lo, hi), func(s *Store) error { return s.DeleteRange(lo, hi) },
		func(have []uint64) (left []uint64) {
			for _, i := range have {
				if i < lo || i > hi {
					left = append(left, i)
				}
			}
			return left
		}}
}

// faultScript returns a history that fills and rotates segments, updates the mark, truncates both
// ends, empties the log and resumes at another index.
func faultScript() []action {
	same := func(have []uint64) []uint64 { return have }
	mark := action{"mark", (*Store).syncMark, same}
	return []action{
		appendAction(1, 1, 50), appendAction(2, 4, 300), appendAction(5, 5, 2000), appendAction(6, 8, 900), mark, appendAction(9, 9, 3000),
		deleteAction(9, 9), appendAction(9, 12, 700), deleteAction(11, 12), appendAction(11, 11, 10), deleteAction(1, 5), mark,
		appendAction(12, 15, 1200), appendAction(16, 16, 6000), deleteAction(6, 12), appendAction(17, 17, 3000), deleteAction(13, 17),
		appendAction(30, 31, 100),
		{"reset to 40", func(s *Store) error { return s.Reset(40) }, func([]uint64) []uint64 { return nil }},
		appendAction(40, 44, 500), appendAction(45, 45, 3000), mark, appendAction(46, 46, 20),
	}
}

func faultOptions(d *vfstest.Disk) Options {
	files, _ := d.Start()
	return Options{FS: files, Dir: "data/log", SegmentSize: 4096, CacheSize: 1, MarkDelay: -1, SnapshotIndex: 39}
}

// play opens the log, runs actions[from:] and closes the log. It returns the position of the first
// action that did not complete, and the error that stopped the run.
func play(d *vfstest.Disk, actions []action, from int) (int, error) {
	s, err := Open(faultOptions(d))
	if err != nil {
		return from, err
	}
	defer s.Close()
	for ; from < len(actions); from++ {
		if err := actions[from].do(s); err != nil {
			return from, fmt.Errorf("%s: %w", actions[from].name, err)
		}
	}
	return from, s.Close()
}

func readIndexes(d *vfstest.Disk) (string, error) {
	s, err := Open(faultOptions(d))
	if err != nil {
		return "", err
	}
	defer s.Close()
	first, err := s.FirstIndex()
	if err != nil {
		return "", err
	}
	last, err := s.LastIndex()
	if err != nil {
		return "", err
	}
	var have []uint64
	for i := first; i <= last && first > 0; i++ {
		var l raft.Log
		if err := s.GetLog(i, &l); err != nil {
			return "", err
		}
		if want := entries(i, i, len(l.Data))[0]; string(l.Data) != string(want.Data) || l.Index != i || l.Term != want.Term {
			return "", fmt.Errorf("entry %d has unexpected content %+v", i, l)
		}
		have = append(have, i)
	}
	return fmt.Sprint(have), nil
}

func newDisk(t *testing.T) *vfstest.Disk {
	t.Helper()
	d := vfstest.NewDisk(nil)
	must(t, d.Mem.MkdirAll("data", 0o700))
	must(t, d.Mem.SyncDir("/"))
	return d
}

// TestEveryFileCallFailsOnce injects each kind of fault into each file system call of the history.
// After a restart, the log must reflect all completed actions, with or without the interrupted one.
// That state must survive a power loss, and the history must be able to continue.
func TestEveryFileCallFailsOnce(t *testing.T) {
	actions := faultScript()
	states := []string{"[]"} // expected entries after each number of completed actions
	var have []uint64
	for _, a := range actions {
		have = a.model(have)
		states = append(states, fmt.Sprint(have))
	}
	clean := newDisk(t)
	for from := 0; from < len(actions); {
		n, err := play(clean, actions[:min(from+8, len(actions))], from) // restart every 8 actions
		must(t, err)
		clean.Cut()
		from = n
	}
	calls := clean.Calls()
	faults, missed := vfstest.Faults(calls), 0
	for _, f := range faults {
		d := newDisk(t)
		d.EndHung = true // end the simulated process when a call hangs, as the watchdog would
		d.Pick(f.Call, f.Kind)
		if err := withOneFault(d, actions, states); err != nil {
			t.Errorf("%v: %v", f, err)
		}
		if !d.Hit() {
			missed++
		}
	}
	t.Logf("%d calls, %d faults, %d not triggered", len(calls), len(faults), missed)
	if len(calls) < 200 || missed > 0 {
		t.Errorf("got %d calls and %d faults not triggered, want at least 200 calls and every fault triggered", len(calls), missed)
	}
}

func withOneFault(d *vfstest.Disk, actions []action, states []string) error {
	for from := 0; from < len(actions); {
		n, failed := play(d, actions[:min(from+8, len(actions))], from)
		d.Kill()
		if failed == nil {
			d.Cut()
			from = n
			continue
		}
		got, err := readIndexes(d)
		if err != nil {
			return fmt.Errorf("run failed with %v; restart: %w", failed, err)
		}
		d.Cut()
		again, err := readIndexes(d)
		if err != nil {
			return fmt.Errorf("run failed with %v; restart after power loss: %w", failed, err)
		}
		if got != again {
			return fmt.Errorf("run failed with %v; log has %s after a restart but %s after a power loss", failed, got, again)
		}
		switch {
		case n < len(actions) && got == states[n+1]:
			from = n + 1
		case got == states[n]:
			from = n
		default:
			return fmt.Errorf("run failed with %v after %d actions: got %s, want %s", failed, n, got, states[n])
		}
	}
	got, err := readIndexes(d)
	if err == nil && got != states[len(actions)] {
		err = fmt.Errorf("got %s, want %s", got, states[len(actions)])
	}
	if err != nil {
		return fmt.Errorf("at the end: %w", err)
	}
	return nil
}

// TestCorruptionIsDetected corrupts each byte of each file of a closed log. Open must either
// recover all entries or return a *DamageError.
func TestCorruptionIsDetected(t *testing.T) {
	actions := faultScript()
	clean := newDisk(t)
	if _, err := play(clean, actions, 0); err != nil {
		t.Fatal(err)
	}
	clean.Cut()
	want, err := readIndexes(clean)
	must(t, err)
	clean.Cut()
	rots, err := vfstest.Rots(clean.Mem, "data", 16<<10)
	must(t, err)
	detected := 0
	for _, rot := range rots {
		d := vfstest.NewDisk(nil)
		d.Mem = clean.Mem.Clone()
		must(t, rot.Do(d.Mem))
		got, err := readIndexes(d)
		var corruption *DamageError
		switch {
		case errors.As(err, &corruption):
			detected++
		case err != nil:
			t.Errorf("%v: got %v, want a *DamageError", rot, err)
		case got != want:
			t.Errorf("%v: %s, want %s", rot, got, want)
		}
	}
	t.Logf("%d corruptions, %d detected, the rest harmless", len(rots), detected)
	if detected < len(rots)/4 {
		t.Errorf("%d corruptions, %d detected, want at least a quarter", len(rots), detected)
	}
}
