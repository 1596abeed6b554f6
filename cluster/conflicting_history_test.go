package cluster_test

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster"
)

// putMany commits entries of about the given size, one every 100 ms.
func (s *simulation) putMany(prefix string, count, bytes int) {
	s.t.Helper()
	for i := range count {
		if err := s.put(s.leader(), fmt.Sprint(prefix, i, strings.Repeat(" ", bytes))); err != nil {
			s.t.Fatal(err)
		}
		<-time.After(100 * time.Millisecond)
	}
}

// One node is stopped, and another returns from a copy that was taken meanwhile. Neither can know that
// the copy is outdated, so they elect a leader. Only the third node has the entries in between.
func TestNodeKeepsCommittedEntriesThatTheLeaderLacks(t *testing.T) {
	for name, c := range map[string]struct {
		keepsRunning bool // the third node is only cut off
		election     bool // after the copy, so that both histories use the same term
		snapshot     bool // the third node has the entries in a snapshot
		newEntries   int  // of 4 KiB, before the third node returns
	}{
		"shorter log":                {},
		"longer log":                 {newEntries: 60},
		"running node":               {keepsRunning: true, newEntries: 1},
		"entries in a snapshot":      {snapshot: true, newEntries: 1},
		"leader sends a snapshot":    {newEntries: 600},
		"same term":                  {election: true, newEntries: 1},
		"same term and a longer log": {election: true, newEntries: 60},
		"same term and a snapshot":   {election: true, newEntries: 600},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSimulationOf(t, 3, 256<<10)
				defer s.close()
				s.putMany("early ", 5, 0)
				good, others := s.settle()
				copied, stopped := others[0], others[1]
				s.crash(stopped)
				disk, stable := copied.disk.Clone(), copied.stable.Clone()
				if c.election {
					s.crash(good)
					s.start(good)
				}
				s.putMany("confirmed ", 20, 0)
				if c.snapshot {
					if err := good.node.Snapshot(); err != nil {
						t.Fatal(err)
					}
				}
				<-time.After(11 * time.Second)
				want := good.fsm.all()
				s.net.Isolate(good.name, s.names()...)
				if !c.keepsRunning {
					s.crash(good)
				}
				s.crash(copied)
				copied.disk, copied.stable = disk, stable
				s.start(copied)
				s.start(stopped)
				<-time.After(5 * time.Second)
				s.putMany(consumed, c.newEntries, 4<<10)
				s.net.Heal()

				for range 2 { // a supervisor starts the node again
					if good.node == nil {
						s.start(good)
					}
					<-time.After(40 * time.Second)
					if !slices.ContainsFunc(s.machines, func(m *machine) bool {
						return strings.Contains(fmt.Sprint(m.node.Err()), "warren recover")
					}) {
						t.Error("no node has stopped with an error that names warren recover")
					}
					s.crash(good)
				}
				for _, m := range s.machines {
					if m.node != nil {
						s.crash(m)
					}
				}
				good.stable = good.stable.Reopen()
				survivor, err := cluster.InspectSurvivor(cluster.SurvivorConfig{DataDir: "/data", Files: good.disk,
					Stable: good.stable, CheckSnapshot: func(io.Reader) (string, error) { return "", nil }})
				if err != nil {
					t.Fatal(err)
				}
				if !survivor.RefusedLeader && !c.election { // with the same term, the node may lead instead
					t.Error("the inspection does not report the refusal")
				}
				if _, err = survivor.Recover(); err != nil {
					t.Fatal(err)
				}
				s.start(good)
				s.putMany(consumed, 1, 0)
				if got := good.fsm.all(); !slices.Equal(got, want) {
					t.Errorf("the recovered node has %d entries, want %d", len(got), len(want))
				}
			})
		})
	}
}
