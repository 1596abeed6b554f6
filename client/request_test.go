package client_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/brokertest"
	"github.com/warrenmq/warren/client"
)

type outcome struct {
	reply *client.Delivery
	err   error
}

// ask starts a request to the queue "q", and returns the request as a responder receives it.
func (s *simulated) ask(ctx context.Context, ch *client.Channel, m client.Message) (*client.Delivery, <-chan outcome) {
	s.Helper()
	result := make(chan outcome, 1)
	go func() {
		reply, err := ch.Request(ctx, "", "q", m)
		result <- outcome{reply, err}
	}()
	s.advance()
	return s.first("q"), result
}

func (s *simulated) answer(request *client.Delivery, body string) {
	s.Helper()
	s.check(request.Reply(s.ctx, client.Message{Body: []byte(body), Mandatory: true}))
}

func (s *simulated) expectReply(result <-chan outcome, want string) *client.Delivery {
	s.Helper()
	got := <-result
	s.check(got.err)
	if string(got.reply.Body) != want {
		s.Errorf("got the reply %q, want %q", got.reply.Body, want)
	}
	return got.reply
}

// roundTrip makes a request, answers it, and returns the name of the reply queue.
func (s *simulated) roundTrip() string {
	s.Helper()
	request, result := s.ask(s.ctx, s.ch, client.Message{})
	s.answer(request, "pong")
	s.expectReply(result, "pong")
	return request.ReplyTo
}

func (s *simulated) openChannel() *client.Channel {
	s.Helper()
	ch, err := s.conn.Channel(s.ctx)
	s.check(err)
	return ch
}

func (s *simulated) expectReplyQueues(want int) {
	s.Helper()
	queues, err := s.conn.Queues(s.ctx, "warren.gen-")
	s.check(err)
	if len(queues) != want {
		s.Errorf("got %d reply queues, want %d", len(queues), want)
	}
	if n := s.conn.PendingRequests(); n != 0 {
		s.Errorf("got %d pending requests, want none", n)
	}
}

func TestConcurrentRequestsIgnoreTheChannelsPrefetch(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.declare("other", nil)
		s.send("other", "fills the prefetch")
		s.check(s.ch.Qos(s.ctx, 1, true))
		other, err := s.ch.Consume(s.ctx, "other", client.ConsumeOptions{})
		s.check(err)
		<-other.Deliveries()

		var worker, callers sync.WaitGroup
		working, stop := context.WithCancel(s.ctx)
		ch := s.openChannel()
		worker.Go(func() {
			_ = ch.Handle(working, "q", client.HandleOptions{Concurrency: 8}, func(ctx context.Context, d *client.Delivery) error {
				return d.Reply(ctx, client.Message{Body: d.Body})
			})
		})
		for caller := range 32 {
			callers.Go(func() {
				for i := range 10 {
					want := fmt.Sprint(caller, i)
					reply, err := s.ch.Request(s.ctx, "", "q", client.Message{Body: []byte(want), CorrelationID: "same"})
					if err != nil || string(reply.Body) != want {
						s.Errorf("got %v and the error %v, want the reply %q", reply, err, want)
					}
				}
			})
		}
		callers.Wait()
		stop()
		worker.Wait()
		s.expectReplyQueues(1)
	})
}

func TestRequestsWithTheirOwnCorrelationID(t *testing.T) {
	simulate(t, func(s *simulated) {
		for _, id := range []string{"order-42", strings.Repeat("é", 127)} {
			first, firstResult := s.ask(s.ctx, s.ch, client.Message{CorrelationID: id})
			second, secondResult := s.ask(s.ctx, s.ch, client.Message{CorrelationID: id, ReplyTo: "forwarded"})
			if !strings.HasPrefix(first.CorrelationID, id[:8]) {
				s.Errorf("the responder got the ID %q, want one that starts like %q", first.CorrelationID, id)
			}
			s.answer(second, "second")
			s.answer(first, "first")
			s.expectReply(secondResult, "second")
			if reply := s.expectReply(firstResult, "first"); reply.CorrelationID != id {
				s.Errorf("the reply has the ID %q, want %q", reply.CorrelationID, id)
			}
		}
	})
}

