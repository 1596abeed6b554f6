//go:build browser

package console

import (
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestConnectionsChannelsAndConsumers(t *testing.T) {
	c := startCluster(t, 1)
	c.api("PUT", "queues/%2F/"+segment("q"+markup), `{}`)
	c.api("PUT", "users/watcher", `{"password":"secret","tags":"monitoring"}`)
	c.channel("bystander")
	worker := c.channel("app" + markup)
	closed := worker.NotifyClose(make(chan *amqp.Error, 1))
	must(t, worker.Qos(1, 0, false))
	deliveries, err := worker.Consume("q"+markup, "tag"+markup, false, false, false, false, amqp.Table{"note": markup})
	must(t, err)
	must(t, worker.Publish("", "q"+markup, false, false, amqp.Publishing{}))
	<-deliveries

	b := c.open(0)
	b.visit("#/consumers")
	b.see("tag"+markup, "q"+markup, "Prefetch full", "note: "+markup)
	b.fill("Search consumers", "bystander")
	b.see("No consumers match")
	b.visit("#/channels?search=APP")
	b.see("1–1 of 1 (2 in all)")
	b.click("app" + markup + " (1)")
	b.see("Channel 1", "Unacked deliveries 1", "tag"+markup, "Prefetch per consumer 1")
	b.click("app" + markup)
	b.see("Data rates", "connection_name: app"+markup, "TLS Off", "Channel 1")

	watcher := c.openLoginForm(0)
	watcher.logIn("watcher", "secret")
	watcher.visit(b.eval(`() => location.hash`))
	watcher.see("Client properties")
	watcher.seeNo("Close connection")

	b.click("Close connection")
	b.submit("Cancel")
	c.awaitAPI("connections?page=1", `"total_count":2`)
	const reason = "maintenance ✓ " + markup
	b.click("Close connection")
	b.fill("Reason", reason)
	b.submit("Close")
	if err := <-closed; err == nil || !strings.Contains(err.Reason, reason) {
		t.Errorf("the client was told %v", err)
	}
	c.awaitAPI("connections?page=1", `"total_count":1`)
	b.visit("#/connections")
	b.see("bystander", "1–1 of 1")
	b.seeNo("app" + markup)
}

func TestConnectionListSortsAndPages(t *testing.T) {
	c := startCluster(t, 1)
	for i := range 52 {
		c.channel(fmt.Sprintf("app-%02d", 51-i))
	}
	b := c.open(0)
	b.visit("#/connections")
	b.see("1–50 of 52", "app-00")
	b.seeNo("app-50")
	b.click("Next")
	b.see("51–52 of 52", "app-50", "app-51")
	b.click("Connection")
	b.see("1–50 of 52", "app-51")
	b.seeNo("app-01")
	b.click("Regex")
	b.fill("Search connections", "^APP-.7$")
	b.see("1–5 of 5 (52 in all)")
	must(t, b.page.Reload())
	b.see("1–5 of 5 (52 in all)")
}
