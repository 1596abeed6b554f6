package holder

import (
	"slices"
	"sync"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
)

// maxDiscards is how many discards a session describes per countDelay.
const maxDiscards = 16

var tooManyDiscards = link.Discard{Reason: "more messages were discarded than the client's node can report"}

// discards collects the reports that accompany a session's counts. No other lock is taken under mu.
type discards struct {
	mu     sync.Mutex
	list   []link.Discard
	lastOp uint64 // of the last notice that had descriptions
}

// ReportDiscard is broker.ReportDiscard. It does not block, and any goroutine may call it.
func ReportDiscard(s *Session, event fsm.MessageEvent, reason string, address ...string) {
	d := &s.discards
	d.mu.Lock()
	switch {
	case len(d.list) > maxDiscards:
	case len(address) == 0 && slices.ContainsFunc(d.list, func(o link.Discard) bool { return o.Address == nil && o.Reason == reason }):
	case len(d.list) == maxDiscards:
		d.list = append(d.list, tooManyDiscards)
	default:
		d.list = append(d.list, link.NewDiscard(event, reason, address))
	}
	d.mu.Unlock()
	s.holder.outbox.countLater(&s.counters)
}

// take returns the reports for the operation op. The session's log, which begins at head, never holds
// the descriptions of two operations, so they do not accumulate while there is no leader.
func (d *discards) take(head, op uint64) []link.Discard {
	d.mu.Lock()
	defer d.mu.Unlock()
	list := d.list
	switch d.list = nil; {
	case list == nil:
	case d.lastOp >= head:
		list = []link.Discard{tooManyDiscards}
	default:
		d.lastOp = op
	}
	return list
}
