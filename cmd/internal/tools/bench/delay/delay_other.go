//go:build !linux

package delay

import (
	"errors"
	"time"
)

// Timer lets one goroutine sleep, with the precision of Go's own timers.
type Timer struct{}

// NewTimer returns a timer, which must be closed.
func NewTimer() (*Timer, error) { return &Timer{}, nil }

// SleepUntil returns when the due time has passed.
func (*Timer) SleepUntil(due time.Time) { time.Sleep(time.Until(due)) }

// Close releases the timer.
func (*Timer) Close() {}

// Fsyncs fails, because it needs seccomp.
func Fsyncs(time.Duration) (stop func(), err error) {
	return nil, errors.New("fsyncs can be delayed only on Linux")
}
