package amqp_test

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// These tests cover what Warren adds to RabbitMQ's streams or does exactly. The shared behaviour is
// compared in testdata/clients/streams.

// streamTest is a stream named "s" and a client's channel, in virtual time. Unless a test says
// otherwise, a message's body is its offset.
type streamTest struct {
	*amqptest.Channel
	entryPoint
	t         *testing.T
	admin     *broker.Session
	publisher *amqptest.Channel // on another connection, in confirm mode
	published uint64
}

// withStream runs a test against a single node and against a follower.
func withStream(t *testing.T, arguments amqp091.Map, test func(*testing.T, *streamTest)) {
	onNodeAndFollower(t, func(t *testing.T, e entryPoint) { test(t, e.stream(t, arguments)) })
}

func (e entryPoint) stream(t *testing.T, arguments amqp091.Map) *streamTest {
	s := &streamTest{Channel: e.channel(), entryPoint: e, t: t, admin: e.operate(t), publisher: e.channel()}
	s.Declare(durableQueue(t, "s", "stream", arguments))
	s.publisher.Confirm()
	return s
}

// put publishes one message and waits for its confirm.
func (s *streamTest) put(body string, p amqp091.Properties) {
	s.t.Helper()
	s.publisher.PutWith("", "s", body, p)
	s.published++
	s.publisher.Settled(s.published, s.published)
}

// fill publishes n messages and waits for their confirms. They get the filter values in turn.
func (s *streamTest) fill(n int, values ...string) {
	s.t.Helper()
	var frames []byte
	for i := range n {
		var p amqp091.Properties
		if len(values) > 0 {
			p = labelled(values[i%len(values)])
		}
		frames = s.publisher.Message(frames, toQueue("s"), amqptest.Properties(s.t, p), fmt.Append(nil, s.published))
		s.published++
	}
	s.publisher.Conn.Raw(frames)
	s.publisher.Settled(s.published-uint64(n)+1, s.published)
}

func labelled(value string) amqp091.Properties {
	return amqp091.Properties{Headers: amqp091.Map{"x-stream-filter-value": value}}
}

// reader starts a consumer on a new connection.
func (s *streamTest) reader(prefetch uint16, arguments amqp091.Map) *amqptest.Channel {
	s.t.Helper()
	ch := s.channel()
	readStream(ch, prefetch, arguments)
	return ch
}

// readStream starts a consumer of the stream "s" with the tag "t".
func readStream(ch *amqptest.Channel, prefetch uint16, arguments amqp091.Map) {
	ch.T.Helper()
	ch.Qos(prefetch, false)
	ch.ConsumeWith(streamConsumer(ch.T, arguments))
}

func streamConsumer(t testing.TB, arguments amqp091.Map) *amqp091.BasicConsume {
	return &amqp091.BasicConsume{Queue: "s", ConsumerTag: "t", Arguments: table(t, arguments)}
}

func startingAt(position any) amqp091.Map { return amqp091.Map{"x-stream-offset": position} }

// nextAt returns the next delivery, which must have the given offset.
func nextAt(ch *amqptest.Channel, offset int) *amqptest.Delivery {
	ch.T.Helper()
	d := ch.Deliver()
	if got := headers(ch, d)["x-stream-offset"]; got != int64(offset) {
		ch.T.Fatalf("got offset %#v, want %d", got, offset)
	}
	return d
}

// expectOffsets waits for first deliveries with these offsets, and returns their tags.
func expectOffsets(ch *amqptest.Channel, offsets ...int) (tags []uint64) {
	ch.T.Helper()
	for _, offset := range offsets {
		d := nextAt(ch, offset)
		if d.Text() != strconv.Itoa(offset) || d.Redelivered {
			ch.T.Fatalf("offset %d has the body %.20q, redelivered %v", offset, d.Text(), d.Redelivered)
		}
		tags = append(tags, d.Tag)
	}
	return tags
}

// expectOnly is like expectOffsets, but also checks that nothing follows. It needs virtual time.
func expectOnly(ch *amqptest.Channel, offsets ...int) []uint64 {
	ch.T.Helper()
	tags := expectOffsets(ch, offsets...)
	ch.Nothing(50 * time.Millisecond)
	return tags
}

