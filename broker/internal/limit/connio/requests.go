package connio

import "sync"

// Limits on requests that wait behind an earlier one. When they are reached, the connection's
// socket is not read.
const (
	maxRequests      = 1024    // per channel
	maxRequestsBytes = 4 << 20 // per channel; a single request always fits
	// maxWaitingBytes limits the bytes of queued requests over all channels of a connection.
	maxWaitingBytes = 16 << 20
	// minWaitingBytes is how many bytes of requests a connection may always queue, even if the
	// shared budget is exhausted.
	minWaitingBytes = 64 << 10
)

// Waiting accounts for the memory of the queued requests on all channels of a connection. The zero
// value is empty and is not charged to a shared budget.
type Waiting struct {
	budget *Budget

	mu    sync.Mutex
	bytes int           // guarded by mu
	freed chan struct{} // closed when bytes shrinks; nil without waiters; guarded by mu
	vhost string        // "" until join; guarded by mu
}

// NewWaiting returns the memory account for a connection's queued requests. Their memory counts
// against budget.
func NewWaiting(budget *Budget) *Waiting { return &Waiting{budget: budget} }

// fits reports whether a request of the given size may be queued. It always may if no bytes are
// queued, because no finishing request would wake a blocked caller. The caller holds mu.
func (w *Waiting) fits(bytes int) bool {
	now := w.bytes + bytes
	return bytes == 0 || w.bytes == 0 || now <= minWaitingBytes ||
		now <= maxWaitingBytes && (w.budget == nil || w.budget.bytes.Load()+int64(bytes) <= w.budget.limit)
}

// add waits until a request of the given size may be queued, and then accounts for it.
func (w *Waiting) add(bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for !w.fits(bytes) {
		if w.freed == nil {
			w.freed = make(chan struct{})
		}
		freed := w.freed
		w.mu.Unlock()
		<-freed
		w.mu.Lock()
	}
	w.adjust(bytes)
}

// adjust changes the charged bytes. The caller holds mu.
func (w *Waiting) adjust(bytes int) {
	w.bytes += bytes
	if w.budget != nil {
		w.budget.bytes.Add(int64(bytes))
	}
	if w.vhost != "" && bytes != 0 {
		w.budget.queued.add(w.vhost, bytes)
	}
}

// join adds an account that has a budget to the total of a vhost.
func (w *Waiting) join(vhost string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	bytes := w.bytes
	w.adjust(-bytes)
	w.vhost = vhost
	w.adjust(bytes)
}

// vhostBytes counts bytes by vhost. The zero value is ready for concurrent use.
type vhostBytes struct {
	mu    sync.Mutex
	bytes map[string]int
}

func (v *vhostBytes) add(vhost string, change int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.bytes == nil {
		v.bytes = map[string]int{}
	}
	v.bytes[vhost] += change
	if v.bytes[vhost] == 0 {
		delete(v.bytes, vhost)
	}
}

func (v *vhostBytes) of(vhost string) int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.bytes[vhost]
}

func (w *Waiting) remove(bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.adjust(-bytes)
	if w.freed != nil {
		close(w.freed)
		w.freed = nil
	}
}

// Requests runs one channel's requests in arrival order, on a goroutine that exists only while
// there is work. The connection's reader passes it the requests that must wait for the log. While
// it is busy, all later frames of the channel must go through it too, so that a publish never
// overtakes an earlier declare.
type Requests struct {
	work   *sync.WaitGroup
	before func()
	shared *Waiting

	mu       sync.Mutex
	progress sync.Cond // broadcast when a request or the goroutine ends; waits on mu
	waiting  []request // guarded by mu
	bytes    int       // memory retained by the waiting and running requests; guarded by mu
	running  bool      // the goroutine that runs the requests exists; guarded by mu
}

// request is a queued request with the memory that it retains, in bytes.
type request struct {
	run   func()
	bytes int
}

// NewRequests returns an empty request queue whose goroutine is added to the wait group work. The
// memory of queued requests is charged to shared, which covers all channels of the connection. If
// before is not nil, it is called ahead of each request and may block, for example until the client
// has read earlier answers.
func NewRequests(work *sync.WaitGroup, shared *Waiting, before func()) *Requests {
	r := &Requests{work: work, shared: shared, before: before}
	r.progress.L = &r.mu
	return r
}

// Busy reports whether a request is running or queued, in which case the next one must go through
// Do. Only the goroutine that calls Do may call it.
func (r *Requests) Busy() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.running
}

// Rest waits until no request is running or queued. Only the goroutine that calls Do may call it.
func (r *Requests) Rest() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.running {
		r.progress.Wait()
	}
}

// Do queues a request that retains the given bytes of memory. It blocks while too much is queued,
// so every request must return eventually, at the latest when the connection closes.
func (r *Requests) Do(bytes int, run func()) {
	r.shared.add(bytes)
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(r.waiting) >= maxRequests || r.bytes > 0 && r.bytes+bytes > maxRequestsBytes {
		r.progress.Wait()
	}
	r.waiting = append(r.waiting, request{run, bytes})
	r.bytes += bytes
	if !r.running {
		r.running = true
		r.work.Go(r.runAll)
	}
}

// runAll runs requests until the queue is empty.
func (r *Requests) runAll() {
	GrowStack()
	for {
		r.mu.Lock()
		if len(r.waiting) == 0 {
			r.running, r.waiting = false, nil
			r.progress.Broadcast()
			r.mu.Unlock()
			return
		}
		next := r.waiting[0]
		r.waiting[0] = request{}
		r.waiting = r.waiting[1:]
		r.mu.Unlock()
		if r.before != nil {
			r.before()
		}
		next.run()
		r.shared.remove(next.bytes)
		r.mu.Lock()
		r.bytes -= next.bytes
		r.progress.Broadcast()
		r.mu.Unlock()
	}
}
