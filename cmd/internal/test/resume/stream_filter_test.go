package resume

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// A reader that started again at its last delivery would count the skipped messages as missed.
func TestFilteredConsumerDoesNotRereadWhatItSkipped(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		reader, publisher := c.connect(), c.connectTo(newLeader)
		arguments, _ := amqp091.AppendMap(nil, amqp091.Map{"x-queue-type": "stream", "x-max-length-bytes": 0})
		reader.Declare(&amqp091.QueueDeclare{Queue: "s", Durable: true, Arguments: arguments})
		read(reader, 9, amqp091.Map{"x-stream-filter": "red"})
		publish := func(ch *amqptest.Channel, body, value string) {
			ch.PutWith("", "s", body, amqp091.Properties{Headers: amqp091.Map{"x-stream-filter-value": value}})
			time.Sleep(2 * time.Second)
			synctest.Wait()
		}
		for _, body := range []string{"0", "1", "2"} {
			publish(publisher, body, "blue")
		}
		c.failOver()
		time.Sleep(2 * time.Second)
		publish(publisher, "3", "red")
		expectOnlyOffsets(reader, 3)
		if missed := c.leader().Broker().Stats().StreamMissed; missed != 0 {
			t.Errorf("the consumer missed %d messages", missed)
		}
	})
}
