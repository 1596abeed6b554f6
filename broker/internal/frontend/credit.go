package frontend

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/frontend/holder"
)

// Withholder is an optional part of a Handler.
type Withholder = holder.Withholder

// ActivityWatcher is an optional part of a Handler.
type ActivityWatcher = holder.ActivityWatcher

// EnableCredit gives each consumer of the channel a delivery limit, initially 0, instead of a
// prefetch count. Call it once, after OpenChannel. Like the other methods for link credit, it needs
// a server that was given a holder.
func (c *Channel) EnableCredit() { holder.EnableCredit(c.held()) }

// SetLimit sets the total number of deliveries that a consumer may get since its start. Settlements
// do not change it, and a lowered limit takes effect before later requeues. Deliveries under the
// previous limit may still arrive; see [Channel.AwaitLimit]. An unknown tag is ignored.
//
// The leader may hear of it only with the next operation of the session, or at [Channel.SendLimits].
// Any goroutine may call it, but not from a callback or with a lock that the [Handler] takes.
func (c *Channel) SetLimit(tag string, limit uint64) { holder.SetLimit(c.held(), tag, limit) }

// SendLimits sends the session's limits and batched settlements. Any goroutine may call it.
func (c *Channel) SendLimits() { c.session.backend.sendSettlements() }

// AwaitLimit waits until the leader has applied a consumer's limit, and the Handler has received
// the deliveries under earlier limits. With drain, the consumer first gets the messages that are
// ready for it, and its limit then falls to its deliveries. That covers the session's publishes and
// requeues, except those that are still batched or queued; see [Channel.Do].
//
// It returns nil if the consumer ends. If it returns the error of ctx, the limit is unchanged. Any
// goroutine may call it. The consumer's next SetLimit or AwaitLimit must follow its return or the
// end of ctx.
func (c *Channel) AwaitLimit(ctx context.Context, tag string, drain bool) error {
	return holder.AwaitLimit(ctx, c.held(), tag, drain)
}

func (c *Channel) held() *holder.Channel { return c.backend.(holderChannel).Channel }
