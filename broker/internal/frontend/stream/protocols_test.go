package stream_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/broker/internal/test/streamtest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

func (c *cluster) amqp091() *amqp.Channel {
	conn, err := amqp.Open(c.Dial(c.Followers()[0].AMQPAddr()), amqp.Config{Vhost: "/",
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: webtest.Root, Password: webtest.Password}}})
	c.ok(err)
	ch, err := conn.Channel()
	c.ok(err)
	c.ok(ch.Qos(10, 0, false))
	return ch
}

func (c *cluster) amqp10() *amqp10.Session {
	conn, err := amqp10.NewConn(c.Context(), c.Dial(c.Followers()[0].AMQPAddr()),
		&amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(webtest.Root, webtest.Password)})
	c.ok(err)
	session, err := conn.NewSession(c.Context(), nil)
	c.ok(err)
	return session
}

// writeSamples publishes an AMQP 1.0 message with a forged user, and bytes that are not one.
func (a *client) writeSamples() (bodies []string) {
	encoded, err := (&amqp10.Message{Data: [][]byte{[]byte("order")}, ApplicationProperties: map[string]any{"n": int32(7)},
		Annotations: amqp10.Annotations{"x-delay": int64(60_000)},
		Properties:  &amqp10.MessageProperties{MessageID: "id", UserID: []byte("admin")}}).MarshalBinary()
	a.c.ok(err)
	bodies = []string{string(encoded), "plain"}
	a.c.ok(a.DeclarePublisher(0, "p", "s"))
	a.Publish(0, streamtest.Entry{ID: 1, Filter: new("red"), Encoded: streamtest.Message(bodies[0])},
		streamtest.Entry{ID: 2, Encoded: streamtest.Batch(bodies[1])})
	a.expect("confirm 0 [1 2]")
	return bodies
}

func TestOtherProtocolsReadOpaqueMessages(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		a.writeSamples()
		c.api().Must("PUT", "/api/queues/%2F/copy", `{"durable":true}`)
		c.api().Must("PUT", "/api/parameters/shovel/%2F/copier", `{"value":{"src-uri":"amqp://","src-queue":"s",
			"src-consumer-args":{"x-stream-offset":"first"},"dest-uri":"amqp://","dest-queue":"copy","dest-keep-route":true}}`)
		for queue, arguments := range map[string]amqp.Table{"s": {"x-stream-offset": "first"}, "copy": nil} {
			deliveries, err := c.amqp091().Consume(queue, "", false, false, false, false, arguments)
			c.ok(err)
			d := <-deliveries
			equal(c, fmt.Sprintf("%s %s %q %v %v %d", d.Body, d.MessageId, d.UserId, d.Headers["n"], d.Headers["x-stream-filter-value"], d.DeliveryMode),
				`order id "" 7 red 2`)
			equal(c, string((<-deliveries).Body), "plain")
		}

		receiver, err := c.amqp10().NewReceiver(c.Context(), "/queues/s", &amqp10.ReceiverOptions{Filters: []amqp10.LinkFilter{
			amqp10.NewLinkFilter("rabbitmq:stream-offset-spec", 0, "first"), amqp10.NewLinkFilter("sql-filter", 0x120, "n = 7")}})
		c.ok(err)
		m, err := receiver.Receive(c.Context(), nil)
		c.ok(err)
		equal(c, fmt.Sprintf("%s %v %q", m.GetData(), m.Properties.MessageID, m.Properties.UserID), `order id ""`)
	})
}

func TestStreamClientsReadOtherProtocols(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.ok(a.Subscribe(0, "s", first, 1, "filter.0", "red"))
		large := strings.Repeat("x", 3<<20)
		ch := c.amqp091()
		for _, body := range []string{"0-9-1", large} {
			c.ok(ch.Publish("", "s", false, false, amqp.Publishing{Body: []byte("unfiltered")}))
			c.ok(ch.Publish("", "s", false, false, amqp.Publishing{Body: []byte(body), MessageId: "id",
				Headers: amqp.Table{"n": int32(7), "x-stream-filter-value": "red", "BCC": []any{"secret"}}}))
		}
		got := a.receive(2)
		sender, err := c.amqp10().NewSender(c.Context(), "/queues/s", nil)
		c.ok(err)
		c.ok(sender.Send(c.Context(), &amqp10.Message{Data: [][]byte{[]byte("1.0")}, Properties: &amqp10.MessageProperties{MessageID: "id"},
			ApplicationProperties: map[string]any{"n": int32(7)}, Annotations: amqp10.Annotations{"x-stream-filter-value": "red"}}, nil))
		got = append(got, a.receive(1)...)
		for i, body := range []string{"0-9-1", large, "1.0"} {
			var m amqp10.Message
			c.ok(m.UnmarshalBinary([]byte(got[i])))
			equal(c, fmt.Sprintf("%v %v %s", m.Properties.MessageID, m.ApplicationProperties, m.GetData()), "id map[n:7] "+body)
		}
	})
}

