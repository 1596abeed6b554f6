package transport

import (
	"sync"
	"time"
)

// PauseClock measures the time in which this process did not run: it was stopped, swapped out or
// starved of CPU. A peer's silence during that time says nothing about the peer. The zero value
// reports no pause, and it is safe for concurrent use.
type PauseClock struct {
	mu       sync.Mutex
	deadline time.Time     // of the next call of Expect; zero before the first
	total    time.Duration // of all pauses that have ended
	latest   time.Duration // the last pause that has ended
	resumed  time.Time     // when it ended
}

// Expect promises the next call by the deadline; any time after it counts as a pause. It returns
// the time by which this call missed the previous deadline.
func (c *PauseClock) Expect(deadline time.Time) (pause time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if pause = c.overdue(now); pause > 0 {
		c.total, c.latest, c.resumed = c.total+pause, pause, now
	}
	c.deadline = deadline
	return pause
}

// overdue lets a goroutine that resumes before the caller of Expect see the pause too.
func (c *PauseClock) overdue(now time.Time) time.Duration {
	if c.deadline.IsZero() {
		return 0
	}
	return max(0, now.Sub(c.deadline))
}

// RecentPause returns the length of the last pause if it ended within the given time, or 0.
func (c *PauseClock) RecentPause(within time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if pause := c.overdue(now); pause > 0 || now.Sub(c.resumed) > within {
		return pause
	}
	return c.latest
}

// Instant is a reading of a PauseClock.
type Instant struct {
	at     time.Time
	paused time.Duration // the total of all pauses until then
}

// Now returns the current instant.
func (c *PauseClock) Now() Instant {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	return Instant{now, c.total + c.overdue(now)}
}

// Silence is the time since a peer was last heard.
type Silence struct {
	Total   time.Duration
	Running time.Duration // the part in which this process was not paused
}

// since returns the silence from an instant until now.
func (c *PauseClock) since(i Instant) Silence {
	now := c.Now()
	total := now.at.Sub(i.at)
	return Silence{Total: total, Running: total - (now.paused - i.paused)}
}
