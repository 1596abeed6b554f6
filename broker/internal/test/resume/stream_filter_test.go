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

// The holder drops a cancelled consumer's filter, which must not make it look like another filter.
func TestCancelledFilteredConsumerStillMovesItsCursor(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		first, second := c.connect(), c.connectTo(newLeader)
		arguments := amqp091.Map{"x-stream-offset": "first", "x-stream-cursor": "c", "x-stream-filter": "red",
			"x-stream-match-unfiltered": true}
		streamOf(first, 2)
		read(first, 1, arguments, 0)
		first.Send(&amqp091.BasicCancel{ConsumerTag: "s"})
		first.Expect(amqp091.BasicCancelOkID)
		read(second, 1, arguments, 0)
		c.failOver()
		first.Ack(1, false)
		c.expectCursor(1)
	})
}
