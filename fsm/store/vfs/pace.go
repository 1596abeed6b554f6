package vfs

import (
	"runtime"
	"time"
)

// All background work on a node's files follows one rule, so that the Raft log seldom waits for the
// disk or a CPU: the work proceeds in small steps, and pauses for three times as long as a step took.
// Work that has fallen behind does not pause.
const (
	pauseFactor = 3
	maxPause    = 100 * time.Millisecond
	// minWork is the work that is worth a pause.
	minWork = time.Millisecond
)

// Pause returns how long background work waits after a step that took the given time.
func Pause(took time.Duration) time.Duration { return min(pauseFactor*took, maxPause) }

// Pace applies Pause to the work of one goroutine. A nil Pace never pauses.
type Pace struct {
	behind  func() bool
	resumed time.Time
}

// NewPace returns the Pace for work that begins now. behind reports whether the work must not
// pause.
func NewPace(behind func() bool) *Pace { return &Pace{behind: behind, resumed: time.Now()} }

// Step ends a step of the work. If it does not pause, it yields the CPU, because the Go runtime
// preempts a goroutine only after 10 to 20 ms. The caller must hold no lock that clients wait for.
func (p *Pace) Step() {
	if p == nil || time.Since(p.resumed) < minWork {
		runtime.Gosched()
		return
	}
	if p.behind() {
		runtime.Gosched()
	} else {
		time.Sleep(Pause(time.Since(p.resumed)))
	}
	p.resumed = time.Now()
}
