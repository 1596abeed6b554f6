package access

import (
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

// stream is the name of the fixture's stream, which has no cursors.
const stream = "log"

func streamArguments() []byte { return table(amqp091.Map{"x-queue-type": "stream"}) }

func streamRequests() []*request {
	consume := func(variant string, arguments amqp091.Map) *request {
		r := both("consume a stream"+variant, &amqp091.BasicQos{PrefetchCount: 1}, &native.Qos{PrefetchCount: 1},
			need{read, stream})
		r.amqp = append(r.amqp, &amqp091.BasicConsume{Queue: stream, Arguments: table(arguments)})
		r.native = append(r.native, &native.Consume{Queue: stream, Arguments: table(arguments)})
		return r
	}
	return []*request{
		declareQueue(" that is a stream", "new", streamArguments(), need{configure, "new"}).proposes("PutQueue"),
		consume("", amqp091.Map{"x-stream-offset": "first"}),
		consume(" with a new cursor", amqp091.Map{"x-stream-cursor": "c"}).proposes("PutCursor"),
	}
}
