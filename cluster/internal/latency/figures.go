package latency

import (
	"maps"
	"slices"
	"time"
)

// A leader is much slower than another node if its commits take longer than factor times the other's
// plus margin.
const (
	factor = 3
	margin = 20 * time.Millisecond
	// cpuWaits is how often a measured fsync or round trip may wait for a CPU.
	cpuWaits = 4
	// busyRate is the bytes of log per second from which a leader's links do not count. Their round
	// trips then include the leader's own queued entries, which would delay any leader.
	busyRate = 16 << 20
)

func muchSlower(d, than time.Duration) bool { return d > factor*than+margin }

// Figures is what one node has measured in a Round. Nodes exchange it.
type Figures struct {
	Fsync time.Duration `msgpack:"fsync,omitempty"`
	// RoundTrips has the voters that answered, by server ID.
	RoundTrips map[string]time.Duration `msgpack:"round_trips,omitempty"`
	// Declines means that the node must not become the leader.
	Declines bool `msgpack:"declines,omitempty"`
}

// Survey is what a leader knows about one Round.
type Survey struct {
	Leader    string // server ID
	Voters    int
	Own       Figures
	Followers map[string]Figures // those that were asked and have answered

	CPUWait   time.Duration // by how much the leader's timers were late
	LogRate   float64       // bytes per second
	Leaseless bool          // the leader mostly lacked its lease
	Took      time.Duration // including the wait for the followers
}

// withoutLoad returns the leader's figures without the part that its load may explain.
func (s Survey) withoutLoad() Figures {
	f := Figures{Fsync: max(s.Own.Fsync-cpuWaits*s.CPUWait, 0), RoundTrips: map[string]time.Duration{}}
	for server, d := range s.Own.RoundTrips {
		if s.LogRate >= busyRate {
			d = 0
		}
		f.RoundTrips[server] = max(d-cpuWaits*s.CPUWait, 0)
	}
	return f
}

// commitTime estimates a commit of the node with the given figures. It returns false if that node
// has no majority. The figures of a follower leave out the current leader.
func (s Survey) commitTime(f Figures) (time.Duration, bool) {
	acks := []time.Duration{0} // its own
	for server, roundTrip := range f.RoundTrips {
		acks = append(acks, roundTrip+s.Followers[server].Fsync)
	}
	if len(acks) <= s.Voters/2 {
		return 0, false
	}
	slices.Sort(acks)
	return max(f.Fsync, acks[s.Voters/2]), true
}

// mayBeSlow reports whether any figures of the followers could yield a successor.
func (s Survey) mayBeSlow() bool {
	own, ok := s.commitTime(s.withoutLoad())
	return ok && own > margin
}

// successor returns the fastest follower and its commit time if the leader is much slower, or "".
func (s Survey) successor() (server string, best time.Duration) {
	own, _ := s.commitTime(s.withoutLoad())
	for _, candidate := range slices.Sorted(maps.Keys(s.Followers)) {
		f := s.Followers[candidate]
		f.RoundTrips = maps.Clone(f.RoundTrips)
		maps.DeleteFunc(f.RoundTrips, func(peer string, _ time.Duration) bool {
			_, knowsFsync := s.Followers[peer]
			return !knowsFsync
		})
		if d, ok := s.commitTime(f); ok && !f.Declines && muchSlower(own, d) && (server == "" || d < best) {
			server, best = candidate, d
		}
	}
	return server, best
}
