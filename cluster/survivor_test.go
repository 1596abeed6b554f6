package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/stablestore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

func (m *machine) inspect(files vfs.FS) (*cluster.Survivor, error) {
	m.stable = m.stable.Reopen()
	return cluster.InspectSurvivor(cluster.SurvivorConfig{DataDir: "/data", Files: files, Stable: m.stable,
		CheckSnapshot: func(r io.Reader) (string, error) { return "", new(recordingFSM).Restore(io.NopCloser(r)) }})
}

func (s *simulation) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// recoverFrom recovers a stopped machine and returns what the inspection found.
func (s *simulation) recoverFrom(m *machine) *cluster.Survivor {
	s.t.Helper()
	found, err := m.inspect(m.disk)
	s.must(err)
	_, err = found.Recover()
	s.must(err)
	m.disk.Crash(nil)
	return found
}

func (m *machine) wipe() { m.disk, m.stable = vfs.NewMem(), stablestore.NewMem() }

// fill commits count entries and waits until all running nodes have applied them.
func (s *simulation) fill(prefix string, count int) (entries []string) {
	s.t.Helper()
	for i := range count {
		entries = append(entries, fmt.Sprint(prefix, i))
		s.must(s.put(s.leader(), entries[i]))
	}
	for _, m := range s.machines {
		if m.node != nil {
			s.must(m.node.Barrier(s.t.Context()))
		}
	}
	return entries
}

func (s *simulation) crashAll() {
	for _, m := range s.machines {
		if m.node != nil {
			s.crash(m)
		}
	}
}

// expectHealthy waits until the machines are the only members, all of them ready voters with the
// given entries.
func (s *simulation) expectHealthy(entries []string, machines ...*machine) {
	s.t.Helper()
	check := func(m *machine) error {
		ctx, cancel := context.WithTimeout(s.t.Context(), time.Second)
		defer cancel()
		if err := m.node.Ready(ctx); err != nil {
			return err
		}
		if len(m.node.Voters()) != len(machines) || len(m.node.Members()) != len(machines) ||
			m.node.ClusterID() != machines[0].node.ClusterID() || !slices.Equal(m.fsm.all(), entries) {
			return fmt.Errorf("members %v, entries %v; want %d members and %v", m.node.Members(), m.fsm.all(), len(machines), entries)
		}
		return nil
	}
	end := time.Now().Add(time.Minute)
	for _, m := range machines {
		for err := check(m); err != nil; err = check(m) {
			if time.Now().After(end) {
				s.t.Fatalf("%s: %v", m.name, err)
			}
			<-time.After(100 * time.Millisecond)
		}
	}
}

func TestRecoveredNodeAndEmptyNodesFormHealthyCluster(t *testing.T) {
	for _, c := range []struct {
		name                   string
		leader, snapshot, last bool // the survivor led, has a snapshot, is started last
	}{
		{name: "leader without a snapshot", leader: true},
		{name: "follower with a snapshot", snapshot: true},
		{name: "empty nodes start first", snapshot: true, last: true},
	} {
		inSimulation(t, c.name, func(t *testing.T, s *simulation) {
			entries := s.fill("a", 5)
			survivor := s.leader()
			if !c.leader {
				survivor = s.others(survivor)[1]
			}
			if c.snapshot {
				s.must(survivor.node.Snapshot())
			}
			entries = append(entries, s.fill("b", 5)...)
			before := survivor.node.ClusterID()
			s.crashAll()
			for _, m := range s.others(survivor) {
				m.wipe()
				if c.last {
					s.start(m)
				}
			}
			<-time.After(5 * time.Second)
			if found := s.recoverFrom(survivor); len(found.Members) != 3 || found.ClusterID != before || found.LastTime.IsZero() {
				t.Errorf("found %+v, want three members of cluster %s and a time", found, before)
			}
			s.start(survivor)
			if !c.last {
				s.expectHealthy(entries, survivor)
				for _, m := range s.others(survivor) {
					s.start(m)
				}
			}
			s.expectHealthy(entries, s.machines...)
			if !peer.Supersedes(survivor.node.ClusterID(), before) {
				t.Errorf("cluster %s does not supersede %s", survivor.node.ClusterID(), before)
			}
			s.crash(survivor)
			s.fill("c", 1) // the two new nodes are a majority
		})
	}
}

