package removal

import (
	"time"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

const (
	rate = 128 << 20 // bytes freed per second
	// A step exceeds minStep bytes only to keep up.
	minStep = 1 << 20
	maxStep = 8 << 20
	// Freeing is behind when it lags this many bytes behind its rate, or behind the node's writes.
	maxLag = 256 << 20
	// fullStep is the size of a step, in bytes, while space is low.
	fullStep = 64 << 20
	// maxInterval bounds the time in which low space goes unnoticed, and the lost time that a step
	// makes up for.
	maxInterval = 200 * time.Millisecond
)

// pace decides the size of each step and the pause after it.
type pace struct {
	last   time.Time // when next was last called
	due    int64     // bytes that the rate calls for; negative if ahead
	growth int64     // bytes written, less those freed since; never negative
	behind bool
}

// next returns the size of the next step in bytes, which may be 0. written counts the bytes that
// the node wrote since the previous call.
func (p *pace) next(now time.Time, written int64, spaceIsLow bool) int64 {
	p.due += int64(min(now.Sub(p.last), maxInterval)) * rate / int64(time.Second)
	p.growth += written
	p.last = now
	p.behind = spaceIsLow || max(p.due, p.growth) > maxLag
	switch {
	case spaceIsLow:
		return fullStep
	case p.behind:
		return maxStep
	case p.due < 0:
		return 0
	}
	return min(max(p.due, minStep), maxStep)
}

// pause returns how long to wait after a step.
func (p *pace) pause(freed int64, took time.Duration) time.Duration {
	p.due -= freed
	p.growth = max(p.growth-freed, 0)
	if p.behind {
		p.due = max(p.due, 0)
		return 0
	}
	untilDue := time.Duration(float64(minStep-p.due)/rate*float64(time.Second)) - took
	return max(vfs.Pause(took), min(untilDue, maxInterval))
}
