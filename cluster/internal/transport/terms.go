package transport

import (
	"sync"

	"github.com/hashicorp/raft"
)

// Sign is the kind of message from which a node learns that a term has ended.
type Sign uint8

// The signs of a new term.
const (
	SignAppend      Sign = iota + 1 // the server leads the term
	SignVoteRequest                 // the server is a candidate in the term
	SignResponse                    // the server rejected an append, because it is in the term
	SignTransfer                    // the server asked this node to lead the term
)

// TermSource tells how this node first learned of a term.
type TermSource struct {
	Term   uint64
	Server string
	Sign   Sign
}

// termHistory records what peers have told this node about leaders and terms. The zero value is
// ready, and it is safe for concurrent use.
type termHistory struct {
	mu     sync.Mutex
	newest TermSource
	// leaders holds the last two terms whose leader was heard, newest first. The older one explains
	// a change after the new leader has already been heard.
	leaders [2]leaderContact
}

type leaderContact struct {
	term       uint64
	heard      Instant
	challenged bool // a candidate has asked for a vote or pre-vote since then
}

func (h *termHistory) observe(s TermSource) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.Term > h.newest.Term {
		h.newest = s
	}
}

func (h *termHistory) heardLeader(term uint64, server []byte, now Instant) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if term > h.newest.Term {
		h.newest = TermSource{term, string(server), SignAppend}
	}
	if term > h.leaders[0].term {
		h.leaders[1] = h.leaders[0]
	}
	if term >= h.leaders[0].term {
		h.leaders[0] = leaderContact{term: term, heard: now}
	}
}

func (h *termHistory) heardCandidate() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.leaders[0].challenged = true
}

// isChallenged reports whether the leader of a term has a successor, or a candidate was heard more
// recently than that leader.
func (h *termHistory) isChallenged(term uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.leaders[0].term > term || h.leaders[0].challenged
}

// observeInbound records what an RPC from a peer says about leaders and terms.
func (t *Transport) observeInbound(command any) {
	switch r := command.(type) {
	case *raft.AppendEntriesRequest:
		t.large.observe(r.Entries)
		t.terms.heardLeader(r.Term, r.ID, t.Clock.Now())
	case *raft.InstallSnapshotRequest:
		t.terms.heardLeader(r.Term, r.ID, t.Clock.Now())
	case *raft.RequestVoteRequest:
		t.terms.observe(TermSource{r.Term, string(r.ID), SignVoteRequest})
		t.terms.heardCandidate()
	case *raft.RequestPreVoteRequest:
		t.terms.heardCandidate()
	}
}

// NewestTerm returns the highest term that a peer has mentioned since startup, and its source.
func (t *Transport) NewestTerm() TermSource {
	t.terms.mu.Lock()
	defer t.terms.mu.Unlock()
	return t.terms.newest
}

// LeaderSilence returns the time since this node last heard from the leader of a term. It returns
// false if it never has, or has heard two later leaders.
func (t *Transport) LeaderSilence(term uint64) (Silence, bool) {
	t.terms.mu.Lock()
	leaders := t.terms.leaders
	t.terms.mu.Unlock()
	for _, l := range leaders {
		if l.term == term && term != 0 {
			return t.Clock.since(l.heard), true
		}
	}
	return Silence{}, false
}

// HearsLeader reports whether the leader of a term has been silent for less than the heartbeat
// timeout and the allowance for large entries, not counting pauses of this process. Raft's own timer
// knows neither.
func (t *Transport) HearsLeader(term uint64) bool {
	silence, known := t.LeaderSilence(term)
	return known && silence.Running < t.opt.HeartbeatTimeout+t.LargeEntryAllowance()
}
