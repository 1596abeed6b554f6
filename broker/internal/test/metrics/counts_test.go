package metrics_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	overAMQP   = `_total{protocol="amqp091"}`
	fromQueues = `_total{protocol="amqp091",queue_type="rabbit_quorum_queue"}`
)

func TestSumOverNodesCountsEverythingOnce(t *testing.T) {
	monitor(t, 10, func(t *testing.T, m monitored) {
		conn := m.amqp()
		ch := conn.Channel(1)
		for _, name := range []string{"a", "a", "b", "gone"} {
			ch.Declare(&amqp091.QueueDeclare{Queue: name, Durable: true})
			ch.Bind(name, "amq.fanout", "", nil)
		}
		ch.Pass(&amqp091.QueueDelete{Queue: "gone"})
		ch.Put("", "nowhere", "dropped")
		ch.Confirm()
		for range 6 {
			ch.PutWith("amq.fanout", "", "12345", amqp091.Properties{Timestamp: time.Unix(77, 0)})
		}
		ch.PutMandatory("", "nowhere", "returned")
		ch.Settled(1, 7)
		ch.Get("a", true)
		ch.Ack(ch.MustGet("a").Tag, false)
		ch.Qos(3, false)
		ch.Pass(&amqp091.BasicConsume{Queue: "a"})
		conn.Channel(2).Leave()
		m.amqp().Close()

		m.sum("/metrics").expect(t, samples{
			"connections": 1, "channels": 1, "consumers": 1, "queues": 2,
			"connections_opened_total": 2, "connections_closed_total": 1,
			"channels_opened_total": 2, "channels_closed_total": 1,
			"queues_declared_total": 4, "queues_created_total": 3, "queues_deleted_total": 1,
			"queue_messages": 10, "queue_messages_ready": 7, "queue_messages_unacked": 3, "queue_consumers": 1,
			"queue_messages_bytes": 50, "queue_messages_ready_bytes": 35, "queue_messages_unacked_bytes": 15,
			"queue_messages_published_total": 12, "channel_messages_published_total": 8,
			"channel_messages_delivered_ack_total": 3, "channel_messages_delivered_total": 0,
			"channel_get_total": 1, "channel_get_ack_total": 1, "channel_messages_acked_total": 1,
			"channel_messages_unacked": 3, "channel_consumers": 1, "consumer_prefetch": 3, "connection_channels": 1,

			"global_messages_received" + overAMQP: 8, "global_messages_received_confirm" + overAMQP: 7,
			"global_messages_confirmed" + overAMQP: 7, "global_messages_routed" + overAMQP: 12,
			"global_messages_unroutable_dropped" + overAMQP: 1, "global_messages_unroutable_returned" + overAMQP: 1,
			"global_messages_delivered" + fromQueues: 5, "global_messages_acknowledged" + fromQueues: 1,
			`global_publishers{protocol="amqp091"}`: 1, `global_consumers{protocol="amqp091"}`: 1,
			"auth_attempts" + overAMQP: 2, "auth_attempts_failed" + overAMQP: 0,

			`warren_per_queue_messages_ready{queue="a",vhost="/"}`:  1,
			`warren_per_queue_delivered_total{queue="a",vhost="/"}`: 5,
			`warren_per_queue_published_total{queue="b",vhost="/"}`: 6,

			"warren_raft_voters_reachable": 9, "unreachable_cluster_peers_count": 0,
		})
		perObject := m.sum("/metrics/per-object")
		perObject.expect(t, samples{`queue_messages{queue="a",vhost="/"}`: 4, `queue_messages{queue="b",vhost="/"}`: 6,
			`queue_head_message_timestamp{queue="b",vhost="/"}`: 77, "queues": 2})
		if _, total := perObject["queue_messages"]; total || perObject.count("channel_messages_unacked{channel=") != 1 {
			t.Errorf("want one series per channel and no total beside those of the queues, got %v", perObject)
		}
	})
}

func TestNativeAndHTTPClientsAreCounted(t *testing.T) {
	monitor(t, 10, func(t *testing.T, m monitored) {
		leader, followers := m.Roles()
		ctx := t.Context()
		conn, err := client.Dial(ctx, []string{leader.NativeAddr()}, client.WithDialer(m.Dialer("192.0.2.2")),
			client.WithCredentials(webtest.Root, webtest.Password))
		m.check(err)
		defer conn.Close(ctx)
		ch, err := conn.Channel(ctx)
		m.check(err)
		_, err = ch.DeclareQueue(ctx, client.Queue{Name: "q", Durable: true})
		m.check(err)
		_, err = ch.Publish(ctx, "", "q", client.Message{})
		m.check(err)
		_, err = ch.Get(ctx, "q", false)
		m.check(err)
		api := m.Client("192.0.2.2", followers[0])
		api.As(webtest.Root).Must(http.MethodPost, "/api/exchanges/%2F/amq.default/publish",
			`{"routing_key":"q","payload":"x","payload_encoding":"string","properties":{}}`)
		api.Login(webtest.Root, "wrong").Expect(http.MethodGet, "/api/queues", "", http.StatusUnauthorized, "")

		tx := m.amqp().Channel(1)
		tx.Pass(&amqp091.TxSelect{})
		tx.Put("", "q", "1")
		tx.Put("", "q", "2")
		m.sum("/metrics").expect(t, samples{"channel_messages_uncommitted": 2})
		tx.Pass(&amqp091.TxCommit{})

		const native = `_total{protocol="native"}`
		m.sum("/metrics").expect(t, samples{"connections": 2, "channels": 3, // the Go client has a control channel
			"queue_messages_unacked":            1,
			"global_messages_received" + native: 1, "global_messages_confirmed" + native: 1,
			"global_messages_routed" + native: 1, "auth_attempts_succeeded" + native: 1,
			`global_messages_delivered_total{protocol="native",queue_type="rabbit_quorum_queue"}`: 1,
			"global_messages_received" + overAMQP:                                                 3, "global_messages_routed" + overAMQP: 3,
			"global_messages_received_confirm" + overAMQP: 1, "global_messages_confirmed" + overAMQP: 1,
			`auth_attempts_failed_total{protocol="http"}`: 1})
	})
}

