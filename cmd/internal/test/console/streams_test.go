//go:build browser

package console

import (
	"fmt"
	"math"
	"net/http"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

func TestStreamAndItsCursors(t *testing.T) {
	const target, cursor = "queues/%2F/events", markup + " /%#?"
	cursorPath := target + "/cursors/" + segment(cursor)
	c := startCluster(t, 1)
	b := c.open(0)
	b.expectStatus(http.StatusBadRequest)

	b.visit("#/queues")
	b.click("Declare queue")
	b.fill("Name", "events")
	b.choose("Vhost", "/")
	b.click("Auto-delete") // a stream ignores the hidden choice
	b.choose("Type", "Stream")
	b.seeNo("Auto-delete", "Dead-letter exchange")
	b.fill("Max age", "a week")
	b.click("Declare")
	b.see("x-max-age")
	b.fill("Max age", "7D")
	b.fill("Max size", "5000")
	b.submit("Declare")
	b.see("Stream in vhost /", "At most 7 d and 4.9 KiB", "No cursors")
	b.seeNo("Purge", "Redrive", "Move messages")

	ch := c.channel("reader")
	message := amqp.Publishing{Body: make([]byte, 900)} // the stream retains five
	enqueueMessages(t, ch, "events", message, message, message)
	b.visit("#/queues")
	b.see("Retaining 3 retained")
	b.seeNo("No consumer")
	b.click("events")
	b.see("Offsets 0 to 2")

	b.click("Add cursor")
	b.fill("Name", cursor)
	b.fill("Position", "soon")
	b.click("Add")
	b.see("expected first, last, next")
	b.fill("Position", "first")
	b.submit("Add")
	b.see("is at offset 0", "Largest lag: 3")
	b.click("Add cursor")
	b.fill("Name", cursor)
	b.fill("Position", "next")
	b.refusedAsExisting()

	enqueueMessages(t, c.channel("publisher"), "events", message, message, message, message)
	b.visit("#/vhosts/%2F")
	b.see("Ready 0")
	c.awaitAPI("overview?lengths_age=5&lengths_incr=5", `"sample":5`)
	b.visit("#/")
	b.see("Cursor overtaken", "Ready 0 without 5 in streams", "Backlog Ready 0")
	b.capture("overview-stream")
	b.click("events")
	b.see("Retention removed 2 messages before cursor "+cursor, "Missed 2", "Offsets 2 to 6")
	b.click("Reset cursor " + cursor)
	b.fill("Position", "4")
	b.submit("Reset")
	c.awaitAPI(cursorPath, `"offset":4`)
	b.seeNo("Missed 2")

	must(t, ch.Qos(1, 0, false))
	deliveries, err := ch.Consume("events", "tag", false, false, false, false, amqp.Table{"x-stream-cursor": cursor})
	must(t, err)
	<-deliveries
	b.visit("#/consumers")
	b.see("Offset 5, 2 behind")
	b.click("events")
	b.see("In use", "Offset 5, 2 behind")
	must(t, ch.Close())

	b.visit(messagesView("events"))
	b.click("Open message at offset 2")
	b.see("Message at offset 2")
	b.seeNo("Move", "Delete", "Redrive")
	b.submit("Close")

	b.visit("#/" + target)
	b.click("Delete cursor " + cursor)
	b.see("at offset 4, 3 messages behind")
	b.submit("Delete")
	b.see("No cursors")
	c.wantMissing(cursorPath)

	b.visit("#/policies")
	b.click("Add policy")
	b.fill("Name", "short")
	b.choose("Vhost", "/")
	b.fill("Pattern", "^events$")
	b.choose("Applies to", "streams")
	b.click("Max age (streams)")
	b.fill("Value", "12h")
	b.click("Add")
	b.see("Streams lose their messages that are older than 12h")
	b.submit("Apply policy")
	b.visit("#/" + target)
	b.see("At most 12 h and 4.9 KiB")

	b.visit("#/vhosts")
	b.click("Add vhost")
	b.fill("Name", "logs")
	b.choose("Default queue type", "stream")
	b.submit("Add")
	c.awaitAPI("vhosts/logs", `"default_queue_type":"stream"`)

	c.api("PUT", target+"/cursors/billing", `{"offset":"next"}`)
	c.api("PUT", "users/viewer", `{"password":"secret","tags":"management"}`)
	c.api("PUT", "permissions/%2F/viewer", `{"configure":"","write":"","read":""}`)
	b.click("Log out")
	b.logIn("viewer", "secret")
	b.visit("#/" + target)
	b.see("Offsets 2 to 6", "billing")
	b.seeNo("Add cursor", "Reset", "Delete")
}

func TestStoredOffsetsAndPublishers(t *testing.T) {
	const target, name = "queues/%2F/events", markup + " /%#?&+"
	addresses, err := loopback.Addresses(1)
	must(t, err)
	c := startCluster(t, 1, "--stream-addr", addresses[0])
	client := proctest.DialStream(t, addresses[0])
	c.api("PUT", target, `{"durable":true,"arguments":{"x-queue-type":"stream"}}`)
	b := c.open(0)
	b.visit("#/" + target)
	b.see("No cursors")
	b.seeNo("Stored offsets", "Named publishers")

	client.Publish("events", name, math.MaxUint64)
	client.StoreOffset("events", name, 0)
	b.visit("#/connections")
	b.see("stream")
	b.visit("#/" + target)
	b.see("Stored offsets", "Named publishers", name, "18446744073709551615")
	b.capture("stream-names")
	b.click("Delete publisher " + name)
	b.submit("Delete")
	b.seeNo("Named publishers")
	b.click("Delete offset " + name)
	b.submit("Delete")
	b.seeNo("Stored offsets")

	for i := range 101 {
		client.StoreOffset("events", fmt.Sprint("reader", i), 0)
	}
	b.see("The first 100 of 101")
}