// The leader's lease outlasts its majority, so it still contacts nodes that restart empty at once.
// They then know its cluster ID, and a higher boot counter than the copy that is recovered.
func TestEmptyNodesThatMetTheOldLeaderJoinAfterRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t)
		defer s.close()
		entries := s.fill("a", 3)
		survivor := s.leader()
		disk, stable := survivor.disk.Clone(), survivor.stable.Clone()
		for range 4 { // the boot counter rises every 10 s while the log grows
			s.fill("lost", 1)
			<-time.After(11 * time.Second)
		}
		empty := s.others(survivor)
		for _, m := range empty {
			s.crash(m)
			m.wipe()
		}
		<-time.After(time.Millisecond)
		for _, m := range empty {
			s.start(m)
		}
		<-time.After(5 * time.Second)
		if got, want := empty[0].node.ClusterID(), survivor.node.ClusterID(); got != want {
			t.Fatalf("the empty node has cluster ID %q, want the leader's, %s", got, want)
		}
		s.crash(survivor)
		s.crash(empty[1])
		survivor.disk, survivor.stable = disk, stable
		term := s.recoverFrom(survivor).LastTerm
		s.start(survivor)
		s.start(empty[1])
		s.expectHealthy(entries, s.machines...)
		if survivor.node.Leadership().Term != term+1 {
			t.Error("the survivor did not keep leading")
		}
	})
}

func TestFormerMembersStopServing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t)
		defer s.close()
		entries := s.fill("a", 3)
		survivor := s.others(s.leader())[0]
		former := s.others(survivor)
		s.crash(survivor)
		s.fill("lost", 3)
		s.recoverFrom(survivor)
		s.start(survivor)
		expectIdle := func() {
			t.Helper()
			<-time.After(10 * time.Second)
			for _, m := range former {
				if err := m.node.Ready(t.Context()); err == nil || !m.node.Removed() || m.node.Leadership().Server != "" {
					t.Fatalf("%s: ready: %v, leadership %+v; want a removed node without a leader", m.name, err, m.node.Leadership())
				}
			}
		}
		expectIdle()
		s.expectHealthy(entries, survivor)

		s.crashAll() // the former members remember the recovery without the survivor
		for _, m := range former {
			s.start(m)
		}
		expectIdle()

		s.start(survivor) // recovering a former member by mistake does not stop the cluster
		s.crash(former[0])
		if found := s.recoverFrom(former[0]); found.SupersededBy != survivor.node.ClusterID() {
			t.Errorf("superseded by %q, want %s", found.SupersededBy, survivor.node.ClusterID())
		}
		s.start(former[0])
		<-time.After(10 * time.Second)
		s.expectHealthy(entries, survivor)

		for _, m := range former {
			s.crash(m)
			m.wipe()
		}
		for _, m := range former {
			s.start(m)
		}
		s.expectHealthy(entries, s.machines...)
	})
}

// A sole voter needs no other node to lead, so refusing its connections would not stop it.
func TestRecoveryFromNonVoterStopsTheSoleVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulationOf(t, 1, 0)
		defer s.close()
		entries := s.fill("a", 3)
		voter, joining := s.machines[0], &machine{name: "n2"}
		joining.wipe()
		s.machines, s.size = append(s.machines, joining), 2
		s.start(joining)
		for len(joining.node.Members()) < 2 {
			<-time.After(time.Millisecond)
		}
		s.crash(joining)
		if found := s.recoverFrom(joining); found.Members[1].Voter {
			t.Fatalf("members %+v, want n2 as a non-voter", found.Members)
		}
		s.start(joining)
		s.expectHealthy(entries, joining)
		<-time.After(5 * time.Second)
		if voter.node.Leadership().Local || !voter.node.Removed() {
			t.Error("the former voter still leads")
		}
	})
}

// corrupt flips a bit in each file that matches a pattern in dir.
func (s *simulation) corrupt(m *machine, dir, pattern string, offset int64) {
	names, err := m.disk.ReadDir(dir)
	s.must(err)
	for _, name := range names {
		if match, _ := path.Match(pattern, name); match {
			s.must(vfs.FlipBit(m.disk, path.Join(dir, name), 8*offset))
		}
	}
}

func (s *simulation) flipBitInLog(m *machine) { s.corrupt(m, "/data/log", "seg-*", 20) }

func (s *simulation) flipBitInLastWrite(m *machine) {
	const segment = "seg-0000000000000001"
	f, err := vfs.Open(m.disk, "/data/log/"+segment)
	s.must(err)
	defer f.Close()
	data, err := io.ReadAll(f)
	s.must(err)
	s.corrupt(m, "/data/log", segment, int64(len(bytes.TrimRight(data, "\x00"))-1))
}

// corruptLog flips two bits of a header, which no recovery can correct.
func (s *simulation) corruptLog(m *machine) {
	s.corrupt(m, "/data/log", "seg-*", 20)
	s.corrupt(m, "/data/log", "seg-*", 21)
}

func (s *simulation) corruptSnapshots(m *machine) {
	names, err := m.disk.ReadDir("/data/snapshots")
	s.must(err)
	for _, name := range names {
		s.corrupt(m, path.Join("/data/snapshots", name), "stream", 12)
	}
}

