package amqp_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// withCursor returns the arguments of a consumer whose cursor begins at the first message.
func withCursor(name any) amqp091.Map {
	return amqp091.Map{"x-stream-cursor": name, "x-stream-offset": "first"}
}

func (s *streamTest) cursors() []broker.CursorState {
	s.t.Helper()
	list, err := s.admin.Cursors(s.t.Context(), "s")
	noError(s.t, err)
	return list
}

// expectCursor checks a cursor's offset once the messages in flight have arrived.
func (s *streamTest) expectCursor(name string, offset uint64) broker.CursorState {
	s.t.Helper()
	advance(100 * time.Millisecond)
	list := s.cursors()
	i := slices.IndexFunc(list, func(c broker.CursorState) bool { return c.Name == name })
	if i < 0 || list[i].Offset != offset {
		s.t.Fatalf("got the cursors %+v, want %s at offset %d", list, name, offset)
	}
	return list[i]
}

func (s *streamTest) expectCursorNames(want ...string) {
	s.t.Helper()
	var got []string
	for _, c := range s.cursors() {
		got = append(got, c.Name)
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("got the cursors %q, want %q", got, want)
	}
}

// expectRedelivery waits for a redelivery of an offset and returns its tag.
func expectRedelivery(ch *amqptest.Channel, offset int) uint64 {
	ch.T.Helper()
	d := nextAt(ch, offset)
	if !d.Redelivered {
		ch.T.Fatalf("offset %d is not flagged as redelivered", offset)
	}
	return d.Tag
}

func expectRefusal(t *testing.T, err error, code fsm.Code, text string) {
	t.Helper()
	if err == nil || broker.AsError(err).Code != code || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want code %v with %q", err, code, text)
	}
}

func TestFirstConsumerCreatesTheCursor(t *testing.T) {
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		s.fill(5)
		s.reader(1, amqp091.Map{"x-stream-cursor": "default"}).Leave()
		s.expectCursor("default", 5)
		ch := s.reader(1, with(withCursor("c"), startingAt(int32(2))))
		expectOnly(ch, 2)
		ch.Leave()
		if c := s.expectCursor("c", 2); c.Lag != 3 || c.Consumers != 0 || c.Oldest.IsZero() {
			t.Errorf("got %+v, want a lag of 3, no consumer and an arrival time", c)
		}

		s.fill(1)
		for _, ignored := range []any{"first", "next", int32(4)} {
			ch := s.reader(2, with(withCursor("c"), startingAt(ignored)))
			expectOnly(ch, 2, 3)
			ch.Leave()
		}
		expectOnly(s.reader(10, withCursor("default")), 5)
		s.expectCursorNames("c", "default")
	})
}

func TestCursorStaysAtTheFirstUnsettledDelivery(t *testing.T) {
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		s.fill(6)
		readStream(s.Channel, 10, withCursor("c"))
		tags := expectOnly(s.Channel, 0, 1, 2, 3, 4, 5)
		s.Ack(tags[1], false)
		s.Ack(tags[4], false)
		s.expectCursor("c", 0)
		s.Ack(tags[0], false)
		s.expectCursor("c", 2)
		s.Nack(tags[2], false, false)
		s.expectCursor("c", 3)
		s.Conn.Cut()

		ch := s.reader(10, withCursor("c"))
		ch.Ack(expectOnly(ch, 3, 4, 5)[2], true)
		if c := s.expectCursor("c", 6); c.Lag != 0 || c.Consumers != 1 || !c.Oldest.IsZero() {
			t.Errorf("got %+v, want no lag, one consumer and no arrival time", c)
		}
	})
}

func TestCursorRedeliversRequeuedMessages(t *testing.T) {
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		s.fill(4)
		readStream(s.Channel, 2, withCursor("c"))
		tag := expectOnly(s.Channel, 0, 1)[1]
		began := time.Now()
		for range 30 { // more than RabbitMQ's default delivery limit
			s.Nack(tag, false, true)
			tag = expectRedelivery(s.Channel, 1)
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("the redeliveries took %v of virtual time", took)
		}
		s.Send(&amqp091.BasicRecoverAsync{Requeue: true})
		expectRedelivery(s.Channel, 0)
		tag = expectRedelivery(s.Channel, 1)
		s.expectCursor("c", 0)
		s.Ack(tag, true)
		expectOnly(s.Channel, 2, 3)
		s.expectCursor("c", 2)
	})
}

