package management_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const streamPath = "/api/queues/%2F/s"

// appendTo publishes messages to a queue.
func (o observed) appendTo(queue string, n int) {
	o.t.Helper()
	for i := range n {
		o.api.Must("POST", publishPath, fmt.Sprintf(
			`{"routing_key":%q,"properties":{},"payload":"m%d","payload_encoding":"string"}`, queue, i))
	}
}

// readStream starts a consumer of the stream s on a new channel.
func (o observed) readStream(conn *amqptest.Conn, channel, prefetch uint16, tag string, arguments amqp091.Map) *amqptest.Channel {
	ch := conn.Channel(channel)
	ch.Qos(prefetch, false)
	ch.ConsumeWith(&amqp091.BasicConsume{Queue: "s", ConsumerTag: tag, Arguments: amqptest.Table(o.t, arguments)})
	return ch
}

func TestStreamIsDeclaredAndDescribed(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		o.stepsThroughFollower([]step{
			{"PUT", streamPath, `{"arguments":{"x-queue-type":"stream"}}`, 400, "invalid property 'non-durable'"},
			{"PUT", streamPath, `{"type":"stream","durable":true,"arguments":{"x-max-age":"7d"}}`, 400, "invalid_max_age"},
			{"PUT", streamPath, `{"type":"Stream","durable":true,"arguments":{"x-max-age":"1h"}}`, 201, ""},
			{"PUT", streamPath, `{"durable":true,"arguments":{"x-queue-type":"stream","x-max-age":"1h"}}`, 204, ""},
			{"PUT", streamPath, `{"durable":true}`, 400, "inequivalent arg"},
			{"PUT", "/api/queues/%2F/q", `{"type":"stream","arguments":{"x-queue-type":"classic"}}`, 201, ""},
			{"PUT", "/api/queues/%2F/z", streamBody, 201, ""},
		})
		o.get("queues/%2F/q").expect(`type="classic" !stream !readers`)
		o.get("queues/%2F/s").expect(`type="stream" members.length=3 online.length=3 stream.first_offset=0 ` +
			`stream.next_offset=0 stream.first_timestamp=null stream.last_timestamp=null stream.stored_bytes=0 ` +
			`stream.max_age_ms=3600000 stream.max_bytes=null stream.cursors=0 stream.max_cursor_lag=0 stream.missed=0`)

		o.appendTo("s", 2)
		advance(10 * time.Second)
		o.appendTo("s", 3)
		got := o.get("queues/%2F/s").expect("messages=5 messages_ready=5 stream.next_offset=5 stream.stored_bytes>300")
		if span := got.number("stream.last_timestamp") - got.number("stream.first_timestamp"); span < 10_000 || span > 11_000 {
			t.Errorf("the messages span %v ms, want 10 s", span)
		}
		o.get("queues?disable_stats=true").expect("!0.stream 1.stream.next_offset=5 !1.members")
		o.get("queues?sort=stream.next_offset&columns=name,stream.next_offset").
			expect(`0={"name":"q"} 1.name="z" 2={"name":"s","stream":{"next_offset":5}}`)

		o.api.Must("PUT", "/api/policies/%2F/p", `{"pattern":"","apply-to":"streams",`+
			`"definition":{"max-age":"8s","max-length-bytes":5000}}`)
		advance(2 * time.Second)
		o.get("queues/%2F/s").expect(`policy="p" effective_policy_definition.max-age="8s" messages=3 ` +
			`stream.first_offset=2 stream.max_age_ms=8000 stream.max_bytes=5000`)
		o.get("queues/%2F/q").expect("policy=null")
		o.api.Expect("PUT", "/api/policies/%2F/p", `{"pattern":"","definition":{"max-age":"7d"}}`, 400, "not a valid max age")
	})
}