// offsetRange returns the offsets from first up to, but not including, end.
func offsetRange(first, end int) (offsets []int) {
	for offset := first; offset < end; offset++ {
		offsets = append(offsets, offset)
	}
	return offsets
}

// Field report 11.
func TestStreamDeclaredAsAProbe(t *testing.T) {
	onNodeAndFollower(t, func(t *testing.T, e entryPoint) {
		const probe = "nsb.v2.verify-stream-flag-enabled"
		for range 2 {
			if ok := e.channel().Declare(durableQueue(t, probe, "stream", nil)); ok.Queue != probe {
				t.Fatalf("got declare-ok for %q", ok.Queue)
			}
		}
		e.channel().Conn.Fill(probe, "0")
		for range 2 { // unlike a queue, it keeps an acknowledged message
			ch := e.channel()
			ch.Qos(1, false)
			ch.ConsumeWith(&amqp091.BasicConsume{Queue: probe, Arguments: table(t, startingAt("first"))})
			ch.Ack(expectOnly(ch, 0)[0], false)
			ch.Leave()
		}
	})
}

func TestStreamsNeedTheirFeatureLevel(t *testing.T) {
	below := func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(fsm.LevelStreams - 1)) }
	withCluster(t, below, func(t *testing.T, c *testCluster) {
		_, ch := c.dial(c.Followers()[0])
		ch.Send(durableQueue(t, "s", "stream", nil))
		refusal := ch.Expect(amqp091.ChannelCloseID).Method.(*amqp091.ChannelClose)
		if refusal.ReplyCode != uint16(amqp091.PreconditionFailed) || !strings.Contains(refusal.ReplyText, "streams need feature level 7") {
			t.Errorf("got %s, want 406 with the feature level", amqptest.Describe(refusal))
		}
		if _, other := c.dial(c.Leader()); other.Exists("s") {
			t.Error("the refused declaration created a queue")
		}
		c.AwaitConvergence()
	})
}

func TestStreamSeeksExactly(t *testing.T) {
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		began := time.Now().Truncate(time.Second).Add(time.Second)
		at := func(seconds time.Duration) time.Time { return began.Add(seconds * time.Second) }
		for _, second := range []time.Duration{0, 2, 4} { // ten messages arrive together
			advance(time.Until(at(second).Add(100 * time.Millisecond)))
			s.fill(10)
		}
		advance(time.Until(at(5).Add(200 * time.Millisecond)))
		cases := []struct {
			position any
			first    int
		}{
			{"1s", 30}, {"2s", 20}, {"3s", 20}, {"4s", 10}, {"1m", 0},
			{at(0), 0}, {at(1), 10}, {at(2), 10}, {at(4), 20}, {at(5), 30},
			{"last", 29}, {int8(13), 13}, {int64(30), 30}, {int64(1) << 62, 30},
		}
		var readers []*amqptest.Channel
		for _, c := range cases {
			readers = append(readers, s.reader(1, startingAt(c.position)))
		}
		s.fill(1)
		for i, c := range cases {
			if got := readers[i].Deliver().Text(); got != strconv.Itoa(c.first) {
				t.Errorf("%v: got offset %s first, want %d", c.position, got, c.first)
			}
		}
	})
}

func TestStreamFiltersExactly(t *testing.T) {
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		s.fill(6, "a", "b", "ab")
		s.fill(1)
		s.fill(1000, "other") // more than one read
		s.fill(1, "a")
		filter := func(values any) amqp091.Map { return with(startingAt("first"), amqp091.Map{"x-stream-filter": values}) }
		expectOnly(s.reader(10, filter([]any{"ab", "b"})), 1, 2, 4, 5)
		expectOnly(s.reader(10, with(filter("a"), amqp091.Map{"x-stream-match-unfiltered": true})), 0, 3, 6, 1007)

		ch := s.reader(1, filter("a")) // skipped messages use no credit
		for _, offset := range []int{0, 3, 1007} {
			ch.Ack(expectOnly(ch, offset)[0], false)
		}
	})
}