func TestTransactionMovesTheCursorWithItsPublishes(t *testing.T) {
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		s.fill(4)
		watcher := s.channel()
		watcher.Queue("out")
		watcher.Declare(durableQueue(t, "full", "", amqp091.Map{"x-max-length": int32(0), "x-overflow": "reject-publish"}))
		readStream(s.Channel, 10, withCursor("c"))
		tags := expectOnly(s.Channel, 0, 1, 2, 3)
		s.Call(&amqp091.TxSelect{})
		expect := func(offset uint64, published uint32) {
			t.Helper()
			s.expectCursor("c", offset)
			watcher.ExpectDepth("out", published)
		}

		s.Ack(tags[1], true)
		s.Put("", "out", "rolled back")
		expect(0, 0)
		s.Call(&amqp091.TxRollback{})
		advance(2 * time.Second)
		expect(0, 0)

		s.Ack(tags[0], false)
		s.Nack(tags[1], false, false)
		s.Nack(tags[2], false, true)
		s.Put("", "out", "committed")
		_, early := s.Pass(&amqp091.TxCommit{})
		if c := s.cursors()[0]; c.Offset != 2 { // without a wait
			t.Fatalf("the cursor is at %d after commit-ok, want 2", c.Offset)
		}
		if len(early) == 0 {
			expectRedelivery(s.Channel, 2)
		}
		expect(2, 1)

		s.Ack(0, true)
		s.Put("", "out", "refused")
		s.Put("", "full", "refused")
		s.Refused(&amqp091.TxCommit{}, amqp091.PreconditionFailed, "")
		advance(2 * time.Second)
		expect(2, 1)
		expectOnly(s.reader(10, withCursor("c")), 2, 3)
	})
}

// The connection ends at each stage of its commit. The next consumer must not repeat a message whose
// result was published.
func TestNextConsumerOfACursorWaitsForACommit(t *testing.T) {
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		s.fill(30)
		s.Queue("out")
		active, offset := s.reader(1, withCursor("c")), 0
		tag := expectOffsets(active, 0)[0]
		for delay := range 16 {
			standby := s.reader(1, withCursor("c"))
			active.Call(&amqp091.TxSelect{})
			active.Ack(tag, false)
			active.Put("", "out", "result")
			active.Send(&amqp091.TxCommit{})
			advance(time.Duration(delay) * nodetest.Latency / 2)
			active.Conn.Cut()
			advance(100 * time.Millisecond)
			offset = int(s.Look("out").MessageCount)
			active, tag = standby, expectOffsets(standby, offset)[0]
		}
		if offset == 0 {
			t.Error("no transaction was committed")
		}
	})
}

func TestOnlyTheOldestConsumerOfACursorReceives(t *testing.T) {
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		s.fill(6)
		var readers [5]*amqptest.Channel
		for i := range readers {
			readers[i] = s.reader(2, withCursor("c"))
		}
		expectOnly(s.reader(2, withCursor("other")), 0, 1)
		if c := s.expectCursor("c", 0); c.Consumers != len(readers) {
			t.Errorf("got %d consumers, want %d", c.Consumers, len(readers))
		}
		readers[1].Leave() // a waiting consumer's departure activates none
		active := []*amqptest.Channel{readers[0], readers[2], readers[3], readers[4]}
		for i, leave := range []func(*amqptest.Channel){
			func(ch *amqptest.Channel) { ch.Call(&amqp091.BasicCancel{ConsumerTag: "t"}) },
			(*amqptest.Channel).Leave,
			func(ch *amqptest.Channel) { ch.Conn.Cut() },
		} {
			active[i].Ack(expectOnly(active[i], i, i+1)[0], false)
			expectOnly(active[i], i+2)
			expectOnly(active[i+1])
			leave(active[i])
		}
		expectOnly(active[3], 3, 4)
	})
}

func TestCursorAfterCancel(t *testing.T) {
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		s.fill(6)
		cancel := &amqp091.BasicCancel{ConsumerTag: "t"}
		readStream(s.Channel, 10, withCursor("c"))
		old := expectOnly(s.Channel, 0, 1, 2, 3, 4, 5)

		// A new consumer sees the acknowledgements that were sent before it, applied or not.
		s.Send(&amqp091.BasicAck{DeliveryTag: old[0]}, cancel, &amqp091.BasicAck{DeliveryTag: old[1]},
			streamConsumer(t, withCursor("c")))
		s.Expect(amqp091.BasicCancelOkID)
		s.Expect(amqp091.BasicConsumeOkID)
		tags := expectOnly(s.Channel, 2, 3, 4, 5)
		s.expectCursor("c", 2)

		// Late settlements of the cancelled consumer never move the cursor back.
		s.Ack(tags[0], false)
		s.Ack(tags[1], false)
		s.Ack(old[2], false)
		s.Nack(old[3], false, true)
		expectOnly(s.Channel)
		s.expectCursor("c", 4)
	})
}