func TestMessagesOfAStreamCanBeReadButNotRemoved(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		o.api.Must("PUT", streamPath, streamBody)
		o.api.Must("PUT", "/api/queues/%2F/q", "")
		o.appendTo("s", 3)
		o.appendTo("q", 1)
		o.stepsThroughFollower([]step{
			{"POST", streamPath + "/get", `{"ackmode":"ack_requeue_true"}`, 400, "basic.get not supported by stream queues"},
			{"DELETE", streamPath + "/contents", "", 400, "queue.purge not supported by stream queues"},
			{"POST", streamPath + "/move", `{"target":"nowhere"}`, 400, "only retention removes messages"},
			{"POST", streamPath + "/move", `{"target":"queue","to":"q","dry_run":true}`, 400, "only retention"},
			{"DELETE", streamPath + "?if-empty=true", "", 400, "not empty"},
			{"POST", "/api/queues/%2F/q/move", `{"target":"queue","to":"s"}`, 200, `"moved":1`},
			{"POST", "/api/exchanges/%2F/amq.default/route", `{"routing_key":"s"}`, 200, `"outcome":"routed"`},
		})
		o.get("queues/%2F/s/messages?from=2").
			expect(`messages.length=3 messages.0.stream_offset=1 messages.0.payload="m1" messages.2.routing_key="q"`)
		o.api.Expect("DELETE", streamPath, "", 204, "")
	})
}

func TestConsumersOfAStreamShowTheirProgress(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		o.api.Must("PUT", streamPath, streamBody)
		o.appendTo("s", 5)
		conn, billing := o.amqp("/"), amqp091.Map{"x-stream-offset": "first", "x-stream-cursor": "billing"}
		active := o.readStream(conn, 1, 2, "a", billing)
		o.readStream(conn, 2, 1, "b", billing)
		o.readStream(conn, 3, 1, "c", amqp091.Map{"x-stream-offset": 1})
		active.Ack(active.Deliver().Tag, false)
		advance(time.Second)
		o.get("consumers").expect(`0.active=true 0.activity_status="single_active" 0.messages_unacknowledged=2 ` +
			`0.stream={"cursor":"billing","lag":2,"missed":0,"offset":3} ` +
			`1.active=false 1.activity_status="waiting" 1.stream={"cursor":"billing","lag":4,"missed":0,"offset":1} ` +
			`2.active=true 2.activity_status="up" 2.stream={"cursor":null,"lag":3,"missed":0,"offset":2}`)
		o.get("queues/%2F/s").expect(fmt.Sprintf(`consumers=3 readers={"warren@%s":3} messages_ready=5 `+
			`messages_unacknowledged=0 stream.cursors=1 stream.max_cursor_lag=4 consumer_details.2.stream.offset=2`, o.leader.ID))

		// Retention overtakes the consumers while they have no credit.
		o.api.Must("PUT", "/api/policies/%2F/p", `{"pattern":"","definition":{"max-length-bytes":1}}`)
		advance(time.Second)
		o.get("consumers").expect(`2.stream={"cursor":null,"lag":1,"missed":2,"offset":4}`)
		o.get("queues/%2F/s/cursors/billing").expect("offset=1 lag=1 missed=3 consumers=2")
		active.Leave()
		o.get("consumers").expect(`0.consumer_tag="b" 0.active=true 0.activity_status="single_active" 0.stream.missed=3`)
		o.get("queues/%2F/s").expect("stream.missed=3")
	})
}

func TestStreamAsDefaultQueueType(t *testing.T) {
	observe(t, func(t *testing.T, o observed) {
		o.api.Must("PUT", "/api/queues/%2F/events", `{"durable":true}`)
		o.api.Must("POST", eventBindingPath, `{"routing_key":"queue.*"}`)
		o.api.Must("PUT", "/api/vhosts/v", `{"default_queue_type":"stream"}`)
		o.api.Must("PUT", "/api/queues/v/durable", `{"durable":true}`)
		o.api.Must("PUT", "/api/queues/v/transient", "")
		o.get("vhosts/v").expect(`default_queue_type="stream"`)
		o.get("queues/v").expect(`0.type="stream" 1.type="classic"`)
		o.api.Must("DELETE", "/api/queues/v/durable", "")
		advance(time.Second)
		o.get("queues/%2F/events/messages").expect(`messages.0.properties.headers.type="rabbit_stream_queue" ` +
			`messages.1.properties.headers.type="rabbit_classic_queue" messages.2.routing_key="queue.deleted" ` +
			`messages.2.properties.headers.type="rabbit_stream_queue" !messages.0.stream_offset`)
	})
}

func TestStreamsBelowTheirFeatureLevel(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const needs = "feature level 7, but the cluster is at level 6"
		w.stepsThroughFollower([]step{
			{"PUT", streamPath, streamBody, 400, needs},
			{"PUT", "/api/vhosts/v", `{"default_queue_type":"stream"}`, 400, needs},
			{"GET", "/api/vhosts/v", "", 404, ""},
		})
	}, func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(6)) })
}