func TestStreamDeliveriesHaveTheirOwnOffsetAndNoBCC(t *testing.T) {
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		s.fill(1)
		s.Queue("q")
		s.PutWith("", "q", "m", amqp091.Properties{Headers: amqp091.Map{"a": "1", "x-stream-offset": "mine", "z": "2",
			"BCC": []any{"s"}}})
		if got := headers(s.Channel, await(s.Channel, "q"))["x-stream-offset"]; got != "mine" {
			t.Errorf("the queue's copy has the offset %#v, want the publisher's header", got)
		}
		ch := s.reader(1, startingAt("last"))
		d := ch.Deliver()
		if got, want := headers(ch, d), (amqp091.Map{"a": "1", "x-stream-offset": int64(1), "z": "2"}); !reflect.DeepEqual(got, want) {
			t.Errorf("got the headers %v, want %v", got, want)
		}
		if n := bytes.Count(d.Headers(), []byte("x-stream-offset")); n != 1 {
			t.Errorf("got %d offset headers, want 1", n)
		}
	})
}

func TestStreamDeduplicatesWithoutGaps(t *testing.T) {
	withStream(t, amqp091.Map{"x-deduplication-header": "id"}, func(t *testing.T, s *streamTest) {
		s.put("0", withID("a"))
		s.put("duplicate", withID("a"))
		s.put("1", withID("b"))
		ch := s.reader(10, startingAt("first"))
		ch.Ack(expectOnly(ch, 0, 1)[1], true)
		s.put("duplicate of an acknowledged message", withID("b"))
		s.put("2", amqp091.Properties{})
		expectOnly(ch, 2)
	})
}

// The sizes lie around the limit of one read of a stream, and of one log command.
func TestStreamDeliversLargeMessages(t *testing.T) {
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		var bodies []string
		live := s.reader(1, nil)
		expect := func(ch *amqptest.Channel, offset int) *amqptest.Delivery {
			t.Helper()
			d := nextAt(ch, offset)
			if d.Text() != bodies[offset] {
				t.Fatalf("the body at offset %d differs: got %d bytes, want %d", offset, len(d.Body), len(bodies[offset]))
			}
			return d
		}
		for i, size := range []int{1, 256 << 10, 256<<10 + 1, 0, 1<<20 + 1, 1<<20 + 2, 1} {
			body := make([]byte, size)
			_, _ = rand.Read(body)
			bodies = append(bodies, string(body))
			s.put(bodies[i], labelled(strconv.Itoa(i%2)))
			live.Ack(expect(live, i).Tag, false)
		}
		noError(t, s.cluster.Leader().Node().Snapshot())

		ch := s.reader(1, with(withCursor("c"), amqp091.Map{"x-stream-filter": "0"}))
		for _, offset := range []int{0, 2, 4, 6} {
			ch.Nack(expect(ch, offset).Tag, false, true)
			ch.Ack(expect(ch, offset).Tag, false)
		}
		s.expectCursor("c", 7)
	})
}

func TestStalledStreamReadersDoNotDelayOthers(t *testing.T) {
	const messages = 48
	padding := strings.Repeat(" ", 250_000) // in total, more than a connection buffers
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		live, withoutCredit, notReading := s.reader(1, nil), s.reader(1, nil), s.reader(messages, nil)
		for offset := range messages {
			s.put(strconv.Itoa(offset)+padding, amqp091.Properties{})
			live.Ack(nextAt(live, offset).Tag, false)
		}
		if n := s.leader.Stats().Deliveries; n >= 2*messages {
			t.Fatalf("%d deliveries: the consumer that does not read has not stalled", n)
		}
		for _, ch := range []*amqptest.Channel{withoutCredit, notReading} {
			for offset := range messages {
				d := nextAt(ch, offset)
				if d.Text() != strconv.Itoa(offset)+padding {
					t.Fatalf("offset %d has the body %.20q", offset, d.Text())
				}
				ch.Ack(d.Tag, false)
			}
		}
	})
}

