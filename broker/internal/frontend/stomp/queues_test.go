package stomp_test

import (
	"testing"
	"time"
)

func TestUnsubscribeDeletesOnlyTheQueueThatItNames(t *testing.T) {
	run(t, func(c *cluster) {
		const (
			subscribe   = "SUBSCRIBE >/topic/t id:s durable:true auto-delete:false x-queue-name:billing ack:client"
			unsubscribe = "UNSUBSCRIBE id:s durable:true auto-delete:false receipt:r"
		)
		k := c.connect()
		k.send(subscribe, "SEND >/topic/t|m").expect("m")
		k.send(unsubscribe).expect("RECEIPT r")
		k.leave()
		k = c.connect()
		k.send(subscribe).expect("m")
		k.send(unsubscribe + " x-queue-name:other").expect("ERROR r Invalid header")
		equal(c, c.queues(), 1)
		k.send(subscribe, unsubscribe+" x-queue-name:billing").expect("RECEIPT r")
		equal(c, c.queues(), 0)
	})
}

func TestUnsubscribeConfirmsNoDeletionWithoutASubscription(t *testing.T) {
	run(t, func(c *cluster) {
		c.connect().send("UNSUBSCRIBE id:s durable:true x-queue-name:billing receipt:1", "UNSUBSCRIBE id:s receipt:2").
			expect("ERROR 1 No subscription found, RECEIPT 2")
	})
}

func TestSendToAnAutoDeletedQueue(t *testing.T) {
	run(t, func(c *cluster) {
		const send, subscribe = "SEND >user7 auto-delete:true", "SUBSCRIBE >user7 auto-delete:true"
		sender, browser := c.connect().send(send+"|1"), c.connect()
		browser.send(subscribe).expect("1")
		browser.leave()
		sender.send(send).expect("")
		sender.send(send, "SEND >user7").expect("")
		sender.send("BEGIN transaction:t", send+" transaction:t", "COMMIT transaction:t").expect("")
		sender.send(send + " receipt:r").expect("ERROR r not_found")
		equal(c, c.queues(), 0)

		browser = c.connect()
		browser.send(subscribe).expect("")
		sender.send(send + "|2")
		browser.expect("2")
		browser.leave()
		sender.send("BEGIN transaction:t", send+" transaction:t", "COMMIT transaction:t receipt:r").expect("ERROR r not_found, closed")
	})
}

func TestExpiredQueueIsDeclaredAgainAsAtFirst(t *testing.T) {
	run(t, func(c *cluster) {
		k := c.connect().send("SEND >q x-expires:2000")
		pass(5 * time.Second)
		k.send("SEND >q").expect("")
		k.send("SEND >q receipt:r").expect("RECEIPT r")
		pass(5 * time.Second)
		equal(c, c.queues(), 0)
	})
}

func TestArgumentsThatRabbitMQIgnoresNeedNotMatch(t *testing.T) {
	run(t, func(c *cluster) {
		const named = "SUBSCRIBE >/topic/t x-queue-name:named receipt:r"
		worker := c.connect()
		worker.send("SUBSCRIBE >jobs x-single-active-consumer:true", named).expect("RECEIPT r")
		for _, headers := range []string{"", "x-single-active-consumer:false", "x-single-active-consumer:1", "x-overflow:other",
			"x-delivery-limit:3", "x-queue-mode:lazy", "x-deduplication-window:5", "x-message-deduplication:true"} {
			c.connect().send("SEND >jobs "+headers+"|m", named+" "+headers).expect("RECEIPT r")
			worker.expect("m")
		}
		for _, f := range []string{"SEND >jobs x-message-ttl:1", "SEND >jobs auto-delete:true", "SEND >new x-single-active-consumer:1"} {
			c.connect().send(f).expect("ERROR precondition_failed, closed")
		}
	})
}

func TestSubscriberCannotRefuseAnExchangesMessages(t *testing.T) {
	run(t, func(c *cluster) {
		for _, to := range []string{">/topic/t", ">/exchange/amq.fanout"} {
			c.connect().send("SUBSCRIBE id:s durable:true auto-delete:false exclusive:false x-max-length:1 x-overflow:reject-publish " + to).leave()
			c.connect().send("SEND receipt:1 "+to, "SEND receipt:2 "+to).expect("RECEIPT 1, RECEIPT 2")
		}
		c.connect().send("SEND >stomp-subscription-own x-max-length:1 x-overflow:reject-publish",
			"SUBSCRIBE >/topic/u id:s durable:true auto-delete:false x-max-length:1 x-queue-name:stomp-subscription-own").leave()
		c.connect().send("SEND receipt:1 >/topic/u", "SEND receipt:2 >/topic/u").expect("RECEIPT 1, RECEIPT 2")
	})
}
