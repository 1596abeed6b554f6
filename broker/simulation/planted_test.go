package simulation

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// within is the number of seeds within which a planted bug must be detected.
const within = 200

// earlyConfirmNode reports each entry as applied as soon as it is proposed, once begun is set.
type earlyConfirmNode struct {
	broker.Node
	broker *broker.Broker
	begun  *atomic.Bool
}

// Offsets of fields in an entry's header.
const (
	entryTerm   = 4
	entryNumber = entryTerm + 9
	entryCount  = entryNumber + 9 + 9
)

func (h *earlyConfirmNode) Propose(entry []byte, done func(error)) {
	if h.begun.Load() {
		results := make([]fsm.Result, binary.BigEndian.Uint32(entry[entryCount:]))
		for i := range results {
			results[i].Routed = 1
		}
		h.broker.Applied(fsm.Applied{Term: binary.BigEndian.Uint64(entry[entryTerm:]),
			Number: binary.BigEndian.Uint64(entry[entryNumber:]), Results: results})
	}
	h.Node.Propose(entry, done)
}

// The simulation must detect the messages lost by a broker that confirms before the commit.
func TestPlantedConfirmBeforeCommit(t *testing.T) {
	expectDetected(t, "LOST", func(c *Cluster) {
		var begun atomic.Bool
		c.Formed = func() { begun.Store(true) }
		c.Configure = func(s *server.Config) {
			s.WrapNode = func(n broker.Node, b *broker.Broker) broker.Node { return &earlyConfirmNode{n, b, &begun} }
		}
	})
}

// The simulation must detect disks that ignore fsync.
func TestPlantedLyingDisks(t *testing.T) {
	expectDetected(t, "", func(c *Cluster) { c.LyingDisks = true })
}

// staleLeader keeps claiming leadership and a valid lease after it has been deposed.
type staleLeader struct {
	broker.Node
	mu   sync.Mutex // guards last and led
	last cluster.Leadership
	led  time.Time // when the node was last really the leader
}

// staleFor is how long a staleLeader claims leadership after losing it.
const staleFor = 5 * time.Second

func (s *staleLeader) Leadership() cluster.Leadership {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.Node.Leadership()
	if now.Local {
		s.last, s.led = now, time.Now()
	} else if s.last.Local && time.Since(s.led) < staleFor {
		return s.last
	}
	return now
}

// Propose drops proposals and their errors while the node falsely claims leadership, because an
// error would make the broker stop serving.
func (s *staleLeader) Propose(entry []byte, done func(error)) {
	if s.Node.Leadership().Local || !s.Leadership().Local {
		s.Node.Propose(entry, func(err error) {
			if err == nil || s.Node.Leadership().Local || !s.Leadership().Local {
				done(err)
			}
		})
	}
}

func (s *staleLeader) LeaseValid() bool { return true }

func (s *staleLeader) VerifyLeader(context.Context) error { return nil }

// The simulation must detect a deposed leader that keeps delivering messages.
func TestPlantedStaleLeader(t *testing.T) {
	expectDetected(t, "was known", func(c *Cluster) {
		c.Harm = deposeLeaders // random faults take dozens of seeds to expose this bug
		c.Configure = func(s *server.Config) {
			// A resumable consumer needs a commit before its first delivery, which would hide the bug.
			s.Cluster.MaxFeatureLevel = new(uint16(fsm.LevelClients - 1))
			s.WrapNode = func(n broker.Node, _ *broker.Broker) broker.Node { return &staleLeader{Node: n} }
		}
	})
}

// deposeLeaders partitions one leader after the other. It cuts the leader off from the client that
// can reach only that node, until a backlog has built up and the next leader has delivered from it.
func deposeLeaders(ctx context.Context, n *Nemesis) {
	const maxVisits = 500 // the client uses a new host name for each connection
	names := n.cluster.Names()
	for ctx.Err() == nil {
		pause(ctx, 2*time.Second)
		leader := n.cluster.Leader()
		if leader < 0 {
			continue
		}
		peers := []string{names[(leader+1)%Nodes], names[(leader+2)%Nodes]}
		var visitors []string
		for visit := range maxVisits {
			visitors = append(visitors, fmt.Sprintf("v%d-%d", leader+1, visit))
		}
		for phase, hosts := range [][]string{visitors, append(peers, visitors...), peers} {
			for _, host := range hosts {
				n.cutBoth(names[leader], host)
			}
			pause(ctx, staleFor/2)
			if phase == 0 {
				requeueVisited(n.cluster.Server(leader))
				pause(ctx, poll)
			}
			n.cluster.Net.Heal()
		}
	}
}

// requeueVisited turns the backlog of visitedQueue into redeliveries. A deposed leader can make no
// others, because it cannot commit their delivery marks.
func requeueVisited(leader *server.Server) {
	vhost, _ := leader.Machine().Vhost("/")
	q, _ := leader.Machine().Queue(vhost.Number, visitedQueue)
	var b fsm.Batch
	b.Begin(leader.Node().Leadership().Term, 0, 0, 0)
	b.Append(&fsm.Settle{Queue: q.Number, Kind: fsm.Return, Runs: []fsm.Run{{From: 1, To: q.Next}}})
	leader.Node().Propose(b.Finish(), func(error) {})
}

func expectDetected(t *testing.T, what string, plant func(*Cluster)) {
	if testing.Short() {
		t.Skip("skipped with -short, which is meant for race detection: this test can need dozens of seeds")
	}
	for seed := *first; seed < *first+within; seed++ {
		r := simulate(t, seed, func(c *Cluster) {
			c.nativeOnly = true // so that the checks of native clients must find the bug
			plant(c)
		})
		for _, v := range r.Violations {
			if strings.Contains(v, what) {
				t.Logf("found with seed %d: %s", seed, v)
				return
			}
		}
	}
	t.Errorf("the planted bug was not detected in %d seeds", within)
}
