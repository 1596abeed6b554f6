package proposer

import (
	"sync"
	"time"
)

// Clock is the batch clock, which timestamps log entries (rule 14). Within a term it advances from
// the last applied value by monotonic time, and runs up to 10% faster or slower to approach the
// wall clock. It is set to the wall clock only after the whole cluster was down. Safe for
// concurrent use; the zero value is ready.
type Clock struct {
	// Offset is added to the wall clock if it is not nil. It lets tests simulate clock jumps.
	Offset func() time.Duration

	mu        sync.Mutex
	value     float64   // Unix ms; guarded by mu
	at        time.Time // when value was current; guarded by mu
	lastApply time.Time // when this node last applied an entry; guarded by mu
}

// NoteApplied records that this node has just applied an entry.
func (c *Clock) NoteApplied() {
	c.mu.Lock()
	c.lastApply = time.Now()
	c.mu.Unlock()
}

// Start begins a term at the clock value of the last applied entry.
func (c *Clock) Start(value int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.value, c.at = float64(value), c.lastApply
	if c.at.IsZero() {
		c.at = time.Now()
	}
}

// CatchUp advances the clock to value if it is behind, after the term's first entry has been
// applied. Calling Start again instead would lose the time that this entry took.
func (c *Clock) CatchUp(value int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.value = max(c.advance(), float64(value))
}

// StartCold sets the clock to the later of the wall clock and the stored value. It returns how far
// the stored value is ahead of the wall clock.
func (c *Clock) StartCold(value int64) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at = time.Now()
	wall := c.wall(c.at).UnixMilli()
	c.value = float64(max(wall, value))
	return time.Duration(value-wall) * time.Millisecond
}

// Now returns the batch clock in Unix milliseconds.
func (c *Clock) Now() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return int64(c.advance())
}

// advance updates the value to the current time and returns it. The caller holds mu.
func (c *Clock) advance() float64 {
	now := time.Now()
	elapsed := float64(now.Sub(c.at)) / float64(time.Millisecond)
	drift := float64(c.wall(now).UnixMicro())/1000 - (c.value + elapsed)
	c.value += elapsed + min(max(drift, -elapsed/10), elapsed/10)
	c.at = now
	return c.value
}

// wall returns the wall clock reading at the given time, including Offset.
func (c *Clock) wall(at time.Time) time.Time {
	if c.Offset == nil {
		return at
	}
	return at.Add(c.Offset())
}
