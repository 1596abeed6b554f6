package cluster_test

import (
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster"
)

// changeLog is a slog.Handler that keeps the leadership changes, as "message: reason".
type changeLog struct {
	mu    sync.Mutex
	lines []string
}

func (*changeLog) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelInfo }
func (c *changeLog) WithAttrs([]slog.Attr) slog.Handler         { return c }
func (c *changeLog) WithGroup(string) slog.Handler              { return c }

func (c *changeLog) Handle(_ context.Context, r slog.Record) error {
	if !slices.Contains([]string{"became leader", "lost leadership", "following a leader", "no leader is known"}, r.Message) {
		return nil
	}
	line := r.Message
	r.Attrs(func(a slog.Attr) bool {
		if a.Key == "reason" {
			line += ": " + a.Value.String()
		}
		return true
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lines = append(c.lines, line)
	return nil
}

// take returns the lines since the last call.
func (c *changeLog) take() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	lines := strings.Join(c.lines, "\n")
	c.lines = nil
	return lines
}

// settle waits until all nodes follow one leader, forgets the changes so far and returns the leader
// and the other running machines.
func (s *simulation) settle() (leader *machine, followers []*machine) {
	s.leader()
	<-time.After(3 * time.Second)
	leader = s.leader()
	for _, m := range s.machines {
		m.changes.take()
		if m != leader && m.node != nil {
			followers = append(followers, m)
		}
	}
	return leader, followers
}

func (s *simulation) expectNoChange() {
	s.t.Helper()
	for _, m := range s.machines {
		if lines := m.changes.take(); lines != "" {
			s.t.Errorf("%s logged a change:\n%s", m.name, lines)
		}
	}
}

func (s *simulation) expectLogged(m *machine, pattern string) {
	s.t.Helper()
	if lines := m.changes.take(); !regexp.MustCompile("(?m)^" + pattern + "$").MatchString(lines) {
		s.t.Errorf("%s logged:\n%s\nwant a line %s", m.name, lines, pattern)
	}
}

// slowLinks gives every link a latency of 100 ms ± 50 in each direction.
func (s *simulation) slowLinks(seed uint64) {
	s.net.Delay(100 * time.Millisecond)
	s.net.Jitter(50*time.Millisecond, seed)
}

// exit ends the process of a machine without a leadership transfer.
func (s *simulation) exit(m *machine) {
	m.node.Disconnect()
	s.crash(m)
}

// pause simulates stopping the given machines for d.
func (s *simulation) pause(d time.Duration, machines ...*machine) {
	var paused sync.WaitGroup
	for _, m := range machines {
		s.net.Isolate(m.name, s.names()...)
		paused.Go(func() { m.node.CountAsPaused(d) })
	}
	paused.Wait()
	s.net.Heal()
}

func inSimulation(t *testing.T, name string, test func(*testing.T, *simulation)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := newSimulation(t)
			defer s.close()
			test(t, s)
		})
	})
}

func TestSlowLinksCauseNoElection(t *testing.T) {
	for seed := range uint64(scaled(2, 4)) {
		inSimulation(t, fmt.Sprint("seed=", seed), func(t *testing.T, s *simulation) {
			s.settle()
			s.slowLinks(seed)
			// A new leader has no connections yet, and only one follower is left to answer it.
			s.exit(s.leader())
			leader := s.leader()
			term := leader.node.Leadership().Term
			for _, size := range []int{0, 256, 4 << 20, 256} {
				if size > 0 {
					leader.node.Propose(make([]byte, size), func(error) {})
				}
				<-time.After(5 * time.Second)
			}
			if l := leader.node.Leadership(); !l.Local || l.Term != term || len(leader.fsm.all()) != 3 {
				t.Errorf("the leader of term %d applied %d of 3 entries and logged:\n%s",
					term, len(leader.fsm.all()), leader.changes.take())
			}
		})
	}
}

func TestShortOutageCausesNoElection(t *testing.T) {
	inSimulation(t, "one follower left", func(_ *testing.T, s *simulation) {
		_, followers := s.settle()
		s.crash(followers[0])
		s.settle()
		s.pause(700*time.Millisecond, followers[1])
		<-time.After(3 * time.Second)
		s.expectNoChange()
	})
}

