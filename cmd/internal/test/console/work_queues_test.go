//go:build browser

package console

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestWorkQueueIsLimitedPausedAndExplained(t *testing.T) {
	c := startCluster(t, 1)
	c.api("PUT", "queues/%2F/jobs", `{"durable":true}`)
	b := c.open(0)

	b.visit("#/policies")
	b.click("Add policy")
	b.fill("Name", "fair")
	b.fill("Pattern", "^jobs$")
	b.click("Fair key")
	b.fill("Value", "123")
	b.see("The values of this header take turns")
	b.capture("work-queue-policy")
	b.submit("Add")
	c.awaitAPI("policies/%2F/fair", `"fair-key":"123"`)
	c.api("PUT", "policies/%2F/fair", `{"pattern":"^jobs$","definition":{"fair-key":"123","max-unacked-per-key":1}}`)

	b.visit("#/queues/%2F/jobs")
	b.click("Pause")
	b.submit("Pause")
	b.see("Paused. 0 messages wait")
	b.visit("#/queues")
	b.see("Paused")

	ch := c.channel("worker")
	for _, key := range []string{markup, markup, markup, "a\u202eb\xff", "a\u202eb\xff"} {
		must(t, ch.Publish("", "jobs", false, false, amqp.Publishing{Headers: amqp.Table{"123": key}}))
	}
	must(t, ch.Publish("", "jobs", false, false, amqp.Publishing{}))
	_, err := ch.Consume("jobs", "", false, false, false, false, nil)
	must(t, err)
	c.awaitAPI("queues/%2F/jobs", `"count":3`)
	b.visit("#/queues/%2F/jobs")
	b.see("Paused. 6 messages wait", "The queue has 3 keys", markup, `a\u{202E}b`+"\uFFFD", "No header")
	b.capture("work-queue-paused")
	b.click("Resume")
	b.submit("Resume")
	b.see("2 keys have reached the policy’s max-unacked-per-key, with 3 messages waiting")
	b.seeNo("Paused.")

	c.api("PUT", "users/viewer", `{"password":"secret","tags":"management"}`)
	c.api("PUT", "permissions/%2F/viewer", `{"configure":"","write":"","read":""}`)
	b.click("Log out")
	b.logIn("viewer", "secret")
	b.visit("#/queues/%2F/jobs")
	b.see("Only users who may read the queue see their values")
	b.seeNo(markup, "Pause")
}
