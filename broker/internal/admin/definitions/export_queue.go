package definitions

import (
	"slices"

	"github.com/warrenmq/warren/broker/internal/format/jsontable"
	"github.com/warrenmq/warren/fsm"
)

// queueTyper exports the queues of a vhost. RabbitMQ ignores the key "type": it gives a queue
// without x-queue-type the vhost's default, and refuses the arguments of another type. Such a queue
// therefore gets that argument where it matters, with a mark by which Warren removes it again.
type queueTyper struct {
	blank       fsm.Draft // decides which declarations are valid
	defaultType string
}

func (t queueTyper) row(q fsm.QueueInfo, vhost string) queueRow {
	row := queueRow{Name: q.Name, Vhost: vhost, Type: "classic", Durable: q.Durable, AutoDelete: q.AutoDelete,
		Arguments: jsontable.Decode(q.Arguments)}
	if _, typed := row.Arguments[queueTypeArgument]; typed {
		if q.Quorum() {
			row.Type = "quorum"
		} else if q.Stream() {
			row.Type = "stream"
		}
		return row
	}
	if !t.accepts(q, "classic") && t.accepts(q, "quorum") {
		row.Type = "quorum"
	}
	if row.Untyped = row.Type == "quorum" || t.defaultType == "quorum" || t.defaultType == "stream"; row.Untyped {
		row.Arguments[queueTypeArgument] = row.Type
	}
	return row
}

// accepts reports whether a queue without a type could have been declared with the given one.
func (t queueTyper) accepts(q fsm.QueueInfo, kind string) bool {
	v, _ := t.blank.Vhost("/")
	argument, _ := jsontable.Encode(map[string]any{queueTypeArgument: kind}) // a short string always encodes
	return t.blank.Check(fsm.PutQueue{Vhost: v.Number, Name: "queue", Durable: q.Durable, AutoDelete: q.AutoDelete,
		Arguments: slices.Concat(q.Arguments, argument)}).Code == fsm.OK
}