func TestDeadLettersByReasonAndStrategy(t *testing.T) {
	monitor(t, 10, func(t *testing.T, m monitored) {
		ch := m.amqp().Channel(1)
		ch.Declare(&amqp091.QueueDeclare{Queue: "dead", Durable: true})
		ch.Bind("dead", "amq.fanout", "", nil)
		want := samples{}
		series := func(reason, strategy string) string {
			return "global_messages_dead_lettered_" + reason + `_total{dead_letter_strategy="` + strategy +
				`",queue_type="rabbit_quorum_queue"}`
		}
		for strategy, arguments := range map[string]amqp091.Map{
			"disabled":     {"x-max-length": int32(2)},
			"at_most_once": {"x-max-length": int32(2), "x-dead-letter-exchange": "amq.fanout"},
			"at_least_once": {"x-queue-type": "quorum", "x-dead-letter-exchange": "amq.fanout",
				"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"},
		} {
			arguments["x-message-ttl"] = int32(1000)
			ch.Declare(&amqp091.QueueDeclare{Queue: strategy, Durable: true, Arguments: amqptest.Table(t, arguments)})
			for range 3 {
				ch.Put("", strategy, "x")
			}
			<-time.After(100 * time.Millisecond)
			ch.Nack(ch.MustGet(strategy).Tag, false, false)
			want[series("rejected", strategy)], want[series("expired", strategy)], want[series("maxlen", strategy)] = 1, 1, 1
		}
		want[series("expired", "at_least_once")], want[series("maxlen", "at_least_once")] = 2, 0
		want[series("confirmed", "at_least_once")] = 3
		<-time.After(5 * time.Second)
		m.sum("/metrics").expect(t, want)
	})
}

// Each leader in turn serves the same traffic on a new connection, until a node has led twice. The
// earlier connections resume.
func TestCountersNeitherFallNorJumpAcrossLeaderChanges(t *testing.T) {
	monitor(t, 10, func(t *testing.T, m monitored) {
		last, led := map[string]samples{}, map[string]float64{}
		for round := 1.0; round <= 4; round++ {
			leader, _ := m.Roles()
			led[leader.ID]++
			conn := m.amqp()
			ch := conn.Channel(1)
			ch.Declare(&amqp091.QueueDeclare{Queue: "q", Durable: true})
			conn.Fill("q", "1", "2", "3")
			ch.Get("q", true)
			for _, n := range m.Nodes {
				now, terms := m.scrape(n, "/metrics"), led[n.ID]
				now.expect(t, samples{"queue_messages_published_total": 3 * terms, "queues_declared_total": terms,
					"channel_get_total": terms, "connections_opened_total": terms})
				if n == leader {
					now.expect(t, samples{`warren_per_queue_published_total{queue="q",vhost="/"}`: 3 * terms,
						`warren_per_queue_delivered_total{queue="q",vhost="/"}`: terms})
				}
				for series, before := range last[n.ID] {
					if value, ok := now[series]; ok && value < before && strings.Contains(series, "_total") {
						t.Errorf("round %v: %s on %s fell from %v to %v", round, series, n.ID, before, value)
					}
				}
				last[n.ID] = now
			}
			m.sum("/metrics").expect(t, samples{"queue_messages": 2 * round, "queues": 1, "connections": round,
				"queues_created_total": 1, "connections_closed_total": 0, "channels_opened_total": 2 * round})
			m.check(leader.Broker().HandOver(t.Context()))
			m.Await("the old leader to step down", func() bool { return !leader.Broker().Where().Serving })
		}
	})
}

func TestAMQP10HasItsOwnSeries(t *testing.T) {
	monitor(t, 10, func(t *testing.T, m monitored) {
		b, name := m.Leader().Broker(), protocols.AMQP10.Name()
		id, refusal := b.Authenticate(t.Context(), auth.Login{User: webtest.Root, Secret: webtest.Password, Protocol: name})
		if refusal != nil {
			t.Fatal(refusal)
		}
		defer must(b.OpenAs(id, broker.Client{Protocol: name}, "/", struct{ broker.Receiver }{})).Close()
		m.sum("/metrics").expect(t, samples{"connections": 1, "connections_opened_total": 1,
			`auth_attempts_total{protocol="amqp10"}`: 1, "auth_attempts" + overAMQP: 0, `global_consumers{protocol="amqp10"}`: 0})
	})
}