func TestCursorPassesFilteredMessages(t *testing.T) {
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		readStream(s.Channel, 10, with(withCursor("c"), amqp091.Map{"x-stream-filter": "a"}))
		s.fill(5, "b", "b", "a", "b", "b")
		tag := expectOnly(s.Channel, 2)[0]
		advance(time.Second)
		s.expectCursor("c", 2)
		s.Ack(tag, false)
		s.expectCursor("c", 5)
		s.fill(300, "b")
		advance(time.Second)
		s.expectCursor("c", 305)
	})
}

func TestResetAndDeleteCursor(t *testing.T) {
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		ctx := t.Context()
		s.fill(3)
		advance(3 * time.Second)
		between := time.Now().Format(time.RFC3339)
		s.fill(3)
		for i, c := range []struct {
			position string
			offset   int
		}{{"2", 2}, {"next", 6}, {"first", 0}, {"last", 5}, {"99", 6}, {"2s", 3}, {"1h", 0}, {between, 3}} {
			state, created, err := s.admin.ResetCursor(ctx, "s", "c", c.position)
			noError(t, err)
			if state.Offset != uint64(c.offset) || created != (i == 0) {
				t.Errorf("%s: got offset %d, created %v; want offset %d", c.position, state.Offset, created, c.offset)
			}
			ch := s.reader(10, withCursor("c"))
			expectOnly(ch, offsetRange(c.offset, 6)...)
			ch.Leave()
		}
		_, _, err := s.admin.ResetCursor(ctx, "s", "c", "yesterday")
		expectRefusal(t, err, fsm.PreconditionFailed, `invalid position "yesterday"`)
		_, err = s.admin.Cursors(ctx, s.Queue("q"))
		expectRefusal(t, err, fsm.PreconditionFailed, "is not a stream")

		readStream(s.Channel, 10, withCursor("c"))
		tags := expectOnly(s.Channel, 3, 4, 5)
		_, _, err = s.admin.ResetCursor(ctx, "s", "c", "first")
		expectRefusal(t, err, fsm.ResourceLocked, "has consumers")
		expectRefusal(t, s.admin.DeleteCursor(ctx, "s", "c"), fsm.ResourceLocked, "has consumers")
		s.expectCursor("c", 3)

		// A cancelled consumer's acknowledgements neither undo a reset nor restore a deleted cursor.
		s.Call(&amqp091.BasicCancel{ConsumerTag: "t"})
		_, _, err = s.admin.ResetCursor(ctx, "s", "c", "1")
		noError(t, err)
		s.Ack(tags[0], false)
		s.expectCursor("c", 1)
		noError(t, s.admin.DeleteCursor(ctx, "s", "c"))
		s.Ack(tags[1], false)
		s.Quiet()
		expectRefusal(t, s.admin.DeleteCursor(ctx, "s", "c"), fsm.NotFound, "no cursor 'c'")
		expectOnly(s.reader(1, withCursor("c")), 0)
		s.Ack(tags[2], false)
		s.expectCursor("c", 0)
	})
}

func TestCursorsEndWithTheirStream(t *testing.T) {
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		s.fill(2)
		active, standby := s.reader(10, withCursor("c")), s.reader(10, withCursor("c"))
		tags := expectOnly(active, 0, 1)
		active.Ack(tags[0], false)
		s.expectCursor("c", 1)
		s.Call(&amqp091.QueueDelete{Queue: "s"})
		active.Expect(amqp091.BasicCancelID)
		standby.Expect(amqp091.BasicCancelID)

		s.Declare(durableQueue(t, "s", "stream", nil))
		s.expectCursorNames()
		s.Conn.Fill("s", "0", "1")
		expectOnly(s.reader(10, withCursor("c")), 0, 1)
		active.Ack(tags[1], false)
		s.expectCursor("c", 0)
	})
}

