package watchdog

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// DefaultLimit is the time limit for one store call if Options.Limit is zero. A node sets its own
// limit; see cluster.DefaultDiskTimeout.
const DefaultLimit = 2 * time.Second

// maxInterval is the longest time between two checks. A pause of the process, however long, is
// charged to the disk for at most twice this time.
const maxInterval = 100 * time.Millisecond

// Options configures a Watchdog. Zero values select the defaults.
type Options struct {
	Limit time.Duration // a call that takes this long counts as failed
	// OnFailure is called once, in its own goroutine, and should terminate the process. It must not
	// call Close.
	OnFailure func(error)
	// Stopped is closed when the node is stopping and no longer communicates with other nodes. It
	// releases the failed store calls that the watchdog is blocking (see Watchdog.Hold). If it is
	// nil, only Close releases them.
	Stopped <-chan struct{}
	// Observe, if set, receives the duration of each write. It must not block.
	Observe func(op string, d time.Duration)
}

// Watchdog monitors the calls of one or more stores. After the first failure, every later call
// returns that failure.
type Watchdog struct {
	opt Options

	mu      sync.Mutex // guards the fields in this group
	running map[*activeCall]struct{}
	spare   []*activeCall // free list, bounded by the peak number of concurrent calls
	err     error
	closed  bool
	elapsed time.Duration // the process's running time, excluding pauses, at the last tick
	ticked  time.Time
	tick    *time.Ticker
	idle    bool // tick is stopped until the next call

	raftStarted atomic.Bool // set by Run

	stop      chan struct{} // closed by Close
	done      sync.WaitGroup
	closeOnce sync.Once
}

type call struct {
	op      string
	write   bool // report the duration to Observe
	inParts bool // the time limit applies to each disk operation, not to the whole call
}

type activeCall struct {
	call
	start time.Duration // the process's running time, excluding pauses, when the call began
}

// New starts a watchdog; Close stops it.
func New(opt Options) *Watchdog {
	if opt.Limit == 0 {
		opt.Limit = DefaultLimit
	}
	w := &Watchdog{opt: opt, running: map[*activeCall]struct{}{}, ticked: time.Now(), stop: make(chan struct{})}
	w.tick = time.NewTicker(w.interval())
	w.done.Add(1)
	go w.watch()
	return w
}

// Close stops the watchdog and waits for a running OnFailure to return. Later failures do not call
// OnFailure.
func (w *Watchdog) Close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.closeOnce.Do(func() { close(w.stop) })
	w.done.Wait()
}

// Run tells the watchdog that Raft has started. From then on, the wrapped stores withhold errors
// that would make Raft panic; see Hold.
func (w *Watchdog) Run() { w.raftStarted.Store(true) }

// Hold blocks a failed store call until the node is being stopped, and returns true. Before Raft
// has started (see Run), it returns false immediately, so that startup code receives the error.
func (w *Watchdog) Hold() bool {
	if !w.raftStarted.Load() {
		return false
	}
	select {
	case <-w.opt.Stopped:
	case <-w.stop:
	}
	return true
}

// Err returns the first failure, or nil.
func (w *Watchdog) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// Oldest returns the disk operation that has been running for the longest time, and that time
// without pauses of the process. The duration is zero if none is running.
func (w *Watchdog) Oldest() (op string, running time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.now()
	for c := range w.running {
		if d := now - c.start; d > running && !c.inParts {
			op, running = c.op, d
		}
	}
	return op, running
}

// watch checks the running calls at least eight times per Limit, so a hang is detected at most
// Limit/8 late.
func (w *Watchdog) watch() {
	defer w.done.Done()
	defer w.tick.Stop()
	for {
		select {
		case <-w.stop:
			return
		case <-w.tick.C:
		}
		w.mu.Lock()
		w.elapsed, w.ticked = w.now(), time.Now()
		if w.idle = len(w.running) == 0; w.idle {
			w.tick.Stop()
		}
		for c := range w.running {
			if d := w.elapsed - c.start; d >= w.opt.Limit && !c.inParts {
				w.fail(fmt.Errorf("%s has hung for %v: the disk is not responding", c.op, d.Round(time.Millisecond)))
			}
		}
		w.mu.Unlock()
	}
}

