package stomp

import (
	"strings"
	"sync"

	"github.com/warrenmq/warren/broker/internal/frontend/stomp/frame"
)

// maxAnswerBytes is the memory of waiting answers above which a connection is not read.
const maxAnswerBytes = 512 << 10

// answer is the outcome of a frame.
type answer struct {
	receipt frame.Header // zero if the client wants none
	queue   string       // that a SEND must reach, or ""
	refusal *refusal     // nil after a success
	known   bool

	cancellation, cancelled bool // the SEND has x-delay-cancel, and has removed a message
}

func (a *answer) size() int {
	const overhead = 64
	size := overhead + len(a.receipt.Value) + len(a.queue)
	if a.refusal != nil {
		size += overhead + len(a.refusal.detail)
	}
	return size
}

// receiptOf returns the header that names a frame in its answer, or a zero one.
func receiptOf(f *frame.Frame) frame.Header {
	if id, ok := f.Lookup("receipt"); ok {
		return frame.Header{Name: "receipt-id", Value: strings.Clone(id)}
	}
	return frame.Header{}
}

// answers sends receipts and errors in the order of their frames. It is safe for concurrent use.
type answers struct {
	writer writer

	mu      sync.Mutex
	sent    uint64 // the number of the last answer that has left waiting
	waiting []answer
	bytes   int
	freed   chan struct{} // closed when bytes is within the limit again; nil unless the reader waits
}

// add appends an answer that is not known yet, and returns its number, which is not 0.
func (q *answers) add(a answer) uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting, q.bytes = append(q.waiting, a), q.bytes+a.size()
	return q.sent + uint64(len(q.waiting))
}

// get returns an answer that has not been resolved.
func (q *answers) get(number uint64) answer {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.waiting[number-q.sent-1]
}

// markCancelled notes that an unresolved SEND was routed. For a cancellation, that means success.
func (q *answers) markCancelled(number uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if number > q.sent {
		q.waiting[number-q.sent-1].cancelled = true
	}
}

// resolve records a frame's outcome, and sends the answers that are due. r is nil for a success, which
// may be recorded repeatedly.
func (q *answers) resolve(number uint64, r *refusal) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if number <= q.sent {
		return
	}
	a := &q.waiting[number-q.sent-1]
	q.bytes -= a.size()
	a.known, a.refusal = true, r
	q.bytes += a.size()
	for len(q.waiting) > 0 && q.waiting[0].known {
		if a = &q.waiting[0]; a.refusal != nil {
			a.refusal.about = a.receipt
			q.writer.sendError(a.refusal)
		} else if a.receipt.Name != "" {
			q.writer.sendReceipt(*a)
		}
		q.bytes -= a.size()
		*a, q.waiting, q.sent = answer{}, q.waiting[1:], q.sent+1
	}
	if len(q.waiting) == 0 {
		q.waiting = nil
	}
	if q.freed != nil && q.bytes <= maxAnswerBytes/2 {
		close(q.freed)
		q.freed = nil
	}
}

// full returns nil if another answer may be added, or else a channel that is closed once it may.
func (q *answers) full() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes > maxAnswerBytes && q.freed == nil {
		q.freed = make(chan struct{})
	}
	return q.freed
}

func (q *answers) isEmpty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting) == 0
}
