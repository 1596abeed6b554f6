package broker

import (
	"github.com/warrenmq/warren/broker/internal/connio"
	"github.com/warrenmq/warren/fsm"
)

const (
	// largeShare gives 1/largeShare of the memory budget to large bodies that are being received, and
	// as much to those that are being delivered. Each needs its own size once.
	largeShare = 4
	// copiedShare limits a request that is copied several times on its way into the log to
	// 1/copiedShare of the memory budget.
	copiedShare = 16
	// baseMemory is what a node uses without large bodies, in bytes. It lowers the limits of budgets
	// below twice its size.
	baseMemory = 48 << 20
	// maxInlineTransaction bounds InlineTransactionBytes, because a large log entry delays all clients.
	maxInlineTransaction = 8 << 20
)

// sizeLimits derives the limits on message sizes from the smallest memory budget in the cluster.
type sizeLimits struct {
	node   string // the node that has the budget
	budget uint64 // bytes; 0 means no limits
}

func (b *Broker) sizeLimits() (l sizeLimits) {
	l.node, l.budget = b.flow.SmallestBudget()
	return l
}

// share returns 1/divisor of the budget, in bytes.
func (l sizeLimits) share(divisor uint64) uint64 {
	usable := min(l.budget, 2*(max(l.budget, baseMemory*4/3)-baseMemory))
	return usable / divisor
}

// check refuses a size above 1/divisor of the budget. The text fits an AMQP reply.
func (l sizeLimits) check(what string, size, divisor uint64, remedy string) error {
	limit := max(l.share(divisor), fsm.MaxInlineBody)
	if l.budget == 0 || size <= limit {
		return nil
	}
	needed := max(size*divisor, size*divisor/2+baseMemory)
	return errorf(fsm.ContentTooLarge, "CONTENT_TOO_LARGE - %s of %d bytes exceeds the limit of %d for a memory budget of "+
		"%d MiB (node '%.32s'); %s or raise --memory to %dMiB",
		what, size, limit, l.budget>>20, l.node, remedy, (needed+1<<20-1)>>20)
}

func (l sizeLimits) checkBody(size uint64) error {
	if size > fsm.MaxBody {
		return errorf(fsm.ContentTooLarge, "CONTENT_TOO_LARGE - a body of %d bytes is larger than the maximum of %d", size, fsm.MaxBody)
	}
	return l.check("a message", size, largeShare, "send smaller messages")
}

// checkUploads checks the total size of the uploads that one session has open.
func (l sizeLimits) checkUploads(size uint64) error {
	return l.check("a connection's unfinished messages: a total", size, largeShare, "send or commit fewer at once")
}

// CheckBodySize returns an error with the code fsm.ContentTooLarge if a message body of the given
// size does not fit the memory budget. A follower knows only its own budget, so the leader may
// still refuse the body.
func (b *Broker) CheckBodySize(bytes uint64) error { return b.sizeLimits().checkBody(bytes) }

// CheckTransactionSize is like CheckBodySize for a transaction, without the bodies that it has
// uploaded in parts.
func (b *Broker) CheckTransactionSize(bytes uint64) error {
	if bytes <= fsm.MaxInlineBody {
		return nil
	}
	return b.sizeLimits().check("a transaction", bytes, copiedShare, "commit more often")
}

// InlineTransactionBytes returns the size from which a transaction should upload further bodies in
// parts. It is well below the limit of CheckTransactionSize.
func (b *Broker) InlineTransactionBytes() int64 {
	l := b.sizeLimits()
	if l.budget == 0 {
		return fsm.MaxTransactionBytes
	}
	return int64(min(l.share(copiedShare)/4, maxInlineTransaction))
}

// CheckRequestSize is like CheckBodySize for an HTTP request that contains a message.
func (b *Broker) CheckRequestSize(bytes uint64) error {
	return b.sizeLimits().check("a request", bytes, copiedShare, "publish over AMQP")
}

// newDeliveryPool returns the Pool for the large bodies that the leader has read for clients of any
// node, or nil without a memory budget.
func (b *Broker) newDeliveryPool() *connio.Pool {
	if b.config.Watermarks.Budget == 0 {
		return nil
	}
	return connio.NewPool(func() int64 { return int64(b.sizeLimits().share(largeShare)) }, nil)
}

// newUploadPool is like newDeliveryPool for the bodies that are being published.
func (b *Broker) newUploadPool() *connio.Pool {
	if b.config.Watermarks.Budget == 0 {
		return nil
	}
	// The rest of fsm.MaxUploadBytes is for the Pool's medium bodies.
	const most = fsm.MaxUploadBytes / 4 * 3
	return connio.NewPool(func() int64 { return int64(min(b.sizeLimits().share(largeShare), most)) },
		func() int64 { return int64(b.flow.Backlog()) })
}
