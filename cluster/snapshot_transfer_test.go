package cluster_test

import (
	"context"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A snapshot is sent at the configured rate, and restarts from the beginning if the connection
// breaks or the follower crashes. Meanwhile the leader keeps committing and no election starts.
func TestInterruptedSnapshotTransferRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulationOf(t, 3, 256<<10)
		defer s.close()
		leader := s.leader()
		behind := s.machines[0]
		if behind == leader {
			behind = s.machines[1]
		}
		s.crash(behind)
		puts := 0
		put := func() {
			began := time.Now()
			if err := s.put(leader, strings.Repeat("x", 128<<10)); err != nil {
				t.Fatalf("put %d: %v", puts, err)
			}
			if took := time.Since(began); took > 200*time.Millisecond {
				t.Errorf("put %d took %v", puts, took)
			}
			puts++
		}
		for cut := false; puts < 32 || !cut && puts < 64; {
			for range 8 {
				put()
			}
			if err := leader.node.Snapshot(); err != nil {
				t.Fatal(err)
			}
			names, _ := leader.disk.ReadDir("/data/log")
			cut = !slices.Contains(names, "seg-0000000000000001")
		}
		term := leader.node.Leadership().Term
		// streams counts how often each unfinished snapshot directory was seen. Only transfers are
		// seen repeatedly, because the follower's own snapshots take no virtual time.
		streams, interrupted := map[string]int{}, 0
		receiving := func() (name string, size int64) {
			names, _ := behind.disk.ReadDir("/data/snapshots")
			for _, n := range names {
				if info, err := behind.disk.Stat(path.Join("/data/snapshots", n, "stream")); err == nil && strings.HasSuffix(n, ".tmp") {
					name, size = n, info.Size()
				}
			}
			return name, size
		}
		s.start(behind)
		began := time.Now()
		for end := time.Now().Add(2 * time.Minute); len(behind.fsm.all()) < puts; {
			if time.Now().After(end) {
				t.Fatalf("after two virtual minutes: got %d entries, want %d; %d transfers", len(behind.fsm.all()), puts, len(streams))
			}
			if puts < 120 {
				put() // keep writing about 1 MiB/s during the transfer
			}
			<-time.After(100 * time.Millisecond)
			name, size := receiving()
			streams[name]++
			if size < 2<<20 {
				continue
			}
			switch interrupted {
			case 0:
				s.net.Break(leader.name, behind.name)
			case 1:
				s.crash(behind)
				s.start(behind)
			default:
				continue
			}
			interrupted++
			for wait := time.Now().Add(10 * time.Second); ; <-time.After(10 * time.Millisecond) {
				if now, _ := receiving(); now != name {
					break // the partial snapshot was removed
				}
				if time.Now().After(wait) {
					t.Fatal("the partial snapshot was not removed")
				}
			}
		}
		t.Logf("received %d KiB in %v, after two interrupted transfers", 128*puts, time.Since(began))
		if now := leader.node.Leadership(); now.Term != term || !now.Local {
			t.Errorf("unexpected election: the term changed from %d to %d", term, now.Term)
		}
		seen := 0
		for name, times := range streams {
			if name != "" && times > 5 {
				seen++
			}
		}
		if interrupted != 2 || seen != 3 {
			t.Errorf("got %d transfers with %d interrupted, want 3 with 2 interrupted", seen, interrupted)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := behind.node.Barrier(ctx); err != nil || len(behind.fsm.all()) != puts {
			t.Errorf("barrier error %v; got %d entries, want %d", err, len(behind.fsm.all()), puts)
		}
	})
}
