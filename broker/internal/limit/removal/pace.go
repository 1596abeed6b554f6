package removal

import "time"

const (
	baseRate = 192 << 20 // bytes freed per second, in addition to as many as the node writes
	minStep  = 1 << 20   // bytes
	maxStep  = 8 << 20   // bytes; a step exceeds minStep only to keep up
	// With more than maxLag bytes overdue, or while space is low, steps have fullStep bytes and no
	// pauses.
	maxLag   = 256 << 20
	fullStep = 64 << 20
	// maxPause bounds the time in which low space goes unnoticed.
	maxPause = 100 * time.Millisecond
)

// pace decides the size of each step and the pause after it.
type pace struct {
	due       int64 // bytes that should have been freed by now; negative if ahead
	last      time.Time
	fullSpeed bool
}

// next returns the size of the next step in bytes, which may be 0. written counts the bytes that
// the node wrote since the previous call.
func (p *pace) next(now time.Time, written int64, spaceIsLow bool) int64 {
	// Time in which the process or the disk stood still is not made up for.
	p.due += written + int64(min(now.Sub(p.last), 2*maxPause))*baseRate/int64(time.Second)
	p.last = now
	p.fullSpeed = spaceIsLow || p.due > maxLag
	switch {
	case p.fullSpeed:
		return fullStep
	case p.due < 0:
		return 0
	}
	return min(max(p.due, minStep), maxStep)
}

// pause returns how long to wait after a step. It is at least as long as the step took, which
// leaves a busy disk to the log for half of the time.
func (p *pace) pause(freed int64, took time.Duration) time.Duration {
	p.due -= freed
	if p.fullSpeed {
		p.due = max(p.due, 0)
		return 0
	}
	untilDue := time.Duration(float64(minStep-p.due) / baseRate * float64(time.Second))
	return min(max(took, untilDue-took), maxPause)
}
