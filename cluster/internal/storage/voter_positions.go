package storage

import (
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// A voter is asked for its position once 1/askDivisor of Options.SnapshotBytes follows the last
	// known one, so an idle cluster sends no requests.
	askDivisor = 8
	// askRetry is the pause after a request that brought no progress.
	askRetry = time.Second
)

// voterPositions tracks where the other voters would continue in this node's log. Every node does so,
// because it may be the leader when an absent voter returns. The zero value is ready for concurrent
// use.
type voterPositions struct {
	mu     sync.Mutex
	voters map[string]*voterPosition // by server ID
}

type voterPosition struct {
	index  uint64 // of the first entry that a leader needs to replicate to the voter
	asking bool
	askAt  time.Time
}

func (p *voterPositions) indexes() (all []uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, v := range p.voters {
		all = append(all, v.index)
	}
	return all
}

// TrackVoters sets the other voters, for which the log is retained. It returns those that the caller
// must ask for their position, and then pass to RecordVoter. Until then, a new one needs the whole log.
func (s *Stores) TrackVoters(servers []string) (ask []string) {
	if s.segments == nil {
		return nil
	}
	first, _ := s.segments.FirstIndex()
	p := &s.retained.positions
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.voters == nil {
		p.voters = map[string]*voterPosition{}
	}
	maps.DeleteFunc(p.voters, func(server string, _ *voterPosition) bool { return !slices.Contains(servers, server) })
	for _, server := range servers {
		v := p.voters[server]
		if v == nil {
			v = &voterPosition{index: max(first, 1)}
			p.voters[server] = v
		}
		if !v.asking && time.Now().After(v.askAt) && s.segments.BytesSince(v.index) > s.opt.SnapshotBytes/askDivisor {
			v.asking, ask = true, append(ask, server)
		}
	}
	return ask
}

// RecordVoter records a voter's applied and last index, if it has answered.
func (s *Stores) RecordVoter(server string, answered bool, applied, last uint64) {
	first, _ := s.segments.FirstIndex()
	p := &s.retained.positions
	p.mu.Lock()
	defer p.mu.Unlock()
	v := p.voters[server]
	if v == nil {
		return
	}
	before := v.index
	if answered {
		// The entries that it has not applied may differ from the leader's. A restart lowers the
		// applied index, although the entries stay committed.
		v.index = min(last, max(applied, first, before))
	}
	if v.asking = false; v.index == before {
		v.askAt = time.Now().Add(askRetry)
	}
}
