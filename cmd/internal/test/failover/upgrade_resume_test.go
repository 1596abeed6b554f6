//go:build processes

package failover

import (
	"context"
	"fmt"
	"os/exec"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"
)

// expectAMQPToSurviveATransfer opens an AMQP connection on each node and moves the leader. Every
// connection must keep its exclusive queue, its consumer and its unacknowledged delivery.
func (u *upgrade) expectAMQPToSurviveATransfer() {
	u.t.Helper()
	var exchanges []func(body string)
	for _, n := range u.nodes {
		exchange := u.openEcho(n)
		exchange("before")
		exchanges = append(exchanges, exchange)
	}
	old := u.Leader()
	await(u.t, minTimeout, "a leadership transfer", func() error {
		out, err := exec.Command(warren, "cluster", "transfer-leader", "--servers", strings.Join(u.Servers(), ",")).CombinedOutput()
		if u.Leader() == old {
			return fmt.Errorf("%s still leads; error %v, output:\n%s", old.id, err, out)
		}
		return nil
	})
	for _, exchange := range exchanges {
		exchange("after")
		exchange("after the acknowledgement")
	}
}

// openEcho consumes from an exclusive queue through a node. The returned function acknowledges the
// previous delivery, publishes a message to that queue, and expects it as the next delivery.
func (u *upgrade) openEcho(n *node) (exchange func(body string)) {
	conn, err := u.openAMQP(n, amqp.Config{})
	u.check(err)
	u.t.Cleanup(func() { _ = conn.Close() })
	closed := conn.NotifyClose(make(chan *amqp.Error, 1))
	ch, err := conn.Channel()
	u.check(err)
	q, err := ch.QueueDeclare("", false, false, true, false, nil)
	u.check(err)
	deliveries, err := ch.Consume(q.Name, "", false, false, false, false, nil)
	u.check(err)
	var previous amqp.Delivery
	return func(body string) {
		u.t.Helper()
		if previous.DeliveryTag != 0 {
			u.check(previous.Ack(false))
		}
		ctx, cancel := context.WithTimeout(u.t.Context(), minTimeout)
		defer cancel()
		u.check(ch.PublishWithContext(ctx, "", q.Name, false, false, amqp.Publishing{Body: []byte(body)}))
		select {
		case previous = <-deliveries:
			if string(previous.Body) != body {
				u.t.Fatalf("the consumer on %s received %q, want %q", n.id, previous.Body, body)
			}
		case err := <-closed:
			u.t.Fatalf("the connection to %s closed before %q arrived: %v", n.id, body, err)
		case <-ctx.Done():
			u.t.Fatalf("the consumer on %s did not receive %q", n.id, body)
		}
	}
}