func TestInvalidCursorsAreRefused(t *testing.T) {
	withStream(t, nil, func(t *testing.T, s *streamTest) {
		refused := func(name any, text string) {
			t.Helper()
			s.Qos(1, false)
			s.Refused(streamConsumer(t, withCursor(name)), amqp091.PreconditionFailed, text)
		}
		const invalid = "invalid arg 'x-stream-cursor' for queue '%s' in vhost '/'"
		refused(int32(1), fmt.Sprintf(invalid, "s")+": expected a string, got signedint")
		for _, name := range []string{"", strings.Repeat("n", 256), "a\nb", "\xff", ".."} {
			refused(name, fmt.Sprintf(invalid, "s")+": expected a name of 1 to 255 bytes of UTF-8 without control "+
				"characters, other than . and ..")
		}
		s.Refused(&amqp091.BasicConsume{Queue: s.Queue("q"), Arguments: table(t, amqp091.Map{"x-stream-cursor": "c"})},
			amqp091.PreconditionFailed, fmt.Sprintf(invalid, "q")+" of queue type rabbit_classic_queue")
		s.Refused(streamConsumer(t, withCursor("without prefetch")), amqp091.PreconditionFailed, "")
		s.expectCursorNames()

		longest := strings.Repeat("n", 255)
		s.reader(1, withCursor(longest))
		s.expectCursorNames(longest)
	})
}

func TestCursorsWorkDuringAnAlarm(t *testing.T) {
	withNode(t, func(t *testing.T) {
		node := startAlarmNode(t)
		c := node.open(t, amqptest.Options{})
		ch := c.Channel(1)
		c.Fill(ch.Declare(durableQueue(t, "s", "stream", nil)).Queue, "0", "1")
		node.setAlarm(t, true)
		for offset := range 2 {
			ch := node.open(t, amqptest.Options{}).Channel(1)
			readStream(ch, 1, withCursor("c"))
			tag := expectOffsets(ch, offset)[0]
			ch.Call(&amqp091.BasicCancel{ConsumerTag: "t"})
			ch.Ack(tag, false)
			ch.Leave()
		}
	})
}

func TestCursorLimit(t *testing.T) {
	withNode(t, func(t *testing.T) {
		ch, admin := dial(t).Channel(1), operator(t).session
		stream := ch.Declare(durableQueue(t, name(t, "s"), "stream", nil)).Queue
		defer ch.Pass(&amqp091.QueueDelete{Queue: stream})
		consumer := func(cursor string) *amqp091.BasicConsume {
			return &amqp091.BasicConsume{Queue: stream, Arguments: table(t, withCursor(cursor))}
		}
		const workers = 128 // concurrent commands share their fsyncs
		failures := make(chan error)
		for worker := range workers {
			go func() {
				var err error
				for i := worker; i < fsm.MaxCursors && err == nil; i += workers {
					_, _, err = admin.ResetCursor(t.Context(), stream, fmt.Sprint(i), "first")
				}
				failures <- err
			}()
		}
		for range workers {
			if err := <-failures; err != nil {
				t.Error(err)
			}
		}

		ch.Qos(1, false)
		ch.Refused(consumer("extra"), amqp091.PreconditionFailed,
			"cannot create cursor 'extra': stream '"+stream+"' in vhost '/' has reached the limit of 1024 cursors")
		_, _, err := admin.ResetCursor(t.Context(), stream, "extra", "first")
		expectRefusal(t, err, fsm.PreconditionFailed, "limit of 1024 cursors")
		ch.ExpectConsumers(stream, 0)
		ch.Qos(1, false)
		ch.ConsumeWith(consumer("0"))
		noError(t, admin.DeleteCursor(t.Context(), stream, "1"))
		ch.ConsumeWith(consumer("extra"))
	})
}

// The clients' node survives the leader, so their consumers continue. The client of the leader
// reconnects.
func TestStreamConsumersSurviveFailover(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		leader := c.Leader()
		s := entryPoint{c, c.Followers()[0], leader.Broker()}.stream(t, nil)
		s.fill(6)
		plain, active, standby := s.reader(3, startingAt("first")), s.reader(3, withCursor("c")), s.reader(3, withCursor("c"))
		idle := s.reader(3, nil)
		_, lost := c.dial(leader)
		readStream(lost, 10, withCursor("lost"))
		lost.Ack(expectOnly(lost, 0, 1, 2, 3, 4, 5)[3], true)
		plainTags, tags := expectOnly(plain, 0, 1, 2), expectOnly(active, 0, 1, 2)
		active.Ack(tags[1], false)
		expectOnly(active, 3)
		s.expectCursor("lost", 4)

		leader.Kill()
		s.fill(1)
		s.admin = c.operate("/")
		expectOnly(idle, 6)
		plain.Ack(plainTags[2], true)
		expectOnly(plain, 3, 4, 5)
		expectOnly(s.reader(10, withCursor("lost")), 4, 5, 6)
		expectOnly(standby)
		s.expectCursor("c", 0)
		active.Nack(tags[0], false, true)
		active.Ack(expectRedelivery(active, 0), false)
		expectOnly(active, 4)
		s.expectCursor("c", 2)
		active.Leave()
		expectOnly(standby, 2, 3, 4)
		c.AwaitConvergence()
	})
}
