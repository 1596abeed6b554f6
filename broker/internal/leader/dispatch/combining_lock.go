package dispatch

import (
	"sync"
	"sync/atomic"
)

// combiningLock is a mutex whose holder also runs functions that other goroutines queued with Do. A
// dispatcher holds its lock during disk reads. The goroutine that delivers the results of all
// entries must not wait for those, or every confirm in the cluster would be delayed.
type combiningLock struct {
	mutex sync.Mutex

	waiting atomic.Int32 // number of queued functions that have not finished
	queueMu sync.Mutex   // guards queued
	queued  []func()
}

// Lock acquires the lock and runs the queued functions.
func (l *combiningLock) Lock() {
	l.mutex.Lock()
	l.runQueued()
}

// Unlock runs the queued functions and releases the lock.
func (l *combiningLock) Unlock() {
	for {
		l.runQueued()
		l.mutex.Unlock()
		if l.waiting.Load() == 0 || !l.mutex.TryLock() { // if TryLock fails, the new holder runs the queued functions
			return
		}
	}
}

// Do runs f with the lock held: immediately if the lock is free, and otherwise before the next Lock
// returns. Functions run in the order of the Do calls. Do does not wait for the lock.
func (l *combiningLock) Do(f func()) {
	l.queueMu.Lock()
	l.queued = append(l.queued, f)
	l.waiting.Add(1)
	l.queueMu.Unlock()
	if l.mutex.TryLock() {
		l.Unlock()
	}
}

// runQueued runs the queued functions. The caller holds the mutex.
func (l *combiningLock) runQueued() {
	for l.waiting.Load() > 0 {
		l.queueMu.Lock()
		all := l.queued
		l.queued = nil
		l.queueMu.Unlock()
		for _, f := range all {
			f()
		}
		l.waiting.Add(-int32(len(all)))
	}
}
