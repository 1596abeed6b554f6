package amqp_test

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestPrefetchAppliesToLaterConsumers(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q, p := ch.Queue(name(t, "q")), ch.Queue(name(t, "p"))
		ch.Qos(2, false)
		ch.Consume(q, "two")
		ch.Qos(3, false)
		ch.Consume(p, "three")
		ch.Qos(0, false)
		c.Fill(q, "1", "2", "3", "4", "5")
		ch.ExpectBodies("1", "2")
		c.Fill(p, "1", "2", "3", "4", "5")
		ch.ExpectBodies("1", "2", "3")
		ch.ExpectDepth(q, 3)
		ch.ExpectDepth(p, 2)
		ch.Quiet()
	})
}

func TestPrefetchAppliesPerConsumer(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		c.Fill(q, strings.Split(strings.Repeat("m", 30), "")...)
		ch.Qos(4, false)
		ch.Consume(q, "four")
		held := map[string]int{}
		for range 4 {
			held[ch.Deliver().Consumer]++
		}
		ch.Qos(7, false)
		ch.Consume(q, "seven")
		for range 7 {
			held[ch.Deliver().Consumer]++
		}
		ch.ExpectDepth(q, 19)
		ch.Quiet()
		if held["four"] != 4 || held["seven"] != 7 {
			t.Fatal(held)
		}
	})
}

func TestGlobalPrefetchIsSharedByChannel(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		for _, m := range []*amqp091.QueueDeclare{{Queue: name(t, "K"), Durable: true}, amqptest.Quorum(name(t, "Q"))} {
			if *against != "" && m.Arguments != nil {
				continue
			}
			q := ch.Declare(m).Queue
			ch.Consume(q, "a")
			ch.Consume(q, "b")
			ch.Qos(3, true) // applies to existing consumers immediately
			c.Fill(q, "1", "2", "3", "4", "5", "6", "7")
			got := ch.ExpectBodies("1", "2", "3")
			ch.Quiet()
			ch.ExpectDepth(q, 4)
			ch.Send(&amqp091.BasicQos{PrefetchCount: 5, Global: true}) // raising the limit resumes deliveries
			ch.Expect(amqp091.BasicQosOkID)
			ch.ExpectBodies("4", "5")
			ch.Ack(got[0].Tag, false)
			ch.ExpectBodies("6")
			ch.Send(&amqp091.BasicQos{Global: true})
			ch.Expect(amqp091.BasicQosOkID)
			ch.ExpectBodies("7")
			ch.Leave()
			ch.Reopen()
		}
	})
}

func TestConsumerAndChannelPrefetchBothApply(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		ch.Qos(3, false)
		ch.Qos(4, true)
		ch.Consume(q, "a")
		ch.Consume(q, "b")
		c.Fill(q, "1", "2", "3", "4", "5", "6", "7", "8")
		of := map[string]int{}
		for range 4 {
			of[ch.Deliver().Consumer]++
		}
		ch.ExpectDepth(q, 4)
		ch.Quiet()
		if of["a"] > 3 || of["b"] > 3 {
			t.Fatalf("%v", of)
		}
		ch.Send(&amqp091.BasicQos{Global: true})
		ch.Expect(amqp091.BasicQosOkID)
		for range 2 {
			of[ch.Deliver().Consumer]++
		}
		ch.ExpectDepth(q, 2)
		if of["a"] != 3 || of["b"] != 3 {
			t.Fatalf("%v", of)
		}
	})
}

func TestNoAckAndGetIgnorePrefetch(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "1", "2", "3", "4", "5")
		ch.Qos(1, false)
		ch.Qos(1, true)
		for range 2 {
			ch.MustGet(q)
		}
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: q, ConsumerTag: "t", NoAck: true})
		ch.ExpectBodies("3", "4", "5")
	})
}

func TestPrefetchSizeIsNotImplemented(t *testing.T) {
	withChannel(t, func(t *testing.T, _ *amqptest.Conn, ch *amqptest.Channel) {
		ch.Fatal(&amqp091.BasicQos{PrefetchSize: 100, PrefetchCount: 1}, amqp091.NotImplemented, "prefetch_size!=0 (100)")
	})
}

func TestSettlingFreesPrefetchCredit(t *testing.T) {
	withChannel(t, func(t *testing.T, c *amqptest.Conn, ch *amqptest.Channel) {
		q := ch.Queue(name(t, "q"))
		c.Fill(q, "1", "2", "3", "4", "5", "6", "7", "8")
		ch.Qos(3, false)
		ch.Consume(q, "t")
		ch.ExpectBodies("1", "2", "3")
		ch.Ack(2, false)
		ch.ExpectBodies("4")
		ch.ExpectDepth(q, 4)
		ch.Quiet()
		ch.Ack(3, true) // acks tags 1 and 3
		ch.ExpectBodies("5", "6")
		ch.ExpectDepth(q, 2)
		ch.Send(&amqp091.BasicReject{DeliveryTag: 4})
		ch.ExpectBodies("7")
		ch.Nack(5, false, false)
		ch.ExpectBodies("8")
		ch.Quiet()
	})
}
