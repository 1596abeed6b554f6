package broker

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/flow"
	"github.com/warrenmq/warren/fsm"
)

const (
	// incompleteDivisor limits the incomplete messages of all connections to 1/incompleteDivisor of
	// the memory watermark or of fsm.MaxUploadBytes, whichever is smaller.
	incompleteDivisor = 4
	// stallTimeout is how long a connection's incomplete messages may make no progress before it is
	// closed. It applies only while memory is short and incomplete messages exceed their share of
	// it.
	stallTimeout = 10 * time.Second
)

// incompleteUsage tracks the memory of a connection's partly received messages and open
// transactions.
type incompleteUsage struct {
	partial atomic.Int64 // bytes buffered by the front end
	uploads sessionUploads

	// Only the maintenance goroutine uses these fields.
	bytes uint64        // bytes buffered by the front end plus those uploaded to the replicated state
	since time.Duration // when bytes last changed, measured from the start of the leadership
}

// Unfinished adds bytes, which may be negative, to the memory that the front end uses for the
// session's partly received messages and open transactions.
func (s *Session) Unfinished(bytes int64) { s.incomplete.partial.Add(bytes) }

// endStalled closes connections whose incomplete messages make no progress while other clients wait
// for their memory. Even well-behaved clients can deadlock this way. It closes the longest-stalled
// connections first, and no more than necessary.
func (l *leadership) endStalled(sessions []*Session) {
	b, now := l.broker, l.age()
	limit := uint64(fsm.MaxUploadBytes)
	if bound := b.config.Watermarks.MaxMemory; bound > 0 {
		limit = min(limit, bound)
	}
	limit /= incompleteDivisor
	var total uint64
	var stalled []*Session
	for _, s := range sessions {
		select {
		case <-s.ended:
			continue
		default:
		}
		u := &s.incomplete
		if bytes := uint64(u.partial.Load()) + b.machine.UploadBytes(s.ID); bytes != u.bytes {
			u.bytes, u.since = bytes, now
		}
		total += u.bytes
		if u.bytes > 0 && !s.operator && now-u.since >= stallTimeout {
			stalled = append(stalled, s)
		}
	}
	if total <= limit || b.flow.Low()&flow.Memory == 0 && b.machine.Totals().UploadBytes <= fsm.MaxUploadBytes/2 {
		return
	}
	slices.SortStableFunc(stalled, func(x, y *Session) int {
		return cmp.Compare(x.incomplete.since, y.incomplete.since)
	})
	for _, s := range stalled {
		if total <= limit {
			return
		}
		total -= s.incomplete.bytes
		reason := fmt.Sprintf("incomplete messages on this connection made no progress for %d s, and other clients "+
			"need the %d KiB that they use",
			(now-s.incomplete.since)/time.Second, s.incomplete.bytes>>10)
		b.log.Warn("closing connection", "connection", s.Name(), "peer", s.Client.Peer, "reason", reason)
		s.end(reason)
	}
}
