//go:build rabbitmq

package rabbitmq

import (
	"fmt"
	"strconv"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

// testShovelAsSingleActiveConsumer publishes while a shovel replaces its first consumer.
func testShovelAsSingleActiveConsumer(t *testing.T, rabbit *broker) {
	const vhost, count = "single", 300
	rabbit.put(t, `{}`, "vhosts", vhost)
	source, w := rabbit.channel(t, "guest", "guest", vhost), startWarren(t, 1)
	destination := w.channel(t, "guest", "guest", "/")
	for i := range 9 { // the fault of RabbitMQ 3 depends on timing
		name, queueType, autoDelete := strconv.Itoa(i), "classic", i%3 == 1
		if i%3 == 2 {
			queueType = "quorum"
		}
		_, err := source.QueueDeclare(name, true, autoDelete, false, false,
			amqp.Table{"x-queue-type": queueType, "x-single-active-consumer": true})
		must(t, err)
		w.put(t, fmt.Sprintf(`{"value": {"src-uri": "amqp://%s/%s", "src-queue": %q, "src-predeclared": true,
			"dest-uri": "amqp://", "dest-queue": %[3]q}}`, rabbit.amqp, vhost, name), "parameters", "shovel", "/", name)
		await(t, "the consumer of "+name, func() bool {
			q, err := source.QueueDeclarePassive(name, true, false, false, false, nil)
			must(t, err)
			return q.Consumers > 0
		})
		for n := range count {
			appendNumbered(t, source, "", name, n, n+1)
		}
		await(t, "the messages of "+name, func() bool { return w.length(t, "/", name) >= count })
		for n := range count {
			d, _, err := destination.Get(name, true)
			must(t, err)
			if d.MessageId != strconv.Itoa(n) {
				t.Fatalf("%s: got message %s, want %d", name, d.MessageId, n)
			}
		}
	}
}
