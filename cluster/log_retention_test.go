package cluster_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// logBytes returns the size of a machine's log files.
func (m *machine) logBytes() (bytes int64) {
	names, _ := m.disk.ReadDir("/data/log")
	for _, name := range names {
		if info, err := m.disk.Stat("/data/log/" + name); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}

// The leader keeps the log after a snapshot that it sends. If that filled its disk, one follower would
// block all publishers. The snapshot itself takes space too, and is useless without that log.
func TestReturningFollowerDoesNotFillTheLeadersDisk(t *testing.T) {
	const disk, entry, perSecond, backlog = 3 << 20, 32 << 10, 20, 192
	for name, c := range map[string]struct {
		link    int64         // bytes per second
		fsync   time.Duration // of the follower's log
		stalls  bool          // the link, during the transfer
		keepsUp bool
	}{
		"low snapshot rate": {link: 100 << 20, keepsUp: true},
		"slow link":         {link: 256 << 10},
		"saturated link":    {link: entry * perSecond},
		"stalled link":      {link: 1 << 20, stalls: true},
		"slow log":          {link: 100 << 20, fsync: 400 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSimulationOf(t, 3, 256<<10)
				defer s.close()
				leader, behind := s.leader(), s.machines[0]
				if behind == leader {
					behind = s.machines[1]
				}
				cleanAt := time.Now()
				put := func(prefix string) {
					if err := s.put(leader, prefix+strings.Repeat("x", entry)); err != nil {
						t.Fatal(err)
					}
					<-time.After(time.Second / perSecond)
					free := disk - leader.logBytes()
					if free <= 0 {
						t.Fatalf("the leader's disk is full, and the follower has %d entries", len(behind.fsm.all()))
					}
					leader.diskFree.Store(uint64(free))
					if !leader.node.KeepsSnapshotWithoutLog() {
						cleanAt = time.Now()
					} else if time.Since(cleanAt) > time.Second {
						t.Fatal("the leader keeps a snapshot although the log after it is gone")
					}
				}
				s.crash(behind)
				for range backlog {
					put("")
				}
				behind.inbound.Store(c.link)
				s.start(behind)
				behind.syncDelay.Store(int64(c.fsync))
				for i := range 15 * perSecond {
					put(consumed)
					if c.stalls && i == 2*perSecond {
						behind.inbound.Store(2 << 10)
					}
				}
				behind.inbound.Store(c.link)
				caughtUp := func() bool { return behind.fsm.report().AppliedIndex+perSecond >= leader.fsm.report().AppliedIndex }
				if caughtUp() != c.keepsUp {
					t.Errorf("the follower has caught up under load: %v", caughtUp())
				}
				for end := time.Now().Add(20 * time.Minute); !caughtUp(); <-time.After(time.Second) {
					if time.Now().After(end) {
						t.Fatal("the follower does not catch up without load")
					}
				}
			})
		})
	}
}
