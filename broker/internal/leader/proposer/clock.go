package proposer

import (
	"sync"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// Clock is the cluster clock, which timestamps log entries. It counts only time that has certainly
// passed (rule 14): the leader's monotonic time, and downtime that a majority's wall clocks confirm.
// Its offset from real time is recorded in the log. Below fsm.LevelClockOffset that is impossible,
// so it runs up to 10% faster or slower to approach real time.
//
// Safe for concurrent use. The zero value shows the wall clock.
type Clock struct {
	// Offset is added to the wall clock if it is not nil. It lets tests simulate clock jumps.
	Offset func() time.Duration

	mu    sync.Mutex // guards the fields below
	level func() uint16
	epoch time.Time // the first use
	now   int64     // µs since epoch at the last call of tick

	cluster, real origin
	unset         bool // between Unset and Start
	last          lastEntry
	offsets
}

// origin describes a clock that runs at the monotonic rate by its value at Clock.epoch, in µs.
type origin = int64

// lastEntry is what a node knows of the cluster clock from the entries that it has applied.
type lastEntry struct {
	term    uint64 // 0 once another leadership has begun
	value   int64  // ms
	at      int64  // Clock.now
	cluster origin // a lower bound
}

// Attach sets the function that returns the cluster's feature level.
func (c *Clock) Attach(level func() uint16) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.level = level
}

// Wall returns this node's wall clock.
func (c *Clock) Wall() time.Time { return c.wallAt(time.Now()) }

func (c *Clock) wallAt(at time.Time) time.Time {
	if c.Offset == nil {
		return at
	}
	return at.Add(c.Offset())
}

// recordsOffset reports whether the feature level allows fsm.ClockOffset. The caller holds mu.
func (c *Clock) recordsOffset() bool { return c.level != nil && c.level() >= fsm.LevelClockOffset }

// tick updates now, and returns this node's wall clock. The caller holds mu.
func (c *Clock) tick() (wall origin) {
	at := time.Now()
	wall = c.wallAt(at).UnixMicro()
	if c.epoch.IsZero() {
		c.epoch, c.cluster = at, wall
	}
	now := at.Sub(c.epoch).Microseconds()
	if c.real != 0 && !c.recordsOffset() {
		slew := now/10 - c.now/10
		c.cluster += min(max(c.real-c.cluster, -slew), slew)
	}
	c.now = now
	return wall - now
}

// Now returns the cluster clock in ms. It is valid only on the leader.
func (c *Clock) Now() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.tick()
	return (c.cluster + c.now) / 1000
}

// NoteApplied records the term and the fsm.Applied.Clock of an entry that this node has just applied.
func (c *Clock) NoteApplied(term uint64, value int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if value == 0 {
		c.last.term = 0
		return
	}
	c.tick()
	estimate := value*1000 - c.now
	if term == c.last.term { // an earlier entry may have arrived with less delay
		drift := (c.now - c.last.at) / 9 // by which the leader's clock may be slower
		if c.recordsOffset() {
			drift /= 100
		}
		estimate = max(estimate, c.last.cluster-drift-1)
	}
	c.last = lastEntry{term: term, value: value, at: c.now, cluster: estimate}
}

// Follows reports whether the last time passed to NoteApplied is the stored one.
func (c *Clock) Follows(stored int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return stored != 0 && c.last.value == stored
}

// Unset leaves log entries without a time until Start. A leadership begins with it.
func (c *Clock) Unset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unset = true
}

// maxEntryDelay is the longest time in µs that an entry is taken to need from its leader to being applied.
const maxEntryDelay = 500_000

// Start continues from the stored clock and offset. If this node has been running since that time was
// written, and Follows it, wall clocks can add only the delay of that entry. Otherwise Start adds the
// downtime that the readings confirm, and returns it.
func (c *Clock) Start(stored int64, recorded fsm.ClockOffset, running bool, r Readings) (added time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wall := c.tick()
	v, from := c.vote(wall, r), stored*1000-c.now
	switch {
	case running:
		c.cluster = c.last.cluster
		if confirmed := v.reached - recorded.Max*1000; v.majority && confirmed-c.cluster <= maxEntryDelay {
			c.cluster = max(c.cluster, confirmed)
		}
	case stored == 0 && !v.majority: // a new cluster has nothing that could expire
		c.cluster = wall
	case v.majority:
		c.cluster = max(from, v.reached-recorded.Max*1000)
		added = time.Duration(c.cluster-from) * time.Microsecond
	default:
		c.cluster = from
	}
	c.unset, c.real = false, c.cluster+recorded.Offset*1000
	c.offsets = offsets{wall: wall, notBefore: (stored + recorded.Min) * 1000, pending: true, record: fsm.ClockOffset{
		Offset: recorded.Offset, Min: -fsm.UnknownOffset, Max: fsm.UnknownOffset, First: true}}
	c.adopt(v)
	return added
}

// stamp returns the time for a log entry, and the offset that the entry must record, if any. No
// message is thus stored under a wall clock that the log does not know of.
func (c *Clock) stamp() (now int64, offset *fsm.ClockOffset) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unset {
		return 0, nil
	}
	c.checkWall()
	if c.pending && c.recordsOffset() {
		offset = new(c.record)
		c.pending, c.record.First = false, false
	}
	return (c.cluster + c.now) / 1000, offset
}
