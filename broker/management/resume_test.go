package management_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
)

// watchClients starts to collect the events about connections, channels and consumers. The function
// that it returns lists the routing keys of those since its last call.
func (o observed) watchClients() (next func() []string) {
	o.api.Must(http.MethodPut, "/api/queues/%2F/events", `{"durable":true}`)
	for _, key := range []string{"connection.*", "channel.*", "consumer.*"} {
		o.api.Must(http.MethodPost, eventBindingPath, `{"routing_key":"`+key+`"}`)
	}
	return func() (keys []string) {
		advance(time.Second)
		body := o.api.Must(http.MethodPost, "/api/queues/%2F/events/get", `{"count":99,"ackmode":"ack_requeue_false","encoding":"auto"}`).Body
		for _, rest := range strings.Split(body, `"routing_key":"`)[1:] {
			keys = append(keys, rest[:strings.Index(rest, `"`)])
		}
		if slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(key, "connection.") }) &&
			!strings.Contains(body, `"node":"warren@`+o.followers[0].ID+`"`) {
			o.t.Errorf("the events do not name the node that holds the connection: %s", body)
		}
		return keys
	}
}

// holdDelivery opens a connection whose consumer holds a delivery.
func (o observed) holdDelivery() *amqptest.Conn {
	conn := o.amqp("/")
	ch := conn.Channel(1)
	ch.Declare(amqptest.Quorum("q"))
	ch.Put("", "q", strings.Repeat("x", 10_000))
	ch.Consume("q", "worker")
	ch.Deliver()
	return conn
}

func expectKeys(t *testing.T, got []string, want string) {
	t.Helper()
	slices.Sort(got)
	if strings.Join(got, " ") != want {
		t.Errorf("got the events %q, want %q", got, want)
	}
}

func TestResumedConnectionIsNotNew(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		events, conn := o.watchClients(), o.holdDelivery()
		expectKeys(t, events(), "channel.created connection.created consumer.created")
		node := fmt.Sprintf(`node="warren@%s"`, o.followers[0].ID)
		before := o.getCounted("connections").expect("0." + node + " 0.recv_oct>10000 0.send_oct>10000 0.send_pend=0")

		o.check(o.leader.Broker().HandOver(t.Context()))
		advance(time.Second)
		expectKeys(t, events(), "")
		after := o.get("connections").expect("length=1 0.recv_oct=0 0." + node)
		for _, field := range []string{"0.name", "0.connected_at"} {
			if before.values[field] != after.values[field] {
				t.Errorf("%s changed from %v to %v", field, before.values[field], after.values[field])
			}
		}
		o.get("channels").expect("length=1 0.messages_unacknowledged=1 0." + node)
		o.get("consumers").expect("length=1 0.channel_details." + node)
		churn := func(created, closed int) string {
			return strings.ReplaceAll(fmt.Sprintf("*connection_created=%d *channel_created=%[1]d *connection_closed=%d *channel_closed=%[2]d",
				created, closed), "*", "churn_rates.")
		}
		o.get("overview").expect(churn(0, 0))

		conn.Close()
		expectKeys(t, events(), "channel.closed connection.closed consumer.deleted")
		o.get("overview").expect(churn(0, 1))
	})
}

func TestConnectionThatCannotResumeIsReportedAsClosed(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		events := o.watchClients()
		o.holdDelivery()
		events()
		heal := o.Partition(o.followers[0])
		o.check(o.leader.Broker().HandOver(t.Context()))
		advance(3 * time.Second)
		heal()
		advance(3 * time.Second)
		expectKeys(t, events(), "channel.closed connection.closed")
		o.get("overview").expect("churn_rates.connection_closed=1 churn_rates.channel_closed=1 object_totals.connections=0")
	})
}

func TestPendingBytesOfAHeldConnection(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		const messages = 40
		ch := o.amqp("/").Channel(1)
		ch.Declare(amqptest.Quorum("q"))
		for range messages {
			ch.Put("", "q", strings.Repeat("x", 100_000))
		}
		ch.Consume("q", "slow")
		advance(2 * time.Second)
		o.get("connections").expect("0.send_pend>0")
		for range messages {
			ch.Deliver()
		}
		advance(2 * time.Second)
		o.get("connections").expect("0.send_pend=0 0.send_oct~4000000 0.recv_oct~4000000")
	})
}
