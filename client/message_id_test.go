package client_test

import (
	"fmt"
	"slices"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/brokertest"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

func TestAssignedIDsAreUniqueAndStable(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.send("q", make([]string, 20)...)
		s.publish("q", make([]byte, native.MaxInlineBody+1))
		tx := s.ch.Tx()
		tx.Publish("", "q", client.Message{})
		tx.Publish("", "q", client.Message{})
		_, err := tx.Commit(s.ctx)
		s.check(err)
		var want []string
		for _, m := range s.peek("q", client.Peek{}) {
			want = append(want, fmt.Sprintf("%d-%d", m.ID[0], m.ID[1]))
		}
		if len(slices.Compact(slices.Sorted(slices.Values(want)))) != 23 {
			s.Fatalf("want 23 distinct ids: %q", want)
		}
		_, err = s.ch.Publish(s.ctx, "", "q", client.Message{MessageID: "own"})
		s.check(err)
		want = append(want, "own")

		expectIDs := func(when string) {
			ch, err := s.conn.Channel(s.ctx)
			s.check(err)
			first, err := ch.Get(s.ctx, "q", false)
			s.check(err)
			got := []string{first.MessageID}
			consumer, err := ch.Consume(s.ctx, "q", client.ConsumeOptions{})
			s.check(err)
			for d, err := range consumer.All(s.ctx) {
				s.check(err)
				if got = append(got, d.MessageID); len(got) == len(want) {
					break
				}
			}
			if !slices.Equal(got, want) {
				s.Errorf("%s: got %q, want %q", when, got, want)
			}
			s.check(ch.Close(s.ctx))
		}
		expectIDs("first delivery")
		expectIDs("redelivery")
		s.cluster.Crash(s.cluster.Leader(), 0)
		expectIDs("after failover")
		for _, i := range s.cluster.Up() {
			s.check(s.cluster.Server(i).Node().Snapshot())
		}
		s.stopNodes()
		s.startNodes()
		expectIDs("after restart")
	})
}

func TestAMQPDeliveriesGetNoAssignedID(t *testing.T) {
	o := fixture{T: t}
	conn, err := amqp.Dial(brokertest.Start(t).AMQPURL())
	o.check(err)
	defer conn.Close()
	ch, err := conn.Channel()
	o.check(err)
	_, err = ch.QueueDeclare("q", true, false, false, false, nil)
	o.check(err)
	o.check(ch.PublishWithContext(t.Context(), "", "q", false, false, amqp.Publishing{Body: []byte("m")}))
	deliveries, err := ch.Consume("q", "", true, false, false, false, nil)
	o.check(err)
	if d := <-deliveries; string(d.Body) != "m" || d.MessageId != "" {
		t.Errorf("got body %q with id %q", d.Body, d.MessageId)
	}
}
