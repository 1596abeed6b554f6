package latency

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

const (
	// persistence is how much longer a condition must have held than not before it counts.
	persistence = 7 * time.Second
	// slowLink is the round trip from which a link is reported.
	slowLink = 50 * time.Millisecond
	// maxSilence is how long a link is remembered while its follower answers no heartbeat. On a lossy
	// link, TCP's retransmissions can take several rounds. A longer silence is an outage.
	maxSilence = 30 * time.Second
	// reportTransferFor is how long a former leader reports that it was slow.
	reportTransferFor = time.Minute

	// A node that was a slow leader declines to lead for minDecline, and a failed transfer is repeated
	// after minRetry. Each repetition within maxBackoff multiplies the time by backoffFactor.
	minDecline    = 2 * time.Minute
	minRetry      = 4 * time.Second
	maxBackoff    = time.Hour
	backoffFactor = 4
)

// trend follows a condition over rounds. It becomes true, and false again, only after persistence.
type trend struct {
	balance time.Duration
	holds   bool
}

func (t trend) after(round time.Duration, held bool) trend {
	if !held {
		round = -round
	}
	t.balance = min(max(t.balance+round, 0), persistence)
	t.holds = t.balance == persistence || t.holds && t.balance > 0
	return t
}

type backoff struct {
	length time.Duration
	until  time.Time
}

func (b *backoff) begin(shortest time.Duration) {
	if time.Since(b.until) > maxBackoff {
		b.length = 0
	}
	b.length = min(max(backoffFactor*b.length, shortest), maxBackoff)
	b.until = time.Now().Add(b.length)
}

func (b *backoff) active() bool { return time.Now().Before(b.until) }

// Judge holds a node's conclusions from its surveys. The zero value is ready, and it is safe for
// concurrent use.
type Judge struct {
	mu      sync.Mutex
	term    leaderState
	decline backoff

	transferred   Finding // why this node last transferred its leadership
	transferredAt time.Time
}

type leaderState struct {
	latest          Survey
	slow, leaseless trend
	comparison      string // of the latest round with a successor
	links           map[string]link
	retry           backoff
}

type link struct {
	trend
	roundTrip time.Duration // of the latest slow round
	silence   time.Duration // since the latest round with an answer
}

// linksAfter returns the links after a round. A round without an answer does not show whether a link
// is slow, so it leaves the trend as it is.
func linksAfter(before map[string]link, s Survey, took time.Duration) map[string]link {
	links := map[string]link{}
	for server, l := range before {
		l.silence += took
		if l.silence < maxSilence {
			links[server] = l
		}
	}
	for server, roundTrip := range s.withoutLoad().RoundTrips {
		l := before[server]
		if roundTrip >= slowLink {
			l.roundTrip = s.Own.RoundTrips[server]
		}
		links[server] = link{trend: l.after(took, roundTrip >= slowLink), roundTrip: l.roundTrip}
	}
	return links
}

// Suspects reports whether the followers should measure the next round too.
func (j *Judge) Suspects() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.term.slow.balance > 0 || j.term.latest.mayBeSlow()
}

// Observe adds a round. If the leader should now transfer its leadership, Observe returns the
// successor's server ID and the reason, and the caller must report the outcome to Transferred.
func (j *Judge) Observe(s Survey) (successor, reason string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	t, took := &j.term, min(s.Took, 2*Round) // a pause of the process must not decide alone
	successor, best := s.successor()
	t.latest, t.links = s, linksAfter(t.links, s, took)
	t.slow, t.leaseless = t.slow.after(took, successor != ""), t.leaseless.after(took, s.Leaseless)
	if successor == "" {
		return "", ""
	}
	own, _ := s.commitTime(s.Own)
	cause := "links"
	if own == s.Own.Fsync {
		cause = "disk"
	}
	t.comparison = fmt.Sprintf("a commit takes %v because of its %s, and would take %v on node %s",
		rounded(own), cause, rounded(best), peer.NodeID(successor))
	if !t.slow.holds || t.retry.active() {
		return "", ""
	}
	return successor, "this node is slow: " + t.comparison
}

// Transferred records whether the leadership has ended as Observe advised.
func (j *Judge) Transferred(ok bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !ok {
		j.term.retry.begin(minRetry)
		return
	}
	j.decline.begin(minDecline)
	self := peer.NodeID(j.term.latest.Leader)
	j.transferredAt = time.Now()
	j.transferred = Finding{self, fmt.Sprintf("node %s was slow, and transferred its leadership: %s", self, j.term.comparison)}
}

// EndTerm forgets what this node has observed as the leader.
func (j *Judge) EndTerm() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.term = leaderState{}
}

// Declines reports whether this node was recently a slow leader. If leading is what makes a node slow,
// the leadership would otherwise circle among the nodes.
func (j *Judge) Declines() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.decline.active()
}

// Finding describes a slow node for operators.
type Finding struct{ NodeID, Summary string }

// Findings returns what is currently slow.
func (j *Judge) Findings() (list []Finding) {
	j.mu.Lock()
	defer j.mu.Unlock()
	t := &j.term
	self := peer.NodeID(t.latest.Leader)
	if t.slow.holds {
		list = append(list, Finding{self, fmt.Sprintf("leader %s is slow: %s", self, t.comparison)})
	} else if time.Since(j.transferredAt) < reportTransferFor {
		list = append(list, j.transferred)
	}
	if t.leaseless.holds {
		list = append(list, Finding{self, fmt.Sprintf("deliveries are delayed: a majority answers leader %s "+
			"too slowly to renew its lease", self)})
	}
	for _, server := range slices.Sorted(maps.Keys(t.links)) {
		if l, node := t.links[server], peer.NodeID(server); l.holds {
			list = append(list, Finding{node, fmt.Sprintf("the link between node %s and leader %s is slow or loses "+
				"packets: a round trip takes %v", node, self, rounded(l.roundTrip))})
		}
	}
	return list
}

func rounded(d time.Duration) time.Duration { return max(d.Round(time.Millisecond), time.Millisecond) }
