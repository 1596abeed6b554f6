package streamclients

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/ha"
	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"
)

// The reliable consumer subscribes again at the offset that it had reached in the deleted stream.
func TestReliableConsumerMissesNothingOfAReplacedStream(t *testing.T) {
	_, address := startNode(t)
	env, err := dial(address)
	must(t, err)
	defer env.Close()
	declareAndFill := func() {
		must(t, env.DeclareStream("s", stream.NewStreamOptions()))
		producer, err := env.NewProducer("s", stream.NewProducerOptions())
		must(t, err)
		confirms := producer.NotifyPublishConfirmation()
		must(t, publishWindow(producer, confirms, 0))
		go drain(confirms)
		must(t, producer.Close())
	}
	var received atomic.Int64
	await := func(want int64) {
		t.Helper()
		must(t, waiting.Try(func() error {
			if got := received.Load(); got < want {
				return fmt.Errorf("got %d messages, want %d", got, want)
			}
			return nil
		}))
	}

	declareAndFill()
	consumer, err := ha.NewReliableConsumer(env, "s", stream.NewConsumerOptions().SetOffset(stream.OffsetSpecification{}.First()),
		func(stream.ConsumerContext, *amqp.Message) { received.Add(1) })
	must(t, err)
	defer consumer.Close()
	await(window)
	must(t, env.DeleteStream("s"))
	declareAndFill()
	await(2 * window)
}
