package amqp10

import (
	"slices"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp10"
)

const volatileQueue = "rabbitmq:volatile-queue"

// findQueue returns the queue of a source, which it creates for a dynamic node or a subscription.
func (l *outbound) findQueue(source *amqp10.Source) (string, error) {
	if source.Dynamic {
		return l.declareDynamic(source.Capabilities)
	}
	text := string(source.Address.Bytes())
	a, err := l.session.resolve(text)
	switch older, ok := parseOlder(text); {
	case err != nil:
		return "", err
	case a.exchange == "" && !a.keyInSubject:
		return a.key, nil
	case a.exchange == "" || !ok:
		return "", amqp10.Errorf(amqp10.InvalidField,
			"address '%s' cannot be a source; use /queues/NAME, or subscribe with /exchange/NAME/KEY", text)
	default: // a sender to the same address uses the first key, and RabbitMQ binds the second
		return l.subscribe(a.exchange, slices.Compact([]string{a.key, older.key}))
	}
}

// subscribe binds a new queue to an exchange. Auto-deletion ends the queue with its consumer even if the
// user has lost the permission to delete it.
func (l *outbound) subscribe(exchange string, keys []string) (queue string, err error) {
	l.subscribes = true
	if queue, err = l.declareTemporary(broker.Queue{Exclusive: true, AutoDelete: true}); err != nil {
		return "", err
	}
	for _, key := range keys {
		b := broker.Binding{Kind: fsm.ToQueue, Source: exchange, Destination: queue, Key: key}
		if err := l.session.Bind(l.session.Context(), b); err != nil {
			return "", err
		}
	}
	return queue, nil
}

// declareDynamic creates the queue of a dynamic node.
func (l *link) declareDynamic(capabilities amqp10.Value) (name string, err error) {
	if hasSymbol(capabilities, "temporary-topic") {
		return "", amqp10.Errorf(amqp10.NotImplemented, "temporary topics are not supported; use a temporary queue")
	}
	return l.declareTemporary(broker.Queue{Exclusive: true})
}

// honoured returns those of the requested capabilities that a terminus has, or nil.
func honoured(requested amqp10.Value, has map[string]bool) amqp10.Value {
	var names []string
	for name, ok := range has {
		if ok && hasSymbol(requested, name) {
			names = append(names, name)
		}
	}
	if names == nil {
		return nil
	}
	slices.Sort(names)
	return symbols(names...)
}