// interval returns the time between two checks.
func (w *Watchdog) interval() time.Duration { return min(w.opt.Limit/8, maxInterval) }

// now returns how long the process has been running, excluding pauses. A tick that is very late
// means that the whole process was paused, for example by a suspended VM, and that time must not be
// charged to the disk. The caller holds mu.
func (w *Watchdog) now() time.Duration {
	return w.elapsed + min(time.Since(w.ticked), 2*w.interval())
}

// fail records and reports the first failure. The caller holds mu.
func (w *Watchdog) fail(err error) {
	if w.err != nil {
		return
	}
	w.err = fmt.Errorf("storage is disabled until this node restarts: %w", err)
	if w.opt.OnFailure != nil && !w.closed {
		w.done.Add(1)
		go func(err error) {
			defer w.done.Done()
			w.opt.OnFailure(err)
		}(w.err)
	}
}

// do runs f under the time limit. An error from f fails the watchdog unless expected accepts it. A
// call that returns after the watchdog has failed returns that failure, even if f succeeded.
func (w *Watchdog) do(what call, expected func(error) bool, f func() error) error {
	w.mu.Lock()
	if w.err != nil {
		defer w.mu.Unlock()
		return w.err
	}
	if w.idle {
		w.idle, w.ticked = false, time.Now()
		w.tick.Reset(w.interval())
	}
	var c *activeCall
	if n := len(w.spare); n > 0 {
		c, w.spare = w.spare[n-1], w.spare[:n-1]
	} else {
		c = new(activeCall)
	}
	*c = activeCall{what, w.now()}
	w.running[c] = struct{}{}
	w.mu.Unlock()
	err := f()
	w.mu.Lock()
	defer w.mu.Unlock()
	d := w.now() - c.start
	delete(w.running, c)
	w.spare = append(w.spare, c)
	switch {
	case w.err != nil:
		return w.err
	case err != nil && !expected(err):
		w.fail(fmt.Errorf("%s: %w", what.op, err))
	case d >= w.opt.Limit && !what.inParts:
		w.fail(fmt.Errorf("%s took %v", what.op, d.Round(time.Millisecond)))
		return w.err
	}
	if what.write && w.opt.Observe != nil {
		w.opt.Observe(what.op, d)
	}
	return err
}

func never(error) bool { return false }

func always(error) bool { return true }

// Part applies the time limit to one disk operation inside a store call. The store handles the
// operation's error, so an error alone does not fail the watchdog. There is no limit before Raft
// has started, when the log is read in large pieces, or after a failure, when the store is only
// being closed.
func (w *Watchdog) Part(op string, part func() error) error {
	if !w.raftStarted.Load() || w.Err() != nil {
		return part()
	}
	return w.do(call{op: op}, always, part)
}

// Do monitors a write that is not part of Raft's store interfaces. An error fails the watchdog, but
// the time limit applies only to the Part calls that the write makes.
func (w *Watchdog) Do(op string, write func() error) error {
	return w.do(call{op: op, write: true, inParts: true}, never, write)
}

// Log wraps a log store so that its calls are monitored. The result reports IsMonotonic if s does.
func (w *Watchdog) Log(s raft.LogStore) raft.LogStore { return &logStore{w, s, false} }

// LogInParts is like Log, but times each disk operation separately; the store must wrap each one in
// Part. A slow append of several steps is then not mistaken for a hang. Starting a segment takes
// five steps, whose sum could otherwise stop all nodes at the same log entry.
func (w *Watchdog) LogInParts(s raft.LogStore) raft.LogStore { return &logStore{w, s, true} }

// Stable wraps a stable store so that its calls are monitored.
func (w *Watchdog) Stable(s raft.StableStore) raft.StableStore { return &stableStore{w, s} }