func TestLateAndDuplicateRepliesAreDiscarded(t *testing.T) {
	simulate(t, func(s *simulated) {
		m := client.Message{CorrelationID: "same"}
		impatient, cancel := context.WithTimeout(s.ctx, 2*time.Second)
		defer cancel()
		late, result := s.ask(impatient, s.ch, m)
		s.expectError("timeout", (<-result).err, context.DeadlineExceeded)

		request, result := s.ask(s.ctx, s.ch, m)
		s.answer(late, "late")
		s.send(late.ReplyTo, make([]string, 5000)...) // more than the consumer's prefetch
		s.answer(request, "first")
		s.answer(request, "duplicate")
		s.check(s.expectReply(result, "first").Ack(s.ctx))
		s.advance()
		s.expectReady(request.ReplyTo)
		s.expectReplyQueues(1)
	})
}

func TestRequestThatNoQueueTakes(t *testing.T) {
	simulate(t, func(s *simulated) {
		_, err := s.ch.Request(s.ctx, "", "typo", client.Message{})
		s.expectError("missing queue", err, client.ErrReturned)
		_, err = s.ch.Request(s.ctx, "typo", "q", client.Message{})
		s.expectError("missing exchange", err, client.ErrNotFound)
		s.expectReplyQueues(1)
	})
}

func TestDelayedRequest(t *testing.T) {
	simulate(t, func(s *simulated) {
		request, result := s.ask(s.ctx, s.ch, client.Message{Headers: table{"x-delay": "100ms"}})
		s.answer(request, "pong")
		s.expectReply(result, "pong")
	})
}

func TestReplyWithoutARequester(t *testing.T) {
	simulate(t, func(s *simulated) {
		for replyTo, want := range map[string]error{"": client.ErrPreconditionFailed, "gone": nil, "amq.rabbitmq.reply-to.gone": nil} {
			_, err := s.ch.Publish(s.ctx, "", "q", client.Message{ReplyTo: replyTo})
			s.check(err)
			s.expectError("ReplyTo "+replyTo, s.first("q").Reply(s.ctx, client.Message{Mandatory: true}), want)
		}
		made := client.Delivery{Message: client.Message{ReplyTo: "q"}}
		s.expectError("delivery made by the application", made.Reply(s.ctx, client.Message{}), client.ErrPreconditionFailed)
	})
}

func TestClosingEndsWaitingRequests(t *testing.T) {
	simulate(t, func(s *simulated) {
		ch := s.openChannel()
		_, closed := s.ask(s.ctx, ch, client.Message{})
		request, unaffected := s.ask(s.ctx, s.ch, client.Message{})
		s.check(ch.Close(s.ctx))
		s.expectError("closing the channel", (<-closed).err, client.ErrClosed)
		_, err := ch.Request(s.ctx, "", "q", client.Message{})
		s.expectError("closed channel", err, client.ErrClosed)
		s.answer(request, "pong")
		s.expectReply(unaffected, "pong")

		_, closed = s.ask(s.ctx, s.ch, client.Message{})
		s.check(s.conn.Close(s.ctx))
		s.expectError("closing the connection", (<-closed).err, client.ErrClosed)
		_, err = s.ch.Request(s.ctx, "", "q", client.Message{})
		s.expectError("closed connection", err, client.ErrClosed)
	})
}

func TestRequestsStartAfreshWhenTheReplyConsumerEnds(t *testing.T) {
	simulate(t, func(s *simulated) {
		request, result := s.ask(s.ctx, s.ch, client.Message{})
		_, err := s.ch.DeleteQueue(s.ctx, request.ReplyTo, false, false)
		s.check(err)
		err = (<-result).err
		s.expectError("deleted reply queue", err, client.ErrOutcomeUnknown)
		s.expectError("deleted reply queue", err, client.ErrCancelled)
		s.roundTrip()
		s.expectReplyQueues(1)
	})
}