func TestDeletedStreamIsRestoredToAQueueOrByteForByte(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		bodies := a.writeSamples()
		c.ok(a.Close())
		c.api().Must("DELETE", "/api/queues/%2F/s", "")
		c.api().Must("PUT", "/api/queues/%2F/s", `{"durable":true,"arguments":{"x-queue-type":"stream"}}`)
		c.api().Expect("POST", "/api/trash/%2F/1/restore", `{}`, 200, `"restored":2`)
		a = c.connect(c.Followers()[0])
		c.ok(a.Subscribe(0, "s", first, 9))
		equal(c, fmt.Sprint(a.receive(2)), fmt.Sprint(bodies))
		c.ok(a.Close())

		c.api().Must("DELETE", "/api/queues/%2F/s", "")
		c.api().Must("PUT", "/api/queues/%2F/q", `{"durable":true}`)
		c.api().Expect("POST", "/api/trash/%2F/2/restore", `{"to":"q"}`, 200, `"restored":2`)
		d, _, err := c.amqp091().Get("q", true)
		c.ok(err)
		equal(c, fmt.Sprintf("%s %q %v", d.Body, d.UserId, d.Headers["x-stream-filter-value"]), `order "" red`)
	})
}

func TestBackupKeepsMessagesSequencesAndOffsets(t *testing.T) {
	var backup string
	var bodies []string
	run(t, func(c *cluster, a *client) {
		bodies = a.writeSamples()
		a.StoreOffset("n", "s", 1)
		c.ok(a.Close())
		backup = c.api().Must("GET", "/api/backup", "").Body
	})
	synctest.Test(t, func(t *testing.T) {
		c := start(t)
		c.api().Expect("POST", "/api/restore", backup, http.StatusOK, `"messages":2`)
		a := c.connect(c.Followers()[0])
		equal(c, [2]uint64{a.query(frame.QueryPublisherSequence, "p"), a.query(frame.QueryOffset, "n")}, [2]uint64{2, 1})
		c.ok(a.Subscribe(0, "s", first, 1, "filter.0", "red", "match-unfiltered", "true"))
		equal(c, fmt.Sprint(a.receive(2)), fmt.Sprint(bodies))
	})
}

func TestTraceShowsDuplicatesAndRefusals(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.ok(a.DeclarePublisher(0, "p", "s"))
		webtest.ExpectTrace(c.T, c.Leader().Broker(), broker.FollowQuery{}, func() {
			a.Publish(0, entries(1, "a")...)
			a.Publish(0, entries(1, "a")...)
			a.expect("confirm 0 [1]", "confirm 0 [1]")
			a.Publish(1, entries(1, "a")...)
		}, "directly", "stored", "directly", "duplicate", "its publisher does not exist")
	})
}

func TestTraceCountsDeliveries(t *testing.T) {
	run(t, func(c *cluster, a *client) {
		c.write("s", "red:a", "blue:b", "red:c", "blue:d")
		read := func() {
			c.ok(a.Subscribe(0, "s", first, 10, "filter.0", "red"))
			a.receive(2)
			c.ok(a.Unsubscribe(0))
		}
		webtest.ExpectTrace(c.T, c.Leader().Broker(), broker.FollowQuery{}, read, "delivered /: over the stream protocol")
		webtest.ExpectTrace(c.T, c.Leader().Broker(), broker.FollowQuery{Queue: "other"}, read)
		webtest.ExpectTrace(c.T, c.Leader().Broker(), broker.FollowQuery{MatchesKey: func(string) bool { return true }}, read,
			"gap /: the filter cannot examine what 's' delivers")
	})
}
