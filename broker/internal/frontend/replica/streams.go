// Package replica reads streams from this node's own copy, for consumers that the leader has admitted.
//
// A reader's state is the number of a stream and a sequence. Both mean the same on every node, so it
// continues through leader changes, installed snapshots and repairs. It sees only applied entries.
package replica

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/replay"
	"github.com/warrenmq/warren/fsm"
)

// maxLag is the number of seconds for which this node may lack an entry that the leader has applied.
const maxLag = 10

// Env holds the dependencies of Streams.
type Env struct {
	Machine      *fsm.Machine
	Logger       *slog.Logger
	SinceServed  func() time.Duration // since this node last heard a serving leader
	KnownIndex   func() uint64        // the highest index that the leader is known to have applied
	Unrepairable func(*fsm.CorruptError) bool
}

// Streams wakes and paces the readers of one node. Safe for concurrent use.
type Streams struct {
	env     Env
	began   time.Time
	limits  replay.Limits
	applied atomic.Uint64
	wake    chan struct{} // capacity 1; makes Run report the changes

	mu      sync.Mutex
	watched map[uint64]*watched // by stream
	changed map[*watched]struct{}
	behind  chan struct{} // closed while this node is too far behind
}

// watched is a stream that has readers or publishers on this node.
type watched struct {
	users   int
	grown   chan struct{} // closed and replaced after the stream has changed
	waiting bool          // a reader has taken grown
	deleted bool          // the stream may be gone, and the watchers have not been told
	// watchers are told when the stream may have been deleted.
	watchers map[*func()]struct{}
}

// New returns a Streams, which may be given entries at once. Readers need Attach and Run.
func New() *Streams {
	return &Streams{began: time.Now(), wake: make(chan struct{}, 1), watched: map[uint64]*watched{},
		changed: map[*watched]struct{}{}, behind: make(chan struct{})}
}

// Attach sets the dependencies. Call it once, before Run.
func (s *Streams) Attach(env Env) { s.env = env }

// Applied must be called for each entry that this node applies. It does not block.
func (s *Streams) Applied(a *fsm.Applied) {
	s.applied.Store(a.Index)
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.watched) == 0 {
		return
	}
	for _, number := range a.Grown {
		if w := s.watched[number]; w != nil && w.waiting {
			s.changed[w] = struct{}{}
		}
	}
	for _, number := range a.Deleted {
		if w := s.watched[number]; w != nil {
			w.deleted, s.changed[w] = true, struct{}{}
		}
	}
	if a.Replaced {
		for _, w := range s.watched {
			w.deleted, s.changed[w] = true, struct{}{}
		}
	}
	if len(s.changed) > 0 {
		signal(s.wake)
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Run wakes the readers and measures this node's lag until ctx ends.
func (s *Streams) Run(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var known [maxLag]uint64 // the leader's index at the last ticks
	for ticks := 0; ; {
		select {
		case <-s.wake:
			s.reportChanges()
		case <-tick.C:
			oldest := &known[ticks%maxLag]
			s.setBehind(s.applied.Load() < *oldest)
			*oldest = s.env.KnownIndex()
			ticks++
		case <-ctx.Done():
			return
		}
	}
}

// reportChanges wakes the readers without the lock, because Applied must not wait for thousands.
func (s *Streams) reportChanges() {
	var grown []chan struct{}
	var watchers []func()
	s.mu.Lock()
	for w := range s.changed {
		grown = append(grown, w.grown)
		if w.deleted {
			for watcher := range w.watchers {
				watchers = append(watchers, *watcher)
			}
		}
		w.grown, w.waiting, w.deleted = make(chan struct{}), false, false
	}
	clear(s.changed)
	s.mu.Unlock()
	for _, c := range grown {
		close(c)
	}
	for _, watcher := range watchers {
		watcher()
	}
}

// setBehind logs a change before the readers see it. Only Run calls it.
func (s *Streams) setBehind(behind bool) {
	if behind == s.IsBehind() {
		return
	}
	if behind {
		s.env.Logger.Info("too far behind the leader to serve stream consumers")
	} else {
		s.env.Logger.Info("serving stream consumers again")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if behind {
		close(s.behind)
	} else {
		s.behind = make(chan struct{})
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// IsBehind reports whether this node lacks entries that the leader had applied ten seconds ago.
func (s *Streams) IsBehind() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return isClosed(s.behind)
}

// Watch has deleted called whenever a stream may have been deleted, until stop is called. deleted must
// not block. It may be nil.
func (s *Streams) Watch(stream uint64, deleted func()) (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.watched[stream]
	if w == nil {
		w = &watched{grown: make(chan struct{}), watchers: map[*func()]struct{}{}}
		s.watched[stream] = w
	}
	w.users++
	if deleted != nil {
		w.watchers[&deleted] = struct{}{}
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(w.watchers, &deleted)
		w.users--
		if w.users == 0 {
			delete(s.watched, stream)
		}
	}
}

// signals returns the channels that are closed when a watched stream next changes, and when this node
// is too far behind.
func (s *Streams) signals(stream uint64) (grown, behind <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.watched[stream]
	w.waiting = true
	return w.grown, s.behind
}
