package transport

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/committed"
	"github.com/warrenmq/warren/cluster/internal/latency"
)

// contact records what this node, as leader, last heard from a follower.
type contact struct {
	term       uint64
	sent       time.Time // when the latest RPC that the follower answered was sent
	last       uint64    // the follower's last log index in that answer
	answered   Instant   // when the latest answer arrived
	roundTrip  time.Duration
	heartbeats latency.Meter // their round trips since TakeRoundTrips

	// The latest append, other than a heartbeat, that the follower accepted: when it was sent, and
	// the follower's last log index before and after it.
	replicatedAt    time.Time
	replicatedIndex uint64
	storedIndex     uint64

	refused     bool      // see HasRefused
	lackedSpace time.Time // when it last answered with errNoSpace
}

// recordAnswer records a follower's response to an append that was sent at the given time.
func (t *Transport) recordAnswer(id raft.ServerID, sent time.Time, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	if resp.Term > args.Term {
		t.terms.observe(TermSource{Term: resp.Term, Server: string(id), Sign: SignResponse})
		return
	}
	now := t.Clock.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.contacts[id]
	if args.Term < c.term {
		return
	}
	if args.Term > c.term || !sent.Before(c.sent) {
		c.term, c.sent, c.last = args.Term, sent, resp.LastLog
	}
	if c.answered = now; isHeartbeat(args) {
		c.roundTrip = now.at.Sub(sent)
		c.heartbeats.Add(c.roundTrip)
	} else if resp.Success {
		c.replicatedAt, c.replicatedIndex, c.refused = sent, resp.LastLog, false
		c.storedIndex = args.PrevLogEntry + uint64(len(args.Entries))
	}
	t.contacts[id] = c
}

func (t *Transport) contact(id raft.ServerID) contact {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.contacts[id]
}

// Contacted reports whether a server answered an RPC of the given term that was sent at or after
// since.
func (t *Transport) Contacted(id raft.ServerID, term uint64, since time.Time) bool {
	c := t.contact(id)
	return c.term == term && !c.sent.Before(since)
}

// Replicated reports whether a server has the log up to index, according to an append that was sent
// after since. Heartbeats do not count, because they continue while replication is stuck.
func (t *Transport) Replicated(id raft.ServerID, index uint64, since time.Time) bool {
	c := t.contact(id)
	return c.replicatedAt.After(since) && max(c.replicatedIndex, c.storedIndex) >= index
}

// LastContact returns when the latest RPC that a server answered was sent, or the zero time.
func (t *Transport) LastContact(id raft.ServerID) time.Time { return t.contact(id).sent }

// FollowerLastIndex returns the last log index that a follower reported at the latest contact.
func (t *Transport) FollowerLastIndex(id raft.ServerID) uint64 { return t.contact(id).last }

// FollowerSilence returns the time since a follower last answered, or since the instant elected if
// that is later.
func (t *Transport) FollowerSilence(id raft.ServerID, elected Instant) Silence {
	if c := t.contact(id); c.answered.at.After(elected.at) {
		return t.Clock.since(c.answered)
	}
	return t.Clock.since(elected)
}

// RoundTrip returns the longest time that a follower took to answer its latest heartbeat of a term.
func (t *Transport) RoundTrip(term uint64) (longest time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.contacts {
		if c.term == term {
			longest = max(longest, c.roundTrip)
		}
	}
	return longest
}

// TakeRoundTrips returns the average round trip of the heartbeats that each server has answered since
// the previous call.
func (t *Transport) TakeRoundTrips() map[string]time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	averages := map[string]time.Duration{}
	for id, c := range t.contacts {
		if d, ok := c.heartbeats.Average(); ok {
			averages[string(id)], c.heartbeats = d, latency.Meter{}
			t.contacts[id] = c
		}
	}
	return averages
}

// Responds reports whether a server has answered an RPC of the given term within the given time, plus
// the round trip that its next answer needs.
func (t *Transport) Responds(id raft.ServerID, term uint64, within time.Duration) bool {
	c := t.contact(id)
	return c.term == term && time.Since(c.answered.at) <= within+t.roundTrip(id)
}

// roundTrip returns the time of a server's latest heartbeat, up to the longest that a leader survives.
func (t *Transport) roundTrip(id raft.ServerID) time.Duration {
	return min(t.contact(id).roundTrip, 2*t.opt.HeartbeatTimeout)
}

// recordRefusal remembers a follower that has answered with a conflict, or lacks space.
func (t *Transport) recordRefusal(id raft.ServerID, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.contacts[id]
	switch {
	case isNoSpace(err):
		c.lackedSpace = time.Now()
	case err.Error() == committed.ErrConflict.Error():
		c.refused = true
	default:
		return
	}
	t.contacts[id] = c
}

// HasRefused reports whether a server has committed entries that this node lacked as the leader, and
// has accepted no append since.
func (t *Transport) HasRefused(id raft.ServerID) bool { return t.contact(id).refused }
