// Package largebody keeps large message bodies within the memory budget. It derives the size limits,
// admits uploads, and evicts the connections whose incomplete messages block other clients.
//
// A Gate's lock may be held while a connio.Pool's is taken, and never while a session is evicted.
package largebody

import (
	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/fsm"
)

const (
	// largeShare gives 1/largeShare of the memory budget to large bodies that are being received, and
	// as much to those that are being delivered. Each needs its own size once.
	largeShare = 4
	// copiedShare limits a request that is copied several times before it is logged to
	// 1/copiedShare of the memory budget.
	copiedShare = 16
	// baseMemory is what a node uses without large bodies, in bytes. It lowers the limits of budgets
	// below twice its size.
	baseMemory = 48 << 20
	// maxInlineTransaction bounds InlineTransactionBytes, because a large log entry delays all clients.
	maxInlineTransaction = 8 << 20
)

// Limits derives the limits on message sizes from the smallest memory budget in the cluster.
type Limits struct {
	node   string // the node that has the budget
	budget uint64 // bytes; 0 means no limits
}

// CurrentLimits returns the limits for the budgets that the controller knows now.
func CurrentLimits(c *flow.Controller) (l Limits) {
	l.node, l.budget = c.SmallestBudget()
	return l
}

// share returns 1/divisor of the budget, in bytes.
func (l Limits) share(divisor uint64) uint64 {
	usable := min(l.budget, 2*(max(l.budget, baseMemory*4/3)-baseMemory))
	return usable / divisor
}

// check refuses a size above 1/divisor of the budget. The text fits an AMQP reply, and names a budget
// for final bytes, which is the most that size can still grow to.
func (l Limits) check(what string, size, final, divisor uint64, remedy string) error {
	limit := max(l.share(divisor), fsm.MaxInlineBody)
	if l.budget == 0 || size <= limit {
		return nil
	}
	needed := max(final*divisor, final*divisor/2+baseMemory)
	return failure.Errorf(fsm.ContentTooLarge, "CONTENT_TOO_LARGE - %s of %d bytes exceeds the limit of %d for a memory budget of "+
		"%d MiB (node '%.32s'); %s raise --memory to %dMiB",
		what, size, limit, l.budget>>20, l.node, remedy, (needed+1<<20-1)>>20)
}

// CheckBody checks the size of one message body.
func (l Limits) CheckBody(size uint64) error {
	if size > fsm.MaxBody {
		return failure.Errorf(fsm.ContentTooLarge, "CONTENT_TOO_LARGE - a body of %d bytes is larger than the maximum of %d", size, fsm.MaxBody)
	}
	return l.check("a message", size, size, largeShare, "send smaller messages or")
}

// checkUploads checks the total size of the uploads that one session has open.
func (l Limits) checkUploads(size uint64) error {
	return l.check("unfinished messages: a total", size, max(size, fsm.MaxUploadBytes), largeShare,
		"send or commit fewer at once or, for any size,")
}

// CheckTransaction checks the size of a transaction, without the bodies that it has uploaded.
func (l Limits) CheckTransaction(size uint64) error {
	return l.check("a transaction", size, max(size, fsm.MaxTransactionBytes), copiedShare,
		"commit more often or, for any size,")
}

// CheckRequest checks the size of an HTTP request that contains a message.
func (l Limits) CheckRequest(size uint64) error {
	return l.check("a request", size, size, copiedShare, "publish over AMQP or")
}

// TransactionCopies returns how many queued copies one transaction may make, or 0 for any number.
func (l Limits) TransactionCopies() int64 {
	const copyBytes = 64 // in the index, and in the snapshot that writes the copy
	return int64(l.share(largeShare) / copyBytes)
}

// InlineTransactionBytes returns the size from which a transaction should upload further bodies.
func (l Limits) InlineTransactionBytes() int64 {
	if l.budget == 0 {
		return fsm.MaxTransactionBytes
	}
	return int64(min(l.share(copiedShare)/4, maxInlineTransaction))
}
