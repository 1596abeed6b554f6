package cluster

import (
	"context"
	"sync"
)

type transferReasonKey struct{}

// WithTransferReason returns a context that makes TransferLeadership log the given reason, a short
// phrase such as "shutdown".
func WithTransferReason(ctx context.Context, reason string) context.Context {
	return context.WithValue(ctx, transferReasonKey{}, reason)
}

func transferReason(ctx context.Context) string {
	if reason, ok := ctx.Value(transferReasonKey{}).(string); ok {
		return "leadership transfer: " + reason
	}
	return "leadership transfer"
}

// changeReasons remembers what this node did to change the leader, until the change is logged. The
// zero value is ready, and it is safe for concurrent use.
type changeReasons struct {
	mu      sync.Mutex
	leaving *intent // why this node gives up its leadership; nil if it does not
}

// intent is the reason for ending a term.
type intent struct {
	term   uint64
	reason string
}

// stepDown records why this node gives up the leadership of a term. Call withdraw if it keeps
// leading after all.
func (r *changeReasons) stepDown(term uint64, reason string) (withdraw func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	mine := &intent{term, reason}
	r.leaving = mine
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.leaving == mine {
			r.leaving = nil
		}
	}
}

// leftBecause returns the reason that stepDown recorded for a term, or "".
func (r *changeReasons) leftBecause(term uint64) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.leaving == nil || r.leaving.term != term {
		return ""
	}
	return r.leaving.reason
}
