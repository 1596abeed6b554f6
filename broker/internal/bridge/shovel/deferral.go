package shovel

import (
	"context"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
)

// linkDeferredBytes is how much may wait for a full queue of a federated exchange, if that is more than
// the link's prefetch count of messages.
const linkDeferredBytes = 16 << 20

// deferral lets the other queues of a local exchange go on beside a full one: see fsm.PublishOrDefer.
type deferral struct {
	machine         *fsm.Machine
	messages, bytes uint64 // the limits of that command
}

// publishOrDefer publishes the messages up to the first one that a full queue refuses.
func (d *localDestination) publishOrDefer(ctx context.Context, batch []*message, list []broker.Publication) error {
	d.exchange.Store(new(strings.Clone(list[0].Exchange))) // must not keep the bodies in memory
	r, err := d.channel.PublishOrDefer(ctx, list, d.deferral.messages, d.deferral.bytes)
	if half := len(batch) / 2; half > 0 && hasCode(err, fsm.PreconditionFailed) { // too many copies
		return d.publishOrDefer(ctx, batch[:half], list[:half])
	} else if err != nil {
		return err
	}
	return d.confirm(batch, r.Parts)
}

// deferred names the full queue for which the most messages wait, or returns "". Safe for concurrent use.
func (d *localDestination) deferred() string {
	exchange := d.exchange.Load()
	if exchange == nil {
		return ""
	}
	w := d.deferral.machine.Deferred(d.vhost(), *exchange)
	if w.Queues == 0 {
		return ""
	}
	text := fmt.Sprintf("%s, and has %d deferred messages", queueIsFull(w.Longest), w.Messages)
	if w.Queues > 1 {
		text += fmt.Sprintf(" (and %d more queues)", w.Queues-1)
	}
	return text
}

func queueIsFull(name string) string { return fmt.Sprintf("queue %q is full", name) }
