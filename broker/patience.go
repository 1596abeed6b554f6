package broker

import (
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// ackLinger is how long acknowledgements wait to share an entry with other commands. If the leader
// crashes meanwhile, their messages are redelivered, as they are for acknowledgements in flight.
const ackLinger = 10 * time.Millisecond

// publishLinger is the minimum interval between entries that contain only pipelined publishes.
const publishLinger = 2 * time.Millisecond

// linger delays entries that would contain only commands that no client is waiting for:
// acknowledgements and pipelined publishes. Every entry costs an fsync on every node and wakes a
// dozen goroutines. Without lingering, traffic of single messages would need several times as many
// entries, each delaying the next. Guarded by the proposer's mu.
type linger struct {
	urgent       int       // queued submissions that must not linger
	flushing     bool      // cut the queued submissions without further delay
	oldestAck    time.Time // arrival of the oldest queued acknowledgement; zero if none
	lastSettle   time.Time // when a consumer last settled messages
	ackTimer     *time.Timer
	pipelined    bool        // pipelined publishes are queued
	lastCut      time.Time   // when the last entry was cut
	publishTimer *time.Timer // fires after publishLinger; nil unless running
}

// mayLinger reports whether a submission can be delayed because no client is waiting for it.
func (s *submission) mayLinger() bool {
	return s.pipelined || s.lazy || s.settling != nil && s.settling.kind == fsm.Acknowledge
}

// settles reports whether a submission settles deliveries. A transaction is assumed to.
func (s *submission) settles() bool {
	switch s.command.(type) {
	case *fsm.Settle, *fsm.Transaction:
		return true
	}
	return s.settling != nil
}

// pipeline estimates how many publishes a client sends without waiting for confirms. Guarded by the
// proposer's mu.
type pipeline struct {
	unconfirmed int       // publishes submitted and not finished
	depth       int       // recent maximum of unconfirmed
	since       time.Time // when depth was last reset
}

// activityWindow is how long the proposer remembers a client's pipeline depth, and that messages
// were consumed.
const activityWindow = time.Second

// addPublish counts a publish and reports whether its client is expected to publish more before the
// confirm, because it recently had more publishes unconfirmed. A client at its recent maximum may
// have filled its window and be waiting.
func (w *pipeline) addPublish(now time.Time) bool {
	w.unconfirmed++
	if now.Sub(w.since) > activityWindow {
		w.since, w.depth = now, 0
	}
	if w.unconfirmed < w.depth {
		return true
	}
	w.depth = w.unconfirmed
	return false
}

// isRPC reports whether a publish looks like an RPC request or reply, which is sensitive to
// latency.
func (s *submission) isRPC() bool {
	properties := amqp091.PropertyBytes(s.publish.Properties)
	return properties.Has(amqp091.PropertyReplyTo) || properties.Has(amqp091.PropertyCorrelationID)
}

// pipelinedDue reports whether queued pipelined publishes have lingered long enough. If they have
// not, it arms a timer for the remaining time. The caller holds mu.
func (p *proposer) pipelinedDue() bool {
	w := &p.linger
	if !w.pipelined {
		return false
	}
	left := publishLinger - time.Since(w.lastCut)
	if left > 0 && w.publishTimer == nil {
		w.publishTimer = time.AfterFunc(left, func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			w.publishTimer = nil
			p.ready.Signal()
		})
	}
	return left <= 0
}

// noteSubmission updates the linger state for a new submission. The caller holds mu.
func (p *proposer) noteSubmission(s *submission) {
	w := &p.linger
	if s.settles() {
		w.lastSettle = time.Now()
	}
	if s.pipelined {
		w.pipelined = true
		return
	}
	if !s.mayLinger() {
		w.urgent++
		return
	}
	if !w.oldestAck.IsZero() {
		return
	}
	w.oldestAck = time.Now()
	if w.ackTimer == nil {
		w.ackTimer = time.AfterFunc(ackLinger, p.onAckTimer)
	}
}

// onAckTimer flushes acknowledgements that have lingered long enough. The timer is not reset for
// each entry, so it is rearmed here if it fired early.
func (p *proposer) onAckTimer() {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := &p.linger
	w.ackTimer = nil
	if p.closed || w.oldestAck.IsZero() {
		return
	}
	if left := ackLinger - time.Since(w.oldestAck); left > 0 {
		w.ackTimer = time.AfterFunc(left, p.onAckTimer)
		return
	}
	p.flush()
}

// flush ends the linger time of all queued submissions, because a caller has started to wait. The
// caller holds mu.
func (p *proposer) flush() {
	p.linger.flushing = len(p.active) > 0
	if p.due() {
		p.ready.Signal()
	}
}
