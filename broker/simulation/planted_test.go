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

// within is in how many seeds a planted fault must be found.
const within = 200

// hasty answers every entry when it is proposed instead of when it is applied, once it is told to begin.
type hasty struct {
	broker.Node
	broker *broker.Broker
	begun  *atomic.Bool
}

// Places in an entry's head.
const (
	entryTerm   = 4
	entryNumber = entryTerm + 9
	entryCount  = entryNumber + 9 + 9
)

func (h *hasty) Propose(entry []byte, done func(error)) {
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

// TestPlantedConfirmBeforeCommit finds a broker that confirms before the entry is committed, by what is lost.
func TestPlantedConfirmBeforeCommit(t *testing.T) {
	found(t, "LOST", func(c *Cluster) {
		var begun atomic.Bool
		c.Formed = func() { begun.Store(true) }
		c.Configure = func(s *server.Config) {
			s.WrapNode = func(n broker.Node, b *broker.Broker) broker.Node { return &hasty{n, b, &begun} }
		}
	})
}

// TestPlantedLyingDisks finds disks that forget what they said they had synced.
func TestPlantedLyingDisks(t *testing.T) {
	found(t, "", func(c *Cluster) { c.LyingDisks = true })
}

// stale goes on leading for a while after it was deposed, and takes its lease for valid.
type stale struct {
	broker.Node
	mu   sync.Mutex // guards what follows
	last cluster.Leadership
	led  time.Time // when it did last
}

// staleFor is for how long.
const staleFor = 5 * time.Second

func (s *stale) Leadership() cluster.Leadership {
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

// Propose loses what only a leader can propose, and what failed since, for the broker would take that for the end.
func (s *stale) Propose(entry []byte, done func(error)) {
	if s.Node.Leadership().Local || !s.Leadership().Local {
		s.Node.Propose(entry, func(err error) {
			if err == nil || s.Node.Leadership().Local || !s.Leadership().Local {
				done(err)
			}
		})
	}
}

func (s *stale) LeaseValid() bool { return true }

func (s *stale) VerifyLeader(context.Context) error { return nil }

// TestPlantedStaleLeader finds a leader that delivers though another one has taken over.
func TestPlantedStaleLeader(t *testing.T) {
	found(t, "was known", func(c *Cluster) {
		c.Harm = scaled(deposeLeaders, nil) // random faults can take dozens of seeds to expose it
		c.Configure = func(s *server.Config) {
			s.WrapNode = func(n broker.Node, _ *broker.Broker) broker.Node { return &stale{Node: n} }
		}
	})
}

// deposeLeaders partitions one leader after the other. It keeps the leader's visitor away until a backlog
// has built up and the next leader has delivered from it.
func deposeLeaders(ctx context.Context, n *Nemesis) {
	const maxVisits = 500 // each visit comes from a new host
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
		for _, hosts := range [][]string{visitors, append(peers, visitors...), peers} {
			for _, host := range hosts {
				n.cutBoth(names[leader], host)
			}
			pause(ctx, staleFor/2)
			n.cluster.Net.Heal()
		}
	}
}

func found(t *testing.T, what string, plant func(*Cluster)) {
	if testing.Short() {
		t.Skip("only without -short, which is for data races: minutes of dozens of seeds say no more about them than four")
	}
	for seed := *first; seed < *first+within; seed++ {
		r := simulate(t, seed, plant)
		for _, v := range r.Violations {
			if strings.Contains(v, what) {
				t.Logf("found with seed %d: %s", seed, v)
				return
			}
		}
	}
	t.Errorf("not found in %d seeds", within)
}