func TestPausingAllNodesCausesNoElection(t *testing.T) {
	inSimulation(t, "repeatedly", func(t *testing.T, s *simulation) {
		leader, _ := s.settle()
		for _, d := range []time.Duration{600 * time.Millisecond, 2 * time.Second, 10 * time.Second} {
			s.pause(d, s.machines...)
			if leader.node.LeaseValid() {
				t.Errorf("the delivery lease outlasted a pause of %v", d)
			}
			<-time.After(2 * time.Second)
			s.expectNoChange()
		}
		if err := s.put(leader, "a"); err != nil {
			t.Error(err)
		}
	})
}

func TestPartitionedLeaderIsReplacedAfterPause(t *testing.T) {
	inSimulation(t, "all paused", func(t *testing.T, s *simulation) {
		old, _ := s.settle()
		s.pause(2*time.Second, s.machines...)
		s.net.Isolate(old.name, s.names()...)
		<-time.After(1200 * time.Millisecond)
		if old.node.Leadership().Local || s.leader() == old {
			t.Error("the partitioned node still leads")
		}
	})
}

func TestLeadershipChangesLogTheirReason(t *testing.T) {
	// expectSuccessor checks the new leader's log, and returns the follower that remains.
	expectSuccessor := func(s *simulation, followers []*machine, reason string) *machine {
		s.t.Helper()
		<-time.After(5 * time.Second)
		i := slices.Index(followers, s.leader())
		s.expectLogged(followers[i], "became leader: "+reason)
		return followers[1-i]
	}
	inSimulation(t, "start", func(_ *testing.T, s *simulation) {
		s.expectLogged(s.leader(), "became leader: first leader since this node started")
	})
	inSimulation(t, "partition", func(_ *testing.T, s *simulation) {
		old, followers := s.settle()
		s.net.Isolate(old.name, s.names()...)
		silent := "leader " + old.name + ` was silent for [\d.]+m?s`
		s.expectLogged(expectSuccessor(s, followers, silent), "following a leader: "+silent)
		s.expectLogged(old, `lost leadership: no majority: no response from n\d for 1[\d.]*s, n\d for 1[\d.]*s`)
	})
	inSimulation(t, "crash", func(_ *testing.T, s *simulation) {
		old, followers := s.settle()
		s.exit(old)
		exited := "the process of leader " + old.name + " exited"
		s.expectLogged(expectSuccessor(s, followers, exited), "following a leader: "+exited)
	})
	inSimulation(t, "pause", func(_ *testing.T, s *simulation) {
		old, _ := s.settle()
		s.pause(5*time.Second, old)
		<-time.After(time.Second)
		s.expectLogged(old, `lost leadership: n\d (reported the higher|was elected in) term \d+.*`)
	})
	inSimulation(t, "transfer", func(t *testing.T, s *simulation) {
		old, followers := s.settle()
		if err := old.node.TransferLeadership(cluster.WithTransferReason(t.Context(), "repair")); err != nil {
			t.Fatal(err)
		}
		other := expectSuccessor(s, followers, "leadership transfer from "+old.name)
		s.expectLogged(other, `following a leader: n\d (started an election for|was elected in) term \d+`)
		s.expectLogged(old, "lost leadership: leadership transfer: repair")
	})
}

func TestHandOverSucceedsOverSlowLinks(t *testing.T) {
	inSimulation(t, "to each follower", func(t *testing.T, s *simulation) {
		_, followers := s.settle()
		s.slowLinks(1)
		for _, next := range followers {
			leader, _ := s.settle()
			l, err := leader.node.HandOverTo(t.Context(), next.name, func() func() { return func() {} })
			if err != nil || l.Leader.NodeID != next.name {
				t.Fatalf("hand over to %s: got %+v, %v", next.name, l, err)
			}
		}
	})
}

// Copying a large entry can stop a whole process, on the leader or on both followers at once.
func TestLargeEntryExtendsTimeoutsForAWhile(t *testing.T) {
	inSimulation(t, "24 MiB", func(t *testing.T, s *simulation) {
		leader, followers := s.settle()
		// Raft reads the last entry for every append, so the log should end with a small one.
		for _, size := range []int{24 << 20, 1} {
			if err := s.put(leader, string(make([]byte, size))); err != nil {
				t.Fatal(err)
			}
		}
		s.pause(1400*time.Millisecond, followers...)
		<-time.After(time.Second)
		s.pause(1100*time.Millisecond, leader)
		<-time.After(time.Second)
		s.expectNoChange()
		<-time.After(30 * time.Second)
		s.net.Isolate(leader.name, s.names()...)
		<-time.After(1200 * time.Millisecond)
		s.expectLogged(leader, "lost leadership: no majority: .*")
	})
}