// survivorCases leave a stopped machine with a snapshot of 3 entries and a log of 6. kept is the
// number of entries that a recovery keeps.
var survivorCases = []struct {
	name    string
	prepare func(*simulation, *machine)
	kept    int
}{
	{"intact", func(*simulation, *machine) {}, 6},
	{"corrupt snapshot", (*simulation).corruptSnapshots, 6},
	{"flipped bit", (*simulation).flipBitInLog, 6},
	{"flipped bit in the last write", (*simulation).flipBitInLastWrite, 6},
	{"corrupt log", (*simulation).corruptLog, 3},
	{"quarantined", func(s *simulation, m *machine) {
		s.corruptLog(m)
		s.start(m)
		if !m.node.Quarantined() {
			s.t.Fatal("the node is not quarantined")
		}
		s.crash(m)
		m.stable = stablestore.NewMem() // the term is lost too
	}, 3},
}

func (s *simulation) stoppedSurvivor() (m *machine, entries []string) {
	m, entries = s.machines[0], s.fill("a", 3)
	s.must(m.node.Snapshot())
	entries = append(entries, s.fill("b", 3)...)
	s.crashAll()
	return m, entries
}

// The power fails at each file operation of a recovery. The node then is unchanged, refuses to
// start or is recovered, and another recovery always gives the same result.
func TestRecoverySurvivesCrashAtEveryFileOperation(t *testing.T) {
	for _, c := range survivorCases {
		if testing.Short() && c.name != "intact" {
			continue
		}
		inSimulation(t, c.name, func(t *testing.T, s *simulation) {
			m, entries := s.stoppedSurvivor()
			c.prepare(s, m)
			disk, stable := m.disk, m.stable
			original, err := m.inspect(disk)
			s.must(err)
			for n, finished := 1, false; !finished; n++ {
				m.disk, m.stable = disk.Clone(), stable.Clone()
				faulty := vfs.Faulty(m.disk)
				found, err := m.inspect(faulty)
				s.must(err)
				faulty.Add(vfs.Rule{Nth: n, Count: -1})
				before := faulty.Calls()
				_, _ = found.Recover()
				finished = faulty.Calls()-before < n
				m.disk.Crash(rand.New(rand.NewPCG(uint64(n), 0)))

				found, err = m.inspect(m.disk)
				s.must(err)
				switch {
				case found.Interrupted:
					_, err := cluster.Open(cluster.Config{DataDir: "/data", Files: m.disk, FSM: new(recordingFSM)})
					if err == nil || !strings.Contains(err.Error(), "run warren recover again") {
						t.Fatalf("operation %d: starting returned %v", n, err)
					}
				case found.ClusterID == original.ClusterID:
					if finished || found.LastIndex != original.LastIndex || !slices.Equal(found.Members, original.Members) {
						t.Fatalf("operation %d: the old cluster's node changed from %+v to %+v", n, original, found)
					}
				case found.NeedsRecovery():
					t.Fatalf("operation %d: an unfinished recovery is not marked: %+v", n, found)
				}
				s.recoverFrom(m)
				if again := s.recoverFrom(m); again.NeedsRecovery() || again.LastIndex != original.LastIndex+1 {
					t.Fatalf("operation %d: found %+v after the recovery, want one entry after %d", n, again, original.LastIndex)
				}
				s.start(m)
				s.expectHealthy(entries[:c.kept], m)
				s.crash(m)
			}
		})
	}
}

func TestInspectionChangesNothing(t *testing.T) {
	reads := []vfs.Op{vfs.OpOpen, vfs.OpRead, vfs.OpReadDir, vfs.OpStat, vfs.OpClose}
	for _, c := range survivorCases {
		inSimulation(t, c.name, func(t *testing.T, s *simulation) {
			m, _ := s.stoppedSurvivor()
			c.prepare(s, m)
			found, err := m.inspect(vfs.Hook(m.disk, func(op vfs.Op, name string, size int, call func(int) error) error {
				if !slices.Contains(reads, op) {
					t.Errorf("%s %s", op, name)
				}
				return call(size)
			}))
			s.must(err)
			reported := errors.Join(found.LogError, found.SnapshotError) != nil || found.Quarantined != "" || len(found.FlippedBits) > 0
			if reported == (c.name == "intact") {
				t.Errorf("found %+v", found)
			}
		})
	}
}

func TestSurvivorWithoutUsableDataIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t)
		defer s.close()
		m, _ := s.stoppedSurvivor()
		s.corruptLog(m)
		s.corruptSnapshots(m)
		if _, err := m.inspect(m.disk); err == nil || !strings.Contains(err.Error(), "no usable data: no snapshot is intact") {
			t.Errorf("a corrupt directory returned %v", err)
		}
		m.wipe()
		s.start(m)
		s.crash(m)
		if _, err := m.inspect(m.disk); err == nil || !strings.Contains(err.Error(), "never joined a cluster") {
			t.Errorf("a new node's directory returned %v", err)
		}
	})
}