func TestStreamSurvivesSnapshotAndRestart(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		s := entryPoint{c, c.Followers()[0], c.Leader().Broker()}.stream(t, nil)
		s.fill(300)
		advance(2 * time.Second)
		between := time.Now().Truncate(time.Second)
		s.fill(300, "a", "b", "c")
		readStream(s.Channel, 3, withCursor("c"))
		s.Ack(expectOffsets(s.Channel, 0, 1, 2)[1], true)
		s.expectCursor("c", 2)
		c.AwaitConvergence()
		for _, m := range c.Nodes {
			noError(t, m.Node().Snapshot())
		}
		s.fill(3, "a", "b", "c") // these are only in the log
		for _, m := range c.Nodes {
			m.Kill()
		}
		c.Net.Heal()
		for _, m := range c.Nodes {
			m.Restart()
		}
		if memory, _ := c.Leader().Machine().Bodies(); memory > 2000 {
			t.Fatalf("%d bytes of messages are in memory, so the readers would not use the disk", memory)
		}

		expectOnly(s.reader(1000, startingAt("first")), offsetRange(0, 603)...)
		expectOnly(s.reader(2, startingAt(between)), 300, 301)
		expectOnly(s.reader(2, startingAt(int32(599))), 599, 600)
		expectOnly(s.reader(2, withCursor("c")), 2, 3)
		filtered := s.reader(1000, with(startingAt("first"), amqp091.Map{"x-stream-filter": "a"}))
		expectOnly(filtered, slices.DeleteFunc(offsetRange(300, 603), func(offset int) bool { return offset%3 != 0 })...)
		s.channel().PutWith("", "s", "603", labelled("a"))
		expectOnly(filtered, 603)
		c.AwaitConvergence()
	})
}

func TestStreamConsumerTimesOut(t *testing.T) {
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		s.fill(3)
		timeout := amqp091.Map{"x-consumer-timeout": int32(1000)}
		began := time.Now()
		plain, active := s.reader(3, with(startingAt("first"), timeout)), s.reader(3, with(withCursor("c"), timeout))
		standby := s.reader(3, withCursor("c"))
		expectOffsets(plain, 0, 1, 2)
		active.Ack(expectOffsets(active, 0, 1, 2)[0], false)
		for _, ch := range []*amqptest.Channel{plain, active} {
			if before := ch.ExpectClose(amqp091.PreconditionFailed, 0, ""); len(before) > 0 {
				t.Errorf("got %s before the close, want nothing", amqptest.Describe(before[0].Method))
			}
			if waited := time.Since(began); waited < time.Second {
				t.Errorf("the consumer was cancelled after %v", waited)
			}
		}
		expectOnly(standby, 1, 2)
		s.expectCursor("c", 1)
	})
}

func TestRevokedReadPermissionCancelsAStreamConsumer(t *testing.T) {
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		s.fill(2)
		_, err := s.admin.PutUser(t.Context(), broker.UserChange{Name: "app", Password: "password-of-app"})
		noError(t, err)
		grant := func(read string) {
			_, err := s.admin.PutPermission(t.Context(), fsm.PermissionInfo{Vhost: "/", User: "app", Read: read})
			noError(t, err)
		}
		grant("^s$")
		advance(time.Second) // until the follower knows the user
		conn := amqptest.On(t, s.cluster.Dial(s.node.AMQPAddr()))
		conn.Open(amqptest.Options{Response: "\x00app\x00password-of-app"})
		ch := conn.Channel(1)
		readStream(ch, 10, withCursor("c"))
		ch.Ack(expectOnly(ch, 0, 1)[0], false)
		standby := s.reader(10, withCursor("c"))

		grant("^other$")
		ch.ExpectClose(amqp091.AccessRefused, 0, "")
		ch.Reopen()
		s.fill(1)
		expectOnly(standby, 1, 2)
		expectOnly(ch)
		ch.Refused(streamConsumer(t, withCursor("new")), amqp091.AccessRefused, "")
		s.expectCursorNames("c")
	})
}
