package shovel

import (
	"math"

	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	// DeliveryLimitArgument is the queue argument that limits the requeues of a message.
	DeliveryLimitArgument = "x-delivery-limit"
	// NoDeliveryLimit is in effect no limit on every broker. RabbitMQ 3 treats -1 like 0, and RabbitMQ 4
	// gives a queue without the argument a limit of 20.
	NoDeliveryLimit = int64(math.MaxInt32)
)

// WithDeliveryLimit returns queue arguments with another delivery limit.
func WithDeliveryLimit(arguments amqp091.Table, limit int64) amqp091.Table {
	field, _ := amqp091.AppendField(nil, DeliveryLimitArgument, limit) // always encodes
	return amqp091.PropertyBytes{0, 0}.AppendWith(nil, amqp091.PropertyHeaders, arguments).AppendWithField(nil, field).Headers()
}

// ForRabbitMQ3 replaces a negative delivery limit in queue arguments with NoDeliveryLimit.
func ForRabbitMQ3(arguments amqp091.Table) amqp091.Table {
	v, _ := arguments.Lookup(DeliveryLimitArgument)
	if limit, _ := v.Int(); limit < 0 {
		return WithDeliveryLimit(arguments, NoDeliveryLimit)
	}
	return arguments
}
