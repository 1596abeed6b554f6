package vfs

import (
	"fmt"
	"sync"
	"time"
)

// checksPerLimit is the number of periodic checks that a call may outlast before it counts as hung.
// Counting checks instead of time avoids blaming the disk when the whole process was paused.
const checksPerLimit = 8

// removeAllFactor is how many times longer than other calls RemoveAll may take before it counts as
// hung, because it may delete many files.
const removeAllFactor = 10

// Watch is a file system that detects hung calls. It is safe for concurrent use.
type Watch struct {
	FS
	limit time.Duration

	mu      sync.Mutex // guards running and err
	running map[*watched]struct{}
	err     error

	hung chan struct{} // closed when the first hang is detected
	stop chan struct{} // closed by Stop
	done chan struct{} // closed when the monitor goroutine exits
}

type watched struct {
	op     Op
	name   string
	checks int
}

// NewWatch wraps fs and starts a goroutine that reports any call that takes longer than limit as
// hung. Call Stop to end the goroutine.
func NewWatch(fs FS, limit time.Duration) *Watch {
	w := &Watch{limit: limit, running: map[*watched]struct{}{}, hung: make(chan struct{}), stop: make(chan struct{}), done: make(chan struct{})}
	w.FS = Hook(fs, w.around)
	go w.monitor()
	return w
}

// Hung returns a channel that is closed when a call hangs. Err then identifies the call.
func (w *Watch) Hung() <-chan struct{} { return w.hung }

// Err describes the first hung call. It returns nil if there has been none.
func (w *Watch) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// Stop ends the monitoring. The file system remains usable.
func (w *Watch) Stop() {
	close(w.stop)
	<-w.done
}

func (w *Watch) around(op Op, name string, size int, call func(int) error) error {
	c := &watched{op: op, name: name}
	w.mu.Lock()
	w.running[c] = struct{}{}
	w.mu.Unlock()
	defer func() {
		w.mu.Lock()
		delete(w.running, c)
		w.mu.Unlock()
	}()
	return call(size)
}

func (w *Watch) monitor() {
	defer close(w.done)
	tick := time.NewTicker(w.limit / checksPerLimit)
	defer tick.Stop()
	for {
		select {
		case <-w.stop:
			return
		case <-tick.C:
		}
		w.mu.Lock()
		for c := range w.running {
			c.checks++
			maxChecks := checksPerLimit
			if c.op == OpRemoveAll {
				maxChecks *= removeAllFactor
			}
			if c.checks > maxChecks && w.err == nil {
				w.err = fmt.Errorf("%s %s has hung for %v: the disk is not responding", c.op, c.name, w.limit*time.Duration(maxChecks/checksPerLimit))
				close(w.hung)
			}
		}
		w.mu.Unlock()
	}
}
