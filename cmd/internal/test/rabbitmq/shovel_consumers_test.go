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
		startSingleConsumer(t, rabbit, w, source, vhost, name, queueType, autoDelete, `"src-predeclared": true`)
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

// testShovelThatEndsBeforeAWaitingConsumer publishes while a shovel leaves the queue to another consumer.
func testShovelThatEndsBeforeAWaitingConsumer(t *testing.T, rabbit *broker) {
	const vhost, moved = "waiting", 5
	rabbit.put(t, `{}`, "vhosts", vhost)
	source, w := rabbit.channel(t, "guest", "guest", vhost), startWarren(t, 1)
	for i := range 5 {
		name := strconv.Itoa(i)
		startSingleConsumer(t, rabbit, w, source, vhost, name, "classic", false,
			fmt.Sprintf(`"src-prefetch-count": 1, "src-delete-after": %d`, moved))
		deliveries, err := rabbit.channel(t, "guest", "guest", vhost).Consume(name, "", true, false, false, false, nil)
		must(t, err)
		const count = 5000 // which take longer to publish than the shovel runs
		for n := range count {
			must(t, source.Publish("", name, false, false, amqp.Publishing{MessageId: strconv.Itoa(n)}))
		}
		for n := moved; n < count; n++ {
			if d := <-deliveries; d.MessageId != strconv.Itoa(n) {
				t.Fatalf("%s: the waiting consumer got message %s, want %d", name, d.MessageId, n)
			}
		}
	}
}

// startSingleConsumer declares a queue whose single active consumer is a shovel with the given members.
func startSingleConsumer(t *testing.T, rabbit *broker, w *warren, source *amqp.Channel, vhost, name, queueType string,
	autoDelete bool, members string) {
	_, err := source.QueueDeclare(name, true, autoDelete, false, false,
		amqp.Table{"x-queue-type": queueType, "x-single-active-consumer": true})
	must(t, err)
	w.put(t, fmt.Sprintf(`{"value": {"src-uri": "amqp://%s/%s", "src-queue": %q, "dest-uri": "amqp://",
		"dest-queue": %[3]q, %s}}`, rabbit.amqp, vhost, name, members), "parameters", "shovel", "/", name)
	await(t, "the consumer of "+name, func() bool {
		q, err := source.QueueDeclarePassive(name, true, false, false, false, nil)
		must(t, err)
		return q.Consumers > 0
	})
}
