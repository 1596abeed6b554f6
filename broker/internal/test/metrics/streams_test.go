package metrics_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Each message of fillStream counts this much against the limit of a stream with a one-letter name.
const storedBytes = 1000

func (m monitored) declareStream(c *amqptest.Conn, name string, maxMessages int64) {
	ch := c.Channel(998)
	ch.Declare(&amqp091.QueueDeclare{Queue: name, Durable: true, Arguments: amqptest.Table(m.t,
		amqp091.Map{"x-queue-type": "stream", "x-max-length-bytes": maxMessages * storedBytes})})
	ch.Leave()
}

// bodyBytes leaves room for the overhead of a record, the properties and the routing key.
const bodyBytes = storedBytes - 58 - 3 - 1

func fillStream(c *amqptest.Conn, name string, messages int) {
	ch := c.Channel(998)
	ch.Confirm()
	for range messages {
		ch.PutWith("", name, strings.Repeat("x", bodyBytes), amqp091.Properties{DeliveryMode: 2})
	}
	ch.Settled(1, uint64(messages))
	ch.Leave()
}

// readCursor starts a consumer with a prefetch count of 1, whose cursor starts at the first message.
func (m monitored) readCursor(ch *amqptest.Channel, stream, cursor string) *amqptest.Channel {
	ch.Qos(1, false)
	ch.ConsumeWith(&amqp091.BasicConsume{Queue: stream, ConsumerTag: "reader",
		Arguments: amqptest.Table(m.t, amqp091.Map{"x-stream-cursor": cursor, "x-stream-offset": "first"})})
	return ch
}

func TestStreamIsNoBacklogAndItsCursorsLag(t *testing.T) {
	const stream, cursor = `{queue="s",vhost="/"}`, `{cursor="a \"b\\",queue="s",vhost="/"}`
	monitor(t, 10, func(t *testing.T, m monitored) {
		leader, followers := m.Roles()
		c := m.amqp()
		c.Channel(1).Declare(&amqp091.QueueDeclare{Queue: "q", Durable: true})
		c.Fill("q", "body")
		m.declareStream(c, "s", 10)
		fillStream(c, "s", 6)
		ch := m.readCursor(c.Channel(2), "s", `a "b\`)
		ch.Ack(ch.Deliver().Tag, false)
		ch.Deliver()
		<-time.After(3 * time.Second)
		s := m.scrape(leader, "/metrics")
		s.expect(t, samples{"warren_queue_messages": 1, "warren_queue_message_bytes": 4, "warren_streams": 1,
			"warren_stream_messages": 6, "warren_stream_message_bytes": 6 * bodyBytes, "queue_messages": 7,
			"warren_stream_stored_bytes": 6 * storedBytes, "warren_cursors": 1, "warren_cursor_max_lag_messages": 5,
			"warren_per_stream_messages" + stream: 6, "warren_per_stream_next_offset" + stream: 6,
			"warren_per_stream_published_total" + stream: 6, "warren_per_stream_delivered_total" + stream: 2,
			"warren_per_stream_acked_total" + stream: 1, "warren_per_stream_consumers" + stream: 1,
			"warren_per_cursor_offset" + cursor: 1, "warren_per_cursor_lag_messages" + cursor: 5,
			"warren_per_cursor_consumers" + cursor: 1, "warren_per_cursor_missed_messages" + cursor: 0})
		for _, age := range []string{"warren_cursor_max_lag_seconds", "warren_per_cursor_lag_seconds" + cursor,
			"warren_per_stream_age_seconds" + stream} {
			if s[age] < 3 || s[age] > 4 {
				t.Errorf("%s: got %v, want just over 3", age, s[age])
			}
		}
		if n := s.count("warren_per_queue_messages_ready"); n != 1 {
			t.Errorf("got %d series of ready messages, want only that of the queue", n)
		}

		t.Log("retention overtakes the idle cursor")
		ch.Leave()
		fillStream(c, "s", 9)
		m.scrape(leader, "/metrics").expect(t, samples{"warren_cluster_stream_trimmed_total": 5,
			"warren_per_stream_first_offset" + stream: 5, "warren_per_stream_stored_bytes" + stream: 10 * storedBytes,
			"warren_per_cursor_missed_messages" + cursor: 4, "warren_cursor_missed_messages": 4,
			"warren_per_cursor_lag_messages" + cursor: 10, "warren_per_cursor_consumers" + cursor: 0,
			"warren_stream_missed_total": 0})

		t.Log("its next consumer skips the gap and catches up")
		ch = m.readCursor(c.Channel(3), "s", `a "b\`)
		for range 10 {
			ch.Ack(ch.Deliver().Tag, false)
		}
		m.sum("/metrics").expect(t, samples{"warren_stream_missed_total": 4, "warren_per_stream_missed_total" + stream: 4,
			"warren_cursors": 1, "warren_cursor_missed_messages": 0, "warren_cursor_max_lag_messages": 0,
			"warren_per_cursor_offset" + cursor: 15, "warren_per_cursor_lag_seconds" + cursor: 0})
		m.scrape(followers[0], "/metrics").expect(t, samples{"warren_stream_messages": 10, "warren_queue_messages": 1,
			"warren_cluster_stream_trimmed_total": 5, "warren_cursors": 0})
		m.scrape(leader, "/metrics/per-object").expect(t, samples{"queue_messages" + stream: 10,
			"warren_per_cursor_offset" + cursor: 15})
	})
}

func TestSeriesOfStreamsAndCursorsAreLimited(t *testing.T) {
	for limit, want := range map[int]samples{
		0: {`warren_metrics_omitted_objects{kind="queue"}`: 3, `warren_metrics_omitted_objects{kind="cursor"}`: 3},
		2: {`warren_metrics_omitted_objects{kind="queue"}`: 1, `warren_metrics_omitted_objects{kind="cursor"}`: 1,
			`warren_per_queue_messages_ready{queue="q",vhost="/"}`:           1,
			`warren_per_cursor_lag_messages{cursor="b",queue="s",vhost="/"}`: 5,
			`warren_per_cursor_lag_messages{cursor="c",queue="s",vhost="/"}`: 9},
	} {
		monitor(t, limit, func(t *testing.T, m monitored) {
			leader, _ := m.Roles()
			c, api := m.amqp(), m.Client("192.0.2.1", leader).As(webtest.Root)
			for name, messages := range map[string]int{"unread": 50, "s": 9} {
				m.declareStream(c, name, 100)
				fillStream(c, name, messages)
			}
			api.Must(http.MethodPut, "/api/queues/%2F/q", `{"durable":true}`)
			c.Fill("q", "body")
			for i, acks := range []int{9, 4, 0} {
				ch := m.readCursor(c.Channel(uint16(i+1)), "s", "abc"[i:i+1])
				for range acks {
					ch.Ack(ch.Deliver().Tag, false)
				}
			}
			s := m.scrape(leader, "/metrics")
			s.expect(t, want)
			s.expect(t, samples{"warren_cursors": 3, "warren_cursor_max_lag_messages": 9})
			if n := s.count("warren_per_cursor_offset"); n != limit || s.count(`"unread"`) > 0 {
				t.Errorf("got %d cursors and %d series of the unread stream, want %d and 0", n, s.count(`"unread"`), limit)
			}
		})
	}
}
