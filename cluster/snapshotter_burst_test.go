package cluster

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSnapshotWaitsForBurst(t *testing.T) {
	// Each step waits, sets the size of the state, and asks whether a snapshot is due. If one is, it
	// is taken.
	type step struct {
		after      time.Duration
		log, state uint64
		due        bool
	}
	for _, c := range []struct {
		name  string
		burst uint64
		steps []step
	}{
		{"consumers keep up", 500, []step{{0, 63, 5, false}, {0, 64, 5, true}, {0, 64, 5, true}}},
		{"bursts are disabled", 0, []step{{0, 64, 64, true}}},
		{"the burst is consumed", 500, []step{{0, 300, 300, false}, {0, 300, 100, true}}},
		{"the burst is too large", 500, []step{{0, 499, 499, false}, {0, 500, 499, true}}},
		{"a fan-out is too large", 500, []step{{0, 64, 640, true}}},
		{"the burst stays", 500, []step{{time.Hour / 2, 100, 100, false},
			{maxBurstWait - 1, 100, 100, false}, {1, 100, 100, true}}},
		{"the backlog keeps growing", 500, []step{{0, 500, 500, true}, {0, 64, 564, true}, {0, 64, 628, true}}},
		{"a burst follows a steady backlog", 500, []step{{0, 500, 500, true}, {0, 64, 500, true},
			{time.Minute, 200, 700, false}}},
		{"each burst has its own time", 500, []step{{0, 100, 100, false}, {0, 100, 0, true},
			{time.Minute, 100, 100, false}}},
		{"the snapshot age still applies", 500, []step{{time.Hour, 100, 100, true}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				report := Report{BurstBytes: c.burst}
				s := &snapshotter{maxLogBytes: 64, maxAge: time.Hour, at: time.Now(),
					report:       func() Report { return report },
					raftSnapshot: func(context.Context) error { return nil },
					newest:       func() (uint64, error) { return 1, nil }}
				for i, step := range c.steps {
					time.Sleep(step.after)
					report.Bytes = step.state
					if due := s.isDue(int64(step.log)); due != step.due {
						t.Fatalf("step %d: due is %v, want %v", i, due, step.due)
					}
					if step.due {
						must(t, s.take(t.Context()))
					}
				}
			})
		})
	}
}

// Followers that need a snapshot cannot catch up until a corrupt one is replaced.
func TestCorruptSnapshotIsReplacedDuringAnUpload(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		for i := range configs {
			configs[i].Report = func() Report { return Report{Unfinished: 128 << 20} }
		}
		leader := leaderOf(t, startThree(t, configs))
		proposeMany(t, leader, 0, 1)
		must(t, leader.Snapshot())
		store := leader.stores.RaftSnapshots()
		before, err := store.List()
		must(t, err)
		corruptSnapshots(t, leader, "layout", 1)
		if _, _, err := store.Open(before[0].ID); err == nil {
			t.Fatal("opened a corrupt snapshot")
		}
		eventually(t, "a new snapshot", func() bool {
			after, _ := store.List()
			return len(after) == len(before)
		})
	})
}
