package federation

import (
	"context"
	"fmt"
	"regexp"

	"github.com/warrenmq/warren/broker/internal/bridge/shovel"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	lossyEffect = "x-delivery-limit -1, with which RabbitMQ 3 drops the messages in flight at each interruption"
	lossyRemedy = "pause the publishers, and delete that queue on the upstream once it is empty, so that the link " +
		"declares it again; or upgrade the upstream to RabbitMQ 4"
)

var inequivalent = regexp.MustCompile(
	`(?s)^PRECONDITION_FAILED - inequivalent arg '([^']*)'(?:.* but current is (?:(none)|[^']*'([^'.]*)))?`)

// difference returns the first argument in which a refused declaration differs, and its current value
// or "none". The value is "" if the reply text was cut short. AMQP has no other way to read it.
func difference(refusal error) (argument, current string) {
	if m := inequivalent.FindStringSubmatch(shovel.RefusalText(refusal)); m != nil {
		return m[1], m[2] + m[3]
	}
	return "", ""
}

// declared describes a link's queue on the upstream.
type declared struct {
	refusal error // why the queue is not as the link would declare it
	lossy   bool  // it drops a message at its first requeue
}

// ensureQueue declares a queue. One that exists is used even if the declaration is refused. That
// includes a queue with -1 in place of shovel.NoDeliveryLimit, as release 0.3.0 declares it.
func (l *link) ensureQueue(ctx context.Context, c shovel.Control, q amqp091.QueueDeclare) (d declared, err error) {
	if c.IsRabbitMQ3() {
		q.Arguments = shovel.ForRabbitMQ3(q.Arguments)
	}
	if _, d.refusal = c.Do(ctx, &q); d.refusal != nil {
		if _, err := c.Do(ctx, &amqp091.QueueDeclare{Queue: q.Queue, Passive: true}); err != nil {
			return d, fmt.Errorf("declare queue %q: %w", q.Queue, d.refusal)
		}
	}
	argument, current := difference(d.refusal)
	limitKnown := argument == shovel.DeliveryLimitArgument && current != ""
	negative, possible := limitKnown && current[0] == '-', false
	if shovel.Refusal(d.refusal) == amqp091.PreconditionFailed && (negative || !limitKnown) &&
		integer(q.Arguments, shovel.DeliveryLimitArgument) == shovel.NoDeliveryLimit {
		q.Arguments = shovel.WithDeliveryLimit(q.Arguments, -1)
		_, d.refusal = c.Do(ctx, &q)
		negative, possible = negative || d.refusal == nil, true
	}
	var warning string
	if d.lossy = c.IsRabbitMQ3() && negative; d.lossy {
		warning = fmt.Sprintf("the upstream's queue %q has %s, so the link takes one at a time", q.Queue, lossyEffect)
	} else if c.IsRabbitMQ3() && possible {
		warning = fmt.Sprintf("the upstream's queue %q keeps other arguments, and may have %s", q.Queue, lossyEffect)
	}
	l.lossWarning.Store(&warning)
	return d, nil
}
