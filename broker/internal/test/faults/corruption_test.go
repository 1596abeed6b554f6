package faults

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/testenv"
	"github.com/warrenmq/warren/cluster/stablestore"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/fsm/store/vfs/vfstest"
)

// Each file is corrupted at sampledOffsets offsets, or at allOffsets offsets with -all. Each run
// tries one corruption. Without -all, only one in corruptionStride corruptions is tried, and only a
// third as many if TEST_FULL is not set.
const (
	sampledOffsets   = 3
	allOffsets       = 400
	corruptionStride = 5
)

// diskImage holds the files that the scripted workload leaves on disk, and the state they
// represent.
type diskImage struct {
	mem    *vfs.Mem
	stable *stablestore.Store
	want   model
}

func (l diskImage) machine() *machine {
	m := newMachine()
	m.disk.Mem, m.stable = l.mem.Clone(), l.stable
	return m
}

// TestSingleNodeDetectsCorruption corrupts each file in the data directory of a single node. The
// node must either start with its full state, or refuse every start and report the corruption, or
// serve everything except the queue with the corrupt record.
func TestSingleNodeDetectsCorruption(t *testing.T) {
	for _, truncated := range []bool{false, true} { // whether snapshots have truncated the log
		t.Run(fmt.Sprintf("truncated log %t", truncated), func(t *testing.T) {
			var l diskImage
			synctest.Test(t, func(t *testing.T) {
				p := newRunner()
				if truncated {
					p.machine.snapshotBytes = 2 << 10
				}
				if err := p.run(false); err != nil || len(p.exits) > 0 {
					t.Fatal(err, p.exits)
				}
				l = diskImage{p.machine.disk.Mem.Clone(), p.machine.stable, p.states[len(p.states)-1]}
			})
			offsets := int64(sampledOffsets)
			if *all {
				offsets = allOffsets
			}
			corruptions, err := vfstest.Rots(l.mem, "data", offsets)
			if err != nil {
				t.Fatal(err)
			}
			if !*all {
				var selected []vfstest.Rot
				for i := range corruptions {
					if i%testenv.Scaled(3*corruptionStride, corruptionStride) == 0 {
						selected = append(selected, corruptions[i])
					}
				}
				corruptions = selected
			}
			began, counts := time.Now(), map[string]int{}
			for _, corruption := range corruptions {
				var outcome string
				var failed error
				synctest.Test(t, func(*testing.T) { outcome, failed = l.startCorrupted(corruption) })
				if failed != nil {
					t.Errorf("%v: %v", corruption, failed)
				}
				counts[fmt.Sprintf("%s %s: %s", normalizePath(corruption.File), corruption.What, outcome)]++
			}
			t.Logf("%d corruptions in %v", len(corruptions), time.Since(began).Round(time.Millisecond))
			var lines []string
			for outcome, n := range counts {
				lines = append(lines, fmt.Sprintf("%.300s (%d)", outcome, n))
			}
			slices.Sort(lines)
			t.Log(strings.Join(lines, "\n"))
		})
	}
}

// startCorrupted starts a node three times on a corrupted copy of the image and describes the
// outcome.
func (l diskImage) startCorrupted(corruption vfstest.Rot) (outcome string, err error) {
	p := &runner{machine: l.machine(), states: []model{l.want}}
	if err := corruption.Do(p.machine.disk.Mem); err != nil {
		return "", err
	}
	defer func() {
		p.machine.kill()
		p.machine.goroutines.Wait()
	}()
	for range 3 {
		u, err := p.open()
		if err != nil {
			if outcome != "" && !strings.HasPrefix(outcome, "refuses") {
				return outcome, fmt.Errorf("the node started once and then failed: %w", err)
			}
			if text := err.Error(); !strings.Contains(text, "corrupt") && !strings.Contains(text, corruption.File) {
				return "refuses", fmt.Errorf("the error does not report the corruption: %w", err)
			}
			outcome = "refuses: " + err.Error()
			continue
		}
		now, err := p.checkServed(u)
		u.close()
		if err != nil {
			return now, err
		}
		if strings.HasPrefix(outcome, "refuses") {
			return outcome, errors.New("the node refused one start and accepted a later one")
		}
		outcome = now
		if err := p.machine.shutdown(); err != nil {
			return outcome, err
		}
	}
	return outcome, nil
}

// checkServed compares the state of a node that started on a corrupted directory with the expected
// state, and describes the outcome.
func (p *runner) checkServed(u *session) (string, error) {
	got, err := readState(u.server)
	if err == nil && !got.equal(p.states[0]) {
		return "", fmt.Errorf("the state is\n  %v, want\n  %v", got, p.states[0])
	}
	if err == nil {
		return "no effect", nil
	}
	if !fsm.Unreadable(err) || u.server.Machine().Incomplete() != nil {
		return "", err
	}
	// An unreadable record affects only its own queue. The other queues are intact, and all message
	// counts are correct.
	for _, q := range u.server.Machine().Queues(1) {
		if int(q.Messages) != len(p.states[0].queues[q.Name]) {
			return "", fmt.Errorf("queue %s has %d messages, want %d", q.Name, q.Messages, len(p.states[0].queues[q.Name]))
		}
		if _, _, err := u.server.Machine().Read(q.Number, 1, 1000, 1<<30, nil); err == nil && !slices.Equal(got.queues[q.Name], p.states[0].queues[q.Name]) && got.queues[q.Name] != nil {
			return "", fmt.Errorf("queue %s has %v", q.Name, got.queues[q.Name])
		}
	}
	return fmt.Sprintf("a queue is unreadable: %v", err), nil
}
