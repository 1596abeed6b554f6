package federation

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/broker/internal/bridge/shovel"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// maxVisited limits the queues that a message's header lists.
const maxVisited = 64

func (l *link) attachQueue(ctx context.Context, c shovel.Control, u spec.URI) (*shovel.Attachment, error) {
	q, ok := l.watch.State().QueueByNumber(l.number)
	if !ok {
		return nil, errDeleted
	}
	d, err := l.ensureQueue(ctx, c,
		amqp091.QueueDeclare{Queue: l.remote, Durable: q.Durable, AutoDelete: q.AutoDelete, Arguments: q.Arguments})
	if err != nil {
		return nil, err
	}
	argument, current := difference(d.refusal)
	if argument == "x-queue-type" && current == "stream" {
		return nil, fmt.Errorf("queue %q is a stream, which cannot be federated; use a shovel", l.remote)
	}
	// Cancelling a consumer could delete an auto-delete queue with its messages.
	poll := q.AutoDelete || argument == "auto_delete" || argument == "durable"
	return &shovel.Attachment{Queue: l.remote, Demand: l, Poll: poll, Lossy: d.lossy, Rewrite: func(d *shovel.Delivery) bool {
		d.Properties = l.vouch(withVisit(d, u.String(), l.remote))
		d.Exchange, d.RoutingKey = "", l.local
		return true
	}}, nil
}

// Credit implements shovel.Demand.
func (l *link) Credit(limit int) (credit int, present bool) { return l.watch.Demand(l.number, limit) }

// Watch implements shovel.Demand.
func (l *link) Watch(changed chan<- struct{}) (stop func()) {
	return l.watch.WatchDemand(l.number, changed)
}

// withVisit returns the properties of a delivery that is taken from a queue. A message can move between
// queues any number of times, so each has one entry with a count.
func withVisit(d *shovel.Delivery, uri, queue string) amqp091.PropertyBytes {
	p, headers := d.Properties, d.Properties.Headers()
	var fields []byte
	earlier := entries(headers, receivedFrom)
	if len(earlier) == 0 {
		fields = encode(amqp091.Map{"x-original-exchange": d.Exchange, "x-original-routing-key": d.RoutingKey})
	}
	if cc, _ := headers.Lookup("CC"); cc.Tag == 'A' {
		p, fields = p.AppendWithoutHeader(nil, "CC"), appendArray(fields, "x-original-cc", cc.Raw)
	}
	visits, list := int64(0), make([]amqp091.Table, 1)
	for _, e := range earlier {
		if text(e, "uri") == uri && text(e, queueKind) == queue {
			visits = integer(e, "visit-count")
		} else if len(list) < maxVisited {
			list = append(list, e)
		}
	}
	list[0] = encode(amqp091.Map{"uri": uri, queueKind: queue, "redelivered": d.Redelivered, "visit-count": visits + 1})
	return p.AppendWithField(nil, appendEntries(fields, receivedFrom, list[0], list[1:]))
}
