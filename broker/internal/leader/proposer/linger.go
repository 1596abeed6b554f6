package proposer

import (
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// ackLinger is how long acknowledgements wait to share an entry with other commands. If the leader
// crashes meanwhile, their messages are redelivered, as they are for acknowledgements in flight.
const ackLinger = 10 * time.Millisecond

// publishLinger is the minimum interval between log entries that contain only publishes whose
// clients are not waiting for the confirms.
const publishLinger = 2 * time.Millisecond

// linger delays entries that would contain only commands that no client is waiting for:
// acknowledgements, and publishes whose client continues without their confirms. Every entry costs
// an fsync on every node and wakes a dozen goroutines. Without the delay, traffic of single
// messages would need several times as many entries, each delaying the next. Guarded by the
// proposer's mu.
type linger struct {
	urgent       int       // number of queued submissions that must not be delayed
	flushing     bool      // propose the queued submissions without further delay
	oldestAck    time.Time // arrival of the oldest queued acknowledgement; zero if none
	lastSettle   time.Time // when a consumer last settled messages
	ackTimer     *time.Timer
	pipelined    bool        // publishes are queued whose clients are not waiting for confirms
	lastCut      time.Time   // when the last log entry was assembled
	publishTimer *time.Timer // fires after publishLinger; nil unless running
}

// mayLinger reports whether a submission can be delayed because no client is waiting for it.
func (s *Submission) mayLinger() bool {
	return s.pipelined || s.Lazy || s.Settlement != nil && s.Settlement.Kind() == fsm.Acknowledge
}

// settles reports whether a submission settles deliveries. It assumes that every transaction does.
func (s *Submission) settles() bool {
	switch s.Command.(type) {
	case *fsm.Settle, *fsm.Transaction:
		return true
	}
	return s.Settlement != nil
}

// pipeline estimates how many publishes a client sends without waiting for confirms. Guarded by the
// proposer's mu.
type pipeline struct {
	unconfirmed int       // publishes submitted and not finished
	depth       int       // recent maximum number of unconfirmed publishes
	since       time.Time // when depth was last reset
}

// activityWindow is how long the proposer remembers a client's maximum number of unconfirmed
// publishes, and how long after a settlement it regards messages as being consumed.
const activityWindow = time.Second

// addPublish counts a publish and reports whether its client is expected to publish more before the
// confirm, because it recently had more publishes unconfirmed. A client at its recent maximum may
// have filled its window and be waiting.
func (p *pipeline) addPublish(now time.Time) bool {
	p.unconfirmed++
	if now.Sub(p.since) > activityWindow {
		p.since, p.depth = now, 0
	}
	if p.unconfirmed < p.depth {
		return true
	}
	p.depth = p.unconfirmed
	return false
}

// isRPC reports whether a publish looks like an RPC request or reply, which is sensitive to
// latency.
func (s *Submission) isRPC() bool {
	properties := amqp091.PropertyBytes(s.Publish.Properties)
	return properties.Has(amqp091.PropertyReplyTo) || properties.Has(amqp091.PropertyCorrelationID)
}

// pipelinedDue reports whether publishes that were delayed to share a log entry have waited long
// enough. If they have not, it arms a timer for the remaining time. The caller holds mu.
func (p *Proposer) pipelinedDue() bool {
	l := &p.linger
	if !l.pipelined {
		return false
	}
	left := publishLinger - time.Since(l.lastCut)
	if left > 0 && l.publishTimer == nil {
		l.publishTimer = time.AfterFunc(left, func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			l.publishTimer = nil
			p.ready.Signal()
		})
	}
	return left <= 0
}

// noteSubmission records whether a new submission may be delayed, and starts the timer for a
// delayed acknowledgement. The caller holds mu.
func (p *Proposer) noteSubmission(s *Submission) {
	l := &p.linger
	if s.settles() {
		l.lastSettle = time.Now()
	}
	if s.pipelined {
		l.pipelined = true
		return
	}
	if !s.mayLinger() {
		l.urgent++
		return
	}
	if !l.oldestAck.IsZero() {
		return
	}
	l.oldestAck = time.Now()
	if l.ackTimer == nil {
		l.ackTimer = time.AfterFunc(ackLinger, p.onAckTimer)
	}
}

// onAckTimer flushes acknowledgements that have lingered long enough. The timer is not reset for
// each entry, so it is rearmed here if it fired early.
func (p *Proposer) onAckTimer() {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := &p.linger
	l.ackTimer = nil
	if p.closed || l.oldestAck.IsZero() {
		return
	}
	if left := ackLinger - time.Since(l.oldestAck); left > 0 {
		l.ackTimer = time.AfterFunc(left, p.onAckTimer)
		return
	}
	p.flush()
}

// flush stops delaying the queued submissions, because a caller has started to wait for them. The
// caller holds mu.
func (p *Proposer) flush() {
	p.linger.flushing = len(p.active) > 0
	if p.due() {
		p.ready.Signal()
	}
}
