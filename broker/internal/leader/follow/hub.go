// Package follow turns the steps of messages into live traces and spans, for one leadership.
//
// The state machine and the channels report steps to a Hub with their locks held, so the Hub only
// copies them to the bounded inbox of each output. An entry is reported before it can be read, so a
// message's arrival precedes its delivery. Each output filters its steps on its own goroutine, and
// keeps a table of the messages that it follows, because later steps name only queues and sequences.
package follow

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/fsm"
)

const (
	maxTraces        = 16
	maxTracesInVhost = 4
	// MaxBody is the limit of Query.Body.
	MaxBody = 4 << 10
)

// ErrTooMany is the error of a trace that would exceed a limit.
var ErrTooMany = fmt.Errorf("at most %d traces can run in a vhost, and %d in all; end one first", maxTracesInVhost, maxTraces)

// Env holds the dependencies of a Hub.
type Env struct {
	Term       uint64
	SetWatch   func(*fsm.Watch)
	Verify     func(context.Context) error // confirms the leadership
	Consumers  func(queue uint64) int      // called without the locks that reports take
	ExportSpan func(Span)                  // nil for no spans
	SpanRate   int                         // messages per second; 0 for the default
	Dropped    *atomic.Uint64              // counts the steps and messages that a limit omits
}

// Hub distributes steps to the outputs. Safe for concurrent use.
type Hub struct {
	env    Env
	watch  atomic.Pointer[fsm.Watch] // nil without outputs; written with mu held
	closed chan struct{}             // closed by Close, with mu held
	// encoding is held by the trace that is filtering and encoding, so that all traces together use
	// at most one CPU.
	encoding sync.Mutex

	mu      sync.Mutex // guards the following fields and the inboxes; no other lock is taken under it
	traces  []*Trace
	spans   *inbox            // nil without spans
	sampled map[uint64]uint64 // for each queue, the highest sequence that spans may follow
	bytes   int               // of all inboxes
	serial  uint64            // the last number given to a message without an ID
	batches [4]batch          // by number; more than can be in flight
}

// batch describes a proposed log entry.
type batch struct {
	number   uint64
	proposed time.Time
	clients  []*Client // by command
}

// New returns a Hub without outputs.
func New(env Env) *Hub { return &Hub{env: env, closed: make(chan struct{})} }

// Start begins to export spans, if there is an exporter, on a goroutine that ends with ctx.
func (h *Hub) Start(ctx context.Context, start func(func())) {
	if h.env.ExportSpan == nil {
		return
	}
	in := newInbox()
	h.mu.Lock()
	h.spans, h.sampled = in, map[uint64]uint64{}
	h.updateWatch()
	h.mu.Unlock()
	start(func() { newSpanBuilder(&h.env).run(ctx, in.ready, func() arrivals { return h.take(in) }) })
}

// Close ends the reports of the state machine, and all traces.
func (h *Hub) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.traces, h.spans = nil, nil
	h.updateWatch()
	close(h.closed)
}

// Active reports whether any step is wanted. h may be nil.
func (h *Hub) Active() bool { return h != nil && h.watch.Load() != nil }

// updateWatch tells the state machine what the outputs need. The caller holds mu.
func (h *Hub) updateWatch() {
	select {
	case <-h.closed: // the machine may have the Watch of a later leadership
		return
	default:
	}
	w := &fsm.Watch{Term: h.env.Term, Vhosts: map[uint64][]string{}, Report: h.applied}
	for _, t := range h.traces {
		w.Vhosts[t.vhost] = append(w.Vhosts[t.vhost], t.query.Queue, t.query.Exchange)
	}
	if h.spans != nil {
		w.Selects = isSampled
	} else if len(h.traces) == 0 {
		w = nil
	}
	h.watch.Store(w)
	h.env.SetWatch(w)
}

// Open starts a trace in the viewer's vhost. The caller must call its method Run.
func (h *Hub) Open(v *Viewer, q Query) (*Trace, error) {
	if err := v.permitQuery(&q); err != nil {
		return nil, err
	}
	t := newTrace(h, v, q)
	h.mu.Lock()
	defer h.mu.Unlock()
	inVhost := 0
	for _, other := range h.traces {
		if other.vhost == t.vhost {
			inVhost++
		}
	}
	if inVhost == maxTracesInVhost || len(h.traces) == maxTraces {
		return nil, ErrTooMany
	}
	h.traces = append(h.traces, t)
	h.updateWatch()
	return t, nil
}

func (h *Hub) remove(t *Trace) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.bytes -= t.inbox.bytes
	h.traces = slices.DeleteFunc(h.traces, func(other *Trace) bool { return other == t })
	h.updateWatch()
}
