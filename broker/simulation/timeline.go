package simulation

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// timeline records what happened to the nodes, so that closed connections can be judged against it.
// It is safe for concurrent use.
type timeline struct {
	mu          sync.Mutex // guards the fields below
	running     map[string]*process
	resumable   map[string]bool // by node: it has been seen at the feature level of resumable sessions
	troubles    []trouble
	leaderships []*leadership
}

// span is a period of time. A zero end means that it has not ended.
type span struct{ start, end time.Time }

func (s span) overlaps(start, end time.Time) bool {
	return !s.start.After(end) && (s.end.IsZero() || !s.end.Before(start))
}

// troubleKind is a way in which a node is impaired.
type troubleKind int

const (
	down     troubleKind = iota // from the start of a stop or crash until the next start
	cut                         // nothing that the node sends reaches peer
	slow                        // its packets or fsyncs are delayed
	stalled                     // its fsyncs block
	restored                    // it replaced its state with a snapshot or a peer's state
	behind                      // it refuses stream consumers, because its replica lags
	wasReset                    // node is a client's host, whose connections were reset
)

type trouble struct {
	span
	kind       troubleKind
	node, peer string
}

// leadership is the period in which a node considered itself the leader.
type leadership struct {
	span
	node    string
	term    uint64
	serving time.Time // when it began to serve clients; zero if it never did
}

func newTimeline() *timeline {
	return &timeline{running: map[string]*process{}, resumable: map[string]bool{}}
}

// begin records the start of a trouble that lasts until end is called.
func (t *timeline) begin(kind troubleKind, node, peer string) {
	t.add(trouble{span{start: time.Now()}, kind, node, peer})
}

// lasts records a trouble of known length.
func (t *timeline) lasts(kind troubleKind, node string, length time.Duration) {
	t.add(trouble{span{time.Now(), time.Now().Add(length)}, kind, node, ""})
}

func (t *timeline) add(tr trouble) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.troubles = append(t.troubles, tr)
}

// end ends the troubles that match.
func (t *timeline) end(match func(trouble) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, tr := range t.troubles {
		if tr.end.IsZero() && match(tr) {
			t.troubles[i].end = time.Now()
		}
	}
}

// started records the start of a process.
func (t *timeline) started(p *process) {
	t.end(func(tr trouble) bool { return (tr.kind == down || tr.kind == behind) && tr.node == p.machine.name })
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running[p.machine.name] = p
}

// watch records the leaderships of a process until it has lost its disk, as every process finally does.
func (t *timeline) watch(p *process) {
	var current *leadership
	for alive := true; alive; {
		elected, announced := p.server.Node().LeadershipChanged(), p.server.Broker().Changed()
		current = t.observe(p, current, p.server.Node().Leadership().Local)
		select {
		case <-elected:
		case <-announced:
		case <-p.gate.off:
			alive = false
		}
	}
	t.observe(p, current, false)
}

// observe updates the record of a process's leadership, and returns it if it continues.
func (t *timeline) observe(p *process, current *leadership, leads bool) *leadership {
	where := p.server.Broker().Where()
	t.mu.Lock()
	defer t.mu.Unlock()
	if current != nil && (!leads || where.Term != current.term || !where.Serving && !current.serving.IsZero()) {
		current.end, current = time.Now(), nil
	}
	if leads && current == nil {
		current = &leadership{span: span{start: time.Now()}, node: p.machine.name, term: where.Term}
		t.leaderships = append(t.leaderships, current)
	}
	if leads && where.Serving && current.serving.IsZero() {
		current.serving = time.Now()
	}
	return current
}

// isResumable reports whether a connection to the node must now be resumable.
func (t *timeline) isResumable(node string) bool {
	t.mu.Lock()
	p, seen := t.running[node], t.resumable[node]
	t.mu.Unlock()
	if seen || p == nil || p.server.Machine().FeatureLevel() < fsm.LevelSessions {
		return seen
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.resumable[node] = true
	return true
}

// logWatcher is a log handler that records the troubles that only a node's log shows.
type logWatcher struct {
	slog.Handler
	timeline *timeline
	node     string
}

func (w logWatcher) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo || w.Handler.Enabled(ctx, level)
}

func (w logWatcher) Handle(ctx context.Context, r slog.Record) error {
	switch r.Message {
	case "restored the state", "replaced the state with a copy from another node":
		w.timeline.lasts(restored, w.node, 0)
	case "too far behind the leader to serve stream consumers":
		w.timeline.begin(behind, w.node, "")
	case "serving stream consumers again":
		w.timeline.end(func(tr trouble) bool { return tr.kind == behind && tr.node == w.node })
	}
	if !w.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return w.Handler.Handle(ctx, r)
}

func (w logWatcher) WithAttrs(attrs []slog.Attr) slog.Handler {
	return logWatcher{w.Handler.WithAttrs(attrs), w.timeline, w.node}
}

func (w logWatcher) WithGroup(name string) slog.Handler {
	return logWatcher{w.Handler.WithGroup(name), w.timeline, w.node}
}
