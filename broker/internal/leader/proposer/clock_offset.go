package proposer

import (
	"cmp"
	"slices"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// clockTolerance is the difference in µs up to which two clocks count as equal, besides the error of
// measuring them.
const clockTolerance = 100_000

// Readings holds the wall clocks of the other voters that have answered.
type Readings struct {
	Voters int // including this node
	Others []Reading
}

// Reading is what a wall clock showed at some moment between two times of this node.
type Reading struct{ Wall, Asked, Answered time.Time }

// HasMajority reports whether the readings and this node's clock are those of a majority.
func (r Readings) HasMajority() bool { return len(r.Others) >= r.Voters/2 }

// vote is what the voters' wall clocks say about real time.
type vote struct {
	majority bool // otherwise the other fields are not set
	// A majority's clocks have reached the first time, and a majority's have not passed the second.
	// If most clocks are right, real time therefore lies between them.
	reached, notPassed origin
	clocks             []origin // this node's is the first
	tolerance          int64    // µs
}

// vote evaluates the readings together with this node's wall clock. The caller holds mu.
func (c *Clock) vote(wall origin, r Readings) vote {
	if !r.HasMajority() {
		return vote{}
	}
	v := vote{majority: true, clocks: []origin{wall}, tolerance: clockTolerance}
	lower, upper := []origin{wall}, []origin{wall}
	for _, o := range r.Others {
		low := o.Wall.UnixMicro() - o.Answered.Sub(c.epoch).Microseconds()
		high := o.Wall.UnixMicro() - o.Asked.Sub(c.epoch).Microseconds()
		lower, upper, v.clocks = append(lower, low), append(upper, high), append(v.clocks, (low+high)/2)
		v.tolerance = max(v.tolerance, clockTolerance+high-low)
	}
	slices.Sort(lower)
	slices.Sort(upper)
	v.reached, v.notPassed = lower[len(lower)-1-r.Voters/2], upper[r.Voters/2]
	return v
}

// estimate returns the clock that is most likely right. If two voters disagree and the third is down,
// that is the one closer to the previous estimate.
func (v vote) estimate(previous origin) origin {
	possible := slices.DeleteFunc(slices.Clone(v.clocks), func(o origin) bool { return o < v.reached || o > v.notPassed })
	best := slices.MinFunc(possible, func(a, b origin) int { return cmp.Compare(distance(a, previous), distance(b, previous)) })
	if distance(v.clocks[0], best) <= v.tolerance {
		return v.clocks[0] // it has no error of measurement
	}
	return best
}

func distance(a, b int64) int64 { return max(a-b, b-a) }

// Agree reports whether a majority's wall clocks agree, so that further readings would change nothing.
func (c *Clock) Agree(r Readings) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	v := c.vote(c.tick(), r)
	return v.majority && v.notPassed-v.reached <= v.tolerance
}

// offsets is what a leader knows of the offset between the cluster clock and real time.
type offsets struct {
	record     fsm.ClockOffset
	pending    bool   // record is not in the log yet
	wall       origin // this node's wall clock when it was last compared
	jumped     bool   // it has jumped since the last vote
	jumpedAt   int64  // Clock.now when that was noticed
	alone      bool   // this node is the only voter
	notBefore  int64  // a real time that had passed before this leadership, in Unix µs
	turnedBack bool   // the wall clocks are before notBefore, so they are or were wrong
}

// Update takes new readings of the voters' wall clocks into account.
func (c *Clock) Update(r Readings) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.checkWall()
	if c.jumped && slices.ContainsFunc(r.Others, func(o Reading) bool { return o.Asked.Sub(c.epoch).Microseconds() <= c.jumpedAt }) {
		return // those clocks may have jumped since, like this node's
	}
	c.adopt(c.vote(c.tick(), r))
}

// adopt updates the offset from a vote. It ignores changes within the tolerance, so that an idle cluster
// writes nothing. The caller holds mu.
func (c *Clock) adopt(v vote) {
	if !v.majority {
		return
	}
	c.real, c.wall, c.jumped, c.alone = v.estimate(c.real), v.clocks[0], false, len(v.clocks) == 1
	next := fsm.ClockOffset{Offset: c.offsetOf(c.real), Min: (v.reached - c.cluster) / 1000, Max: c.offsetOf(v.notPassed),
		First: c.record.First}
	if c.turnedBack = v.notPassed+c.now+v.tolerance < c.notBefore; c.turnedBack {
		next.Max = fsm.UnknownOffset // a correction during the next downtime must not count as downtime
	}
	change := max(distance(next.Offset, c.record.Offset), distance(next.Min, c.record.Min), distance(next.Max, c.record.Max))
	if c.pending || change*1000 > v.tolerance {
		c.record, c.pending = next, true
	}
}

// offsetOf returns a clock's offset from the cluster clock in ms, rounded up.
func (c *Clock) offsetOf(o origin) int64 {
	if o > c.cluster {
		o += 999
	}
	return (o - c.cluster) / 1000
}

// checkWall handles a jump of this node's wall clock. The others may have jumped too, so the bounds
// allow for that until the next vote. The caller holds mu.
func (c *Clock) checkWall() {
	switch wall := c.tick(); {
	case distance(wall, c.wall) <= clockTolerance:
	case c.alone:
		c.adopt(c.vote(wall, Readings{Voters: 1}))
	default:
		c.record.Min, c.record.Max = min(c.record.Min, c.offsetOf(wall)), max(c.record.Max, c.offsetOf(wall))
		c.wall, c.jumped, c.jumpedAt, c.pending = wall, true, c.now, true
	}
}

// Due reports whether the leader should read the voters' clocks now, and whether it should write a
// log entry to record a new offset.
func (c *Clock) Due() (readings, entry bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.checkWall()
	return c.jumped, c.pending && c.recordsOffset()
}

// Timestamp returns the real time that a leader would give a message now, or the zero Time before Start.
func (c *Clock) Timestamp() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tick()
	switch {
	case c.unset:
		return time.Time{}
	case c.recordsOffset():
		return time.UnixMicro(c.real + c.now)
	}
	return time.UnixMicro(c.cluster + c.now)
}

// TurnedBack returns how far a majority's wall clocks are before a time that an earlier leader
// recorded, or 0 if they are not.
func (c *Clock) TurnedBack() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tick()
	if !c.turnedBack {
		return 0
	}
	return max(time.UnixMicro(c.notBefore).Sub(time.UnixMicro(c.real+c.now)), 0)
}
