package connio

import (
	"sync/atomic"
	"time"
)

// Linger is the least time for which a goroutine without work waits before it exits. It saves a
// busy connection or queue from starting one per message.
const Linger = 100 * time.Millisecond

// Worker wakes a goroutine that exists only while it has work, so that an idle owner keeps no
// stack. The zero value has no goroutine. Safe for concurrent use.
type Worker struct {
	running atomic.Pointer[workerState] // nil without a goroutine
}

type workerState struct {
	signal chan struct{} // capacity 1

	// Only the goroutine uses these fields.
	timer *time.Timer // nil until the first wait
	woken bool        // since the timer was set
}

// Wake makes the goroutine look for work. If it returns true, there is none, and the caller must
// start it. Wake does not block.
func (w *Worker) Wake() (start bool) {
	for {
		s := w.running.Load()
		if s == nil {
			if w.running.CompareAndSwap(nil, &workerState{signal: make(chan struct{}, 1)}) {
				return true
			}
			continue
		}
		select {
		case s.signal <- struct{}{}:
		default:
		}
		if w.running.Load() == s { // otherwise, the goroutine may have missed the signal
			return false
		}
	}
}

// Wait is called by the goroutine when it has no work, and returns true after a Wake. If it returns
// false, the goroutine must exit at once: it has lingered and another may have started, or done is
// closed and none starts again. No other goroutine starts after one exits for a reason of its own.
func (w *Worker) Wait(done <-chan struct{}) (woken bool) {
	s := w.running.Load()
	if s.timer == nil {
		s.timer = time.NewTimer(Linger)
	}
	for {
		select {
		case <-s.signal:
			s.woken = true
			return true
		case <-done:
			return false
		case <-s.timer.C:
		}
		if !s.woken {
			break
		}
		s.woken = false
		s.timer.Reset(Linger)
	}
	s.timer = nil
	w.running.Store(nil)
	select {
	case <-s.signal:
		return w.running.CompareAndSwap(nil, s)
	default:
		return false
	}
}

// Sleep is like Wait, but keeps the goroutine. It returns false after d, or when done is closed.
func (w *Worker) Sleep(d time.Duration, done <-chan struct{}) (woken bool) {
	s := w.running.Load()
	if s.timer == nil {
		s.timer = time.NewTimer(d)
	} else {
		s.timer.Reset(d)
	}
	defer s.timer.Reset(Linger)
	select {
	case <-s.signal:
		return true
	case <-s.timer.C:
	case <-done:
	}
	return false
}