func TestLostReplyQueueFailsWaitingRequests(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.conn.ReportLostQueue("before any request")
		request, result := s.ask(s.ctx, s.ch, client.Message{})
		s.conn.ReportLostQueue("another queue")
		s.answer(request, "pong")
		s.expectReply(result, "pong")

		request, result = s.ask(s.ctx, s.ch, client.Message{})
		s.conn.ReportLostQueue(request.ReplyTo)
		s.expectError("lost reply queue", (<-result).err, client.ErrOutcomeUnknown)
		if got := s.roundTrip(); got != request.ReplyTo {
			s.Errorf("the next request uses the queue %s, want %s", got, request.ReplyTo)
		}
	})
}

func TestRequestsAcrossAnOutage(t *testing.T) {
	simulate(t, func(s *simulated) {
		for range 2 { // before and after the reply queue has been declared
			s.stopNodes()
			impatient, cancel := context.WithTimeout(s.ctx, time.Second)
			_, err := s.ch.Request(impatient, "amq.fanout", "", client.Message{})
			cancel()
			s.expectError("no leader", err, context.DeadlineExceeded)
			s.startNodes()
			s.declare("q", nil) // waits for the reconnection
			s.roundTrip()
			s.expectReplyQueues(1)
		}
	})
}

func TestCloseWhileTheReplyQueueWaitsForALeader(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.stopNodes()
		result := make(chan error)
		go func() {
			_, err := s.ch.Request(s.ctx, "", "q", client.Message{})
			result <- err
		}()
		s.advance()
		s.check(s.conn.Close(s.ctx))
		s.expectError("request", <-result, client.ErrClosed)
		s.startNodes()
	})
}

func TestRequestAndReplyWithAMQPPeers(t *testing.T) {
	b := brokertest.Start(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	o := &fixture{T: t, ctx: ctx}
	conn, err := client.Dial(ctx, []string{b.NativeAddr()})
	o.check(err)
	defer conn.Close(ctx)
	o.ch, err = conn.Channel(ctx)
	o.check(err)
	_, err = o.ch.DeclareQueue(ctx, client.Queue{Name: "q"})
	o.check(err)
	peerConn, err := amqp.Dial(b.AMQPURL())
	o.check(err)
	defer peerConn.Close()
	defer context.AfterFunc(ctx, func() { _ = peerConn.Close() })() // ends the receives below
	peer, err := peerConn.Channel()
	o.check(err)

	const direct = "amq.rabbitmq.reply-to"
	replies, err := peer.Consume(direct, "", true, false, false, false, nil)
	o.check(err)
	o.check(peer.PublishWithContext(ctx, "", "q", false, false, amqp.Publishing{ReplyTo: direct, CorrelationId: "7"}))
	worker, err := o.ch.Consume(ctx, "q", client.ConsumeOptions{AutoAck: true})
	o.check(err)
	for request, err := range worker.All(ctx) {
		o.check(err)
		o.check(request.Reply(ctx, client.Message{Body: []byte("from Go")}))
		break
	}
	o.check(worker.Cancel(ctx))
	if d := <-replies; string(d.Body) != "from Go" || d.CorrelationId != "7" {
		t.Errorf("got the direct reply %q with the ID %q, want \"from Go\" with 7", d.Body, d.CorrelationId)
	}

	requests, err := peer.Consume("q", "", true, false, false, false, nil)
	o.check(err)
	var responder sync.WaitGroup
	defer responder.Wait()
	responder.Go(func() {
		d := <-requests
		_ = peer.PublishWithContext(ctx, "", d.ReplyTo, false, false, amqp.Publishing{CorrelationId: d.CorrelationId, Body: []byte("from AMQP")})
	})
	reply, err := o.ch.Request(ctx, "", "q", client.Message{})
	o.check(err)
	if string(reply.Body) != "from AMQP" {
		t.Errorf("got the reply %q, want \"from AMQP\"", reply.Body)
	}
}
