//go:build browser

package console

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestOperatorFindsTheQueuesThatDiscard(t *testing.T) {
	c := startCluster(t, 1)
	c.awaitTrash()
	c.api("PUT", "queues/%2F/"+segment(markup), `{"durable":true,"arguments":{"x-max-length":2}}`)
	c.api("PUT", "queues/%2F/quotes", `{"durable":true,"arguments":{"x-message-ttl":1}}`)
	b := c.open(0)
	b.hideProblems()
	b.visit("#/")
	b.see("Healthy cluster")
	b.seeNo("discard")
	b.visit("#/queues/%2F/quotes")
	b.seeNo("Discarded")

	ch := c.channel("shop")
	enqueueMessages(t, ch, markup, numbered(9)...)
	enqueueMessages(t, ch, "quotes", numbered(4)...)
	c.api("DELETE", "queues/%2F/"+segment(markup)+"/contents", "")
	c.awaitAPI("discards", `"messages":4,"name":"quotes"`)
	b.visit("#/")
	b.see("Healthy cluster", "Queues that discard messages", markup+" / Queue full (7), Purged (2) 9", "quotes / Expired 4")
	b.checkLayouts("discards-overview")
	b.click(markup)
	b.see("Queue full The queue was full, and has no dead-letter exchange. 7", "The queue was purged. Look in the trash 2")
	b.checkLayouts("discards-queue")
	b.click("Look in the trash")
	b.see("Entries of "+markup, markup+" / Purged 2")

	// Other users see the counts, but nothing leads them to the trash.
	c.api("PUT", "users/worker", `{"password":"secret","tags":"management"}`)
	c.api("PUT", "permissions/%2F/worker", `{"configure":".*","write":".*","read":".*"}`)
	b.click("Log out")
	b.logIn("worker", "secret")
	b.visit("#/")
	b.see("quotes / Expired 4")
	b.click(markup)
	b.see("The queue was purged. 2")
	b.recordToasts()
	b.click("Purge")
	b.see("removes 0 ready messages")
	b.submit("Purge")
	b.expectToast("Purged queue " + markup + ".")
	b.seeNo("trash", "Trash")
	for _, fragment := range []string{"#/trash", "#/trash/%2F/1"} {
		b.visit(fragment)
		b.see("This page needs the administrator tag")
	}
}

func TestMessageOverADeliveryLimitIsRestored(t *testing.T) {
	c := startCluster(t, 1)
	c.awaitTrash()
	c.api("PUT", "queues/%2F/emails", `{"durable":true,"arguments":{"x-queue-type":"quorum","x-delivery-limit":0}}`)
	ch := c.channel("mailer")
	enqueueMessages(t, ch, "emails", amqp.Publishing{Body: []byte("poison")})
	delivery, _, err := ch.Get("emails", false)
	must(t, err)
	must(t, delivery.Reject(true))
	c.awaitAPI("trash", "delivery_limit")

	b := c.open(0)
	b.visit("#/queues/%2F/emails")
	b.see("They exceeded the delivery limit.")
	b.click("Look in the trash")
	b.see("emails / Over the delivery limit 1")
	b.click("Restore entry 1")
	b.click("Restore")
	b.see("Restored 1 message.")
	expectReadyMessages(t, ch, "emails", 1)
}
