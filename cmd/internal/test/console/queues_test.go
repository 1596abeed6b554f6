//go:build browser

package console

import (
	"net/http"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestQueueFromDeclareToDelete(t *testing.T) {
	const name = markup + " /%#?"
	c := startCluster(t, 1)
	target := "queues/%2F/" + segment(name)
	c.api("PUT", "queues/%2F/idle", `{"durable":true}`)
	c.api("PUT", "policies/%2F/"+segment(markup), `{"pattern":"img","definition":{"dead-letter-exchange":`+quote(markup)+`}}`)
	b := c.open(0)
	b.expectStatus(http.StatusBadRequest)

	b.visit("#/queues")
	b.click("Declare queue")
	b.fill("Name", name)
	b.choose("Vhost", "/")
	b.choose("Type", "Quorum")
	b.click("Max length")
	b.fill("Value", "-1")
	b.click("Declare")
	b.see("Invalid arg 'x-max-length'")
	b.fill("Value", "9007199254740993")
	b.submit("Declare")
	b.see("No message is waiting", "x-max-length: 9007199254740993", "dead-letter-exchange: "+markup)
	c.awaitAPI(target+"?columns=type", "quorum")

	ch := c.channel("worker")
	for range 3 {
		must(t, ch.Publish("", name, false, false, amqp.Publishing{}))
	}
	c.awaitAPI(target, `"messages_ready":3`)
	b.visit("#/queues")
	b.see("No consumer", "Length limit", "Dead-letters to "+markup)
	b.until(`(name) => document.querySelector(".badge a").href.endsWith("#/exchanges/%2F/" + encodeURIComponent(name))`, markup)
	b.click("State")
	b.until(`(name) => document.querySelector('tbody a').textContent === name && location.hash.includes('drain')`, name)
	b.click(name)
	b.see("3 messages are ready, and the queue has no consumer")

	must(t, ch.Qos(1, 0, false))
	_, err := ch.Consume(name, "tag"+markup, false, false, false, false, nil)
	must(t, err)
	c.awaitAPI(target, `"messages_unacknowledged":1`)
	b.visit("#/" + target)
	b.see("Busy. 1 consumer has reached its prefetch count", "tag"+markup)

	b.click("Purge")
	b.see("removes 2 ready messages", "keeps 1 unacknowledged message")
	b.submit("Cancel")
	c.awaitAPI(target, `"messages_ready":2`)
	b.click("Purge")
	b.see("removes 2 ready messages")
	b.submit("Purge")
	c.awaitAPI(target, `"messages_ready":0`)

	b.click("Delete queue")
	b.see("its bindings and 1 message, and cancels 1 consumer")
	b.click("Delete")
	b.see("The name does not match")
	b.fill("Type the name to confirm", name)
	b.click("Only if it has no messages") // its only message is unacknowledged
	b.click("Delete")
	b.see("not empty")
	b.click("Only if it has no messages")
	b.click("Only if it has no consumers")
	b.click("Delete")
	b.see("in use")
	b.click("Only if it has no consumers")
	b.submit("Delete")
	b.see("Declare queue", "idle")
	if status, _ := c.try(0, "GET", "/api/"+target, ""); status != http.StatusNotFound {
		t.Errorf("the deleted queue has status %d", status)
	}

	c.api("PUT", "users/viewer", `{"password":"secret","tags":"management"}`)
	c.api("PUT", "permissions/%2F/viewer", `{"configure":"","write":"","read":""}`)
	_, err = ch.Consume("idle", "private-tag", false, false, false, false, nil)
	must(t, err)
	b.click("Log out")
	b.logIn("viewer", "secret")
	b.visit("#/queues/%2F/idle")
	b.see("Not shown: 1 consumer of other users")
	b.seeNo("private-tag", "Publish message", "Purge", "Delete queue", "Add binding")
}
