//go:build browser

package console

import (
	"net/url"
	"strings"
	"testing"
)

func TestExchangesAndBindings(t *testing.T) {
	const name = markup + " /%#?"
	c := startCluster(t, 1)
	c.api("PUT", "queues/%2F/"+segment(markup), "")
	b := c.open(0)
	exchange := "exchanges/%2F/" + segment(name)

	b.visit("#/exchanges")
	b.click("Declare exchange")
	b.fill("Name", name)
	b.choose("Vhost", "/")
	b.choose("Type", "x-delayed-message")
	b.choose("After the delay, route as", "topic")
	b.click("Alternate exchange")
	b.fill("Value", "amq.fanout")
	b.submit("Declare")
	c.awaitAPI(exchange, `"arguments":{"alternate-exchange":"amq.fanout","x-delayed-type":"topic"}`)
	b.see(name, "Holds a message", "Bind a queue")

	// A browser would resolve the key ".." in the path that removes the binding.
	b.click("Add incoming binding")
	b.fill("From exchange", "amq.topic")
	b.fill("Routing key", "..")
	b.submit("Bind")
	c.awaitAPI(exchange+"/bindings/destination", `"routing_key":".."`)
	b.click("Unbind " + name + " from amq.topic")
	b.see("Remove binding?")
	c.awaitAPI(exchange+"/bindings/destination", `"routing_key":".."`)
	b.submit("Unbind")
	c.awaitAPI(exchange+"/bindings/destination", "[]")
	b.see("No other exchange routes")
	b.until(`() => document.activeElement.matches('main, main .live')`)

	b.visit("#/bindings")
	b.click("Add binding")
	b.choose("Vhost", "/")
	b.fill("From exchange", name)
	b.fill("Destination", "missing")
	b.fill("Routing key", markup)
	b.expectStatus(404)
	b.click("Bind")
	b.see("queue “missing” does not exist")
	b.fill("Destination", markup)
	b.submit("Bind")
	c.awaitAPI(exchange+"/bindings/source", `"destination_type":"queue"`)
	b.control("button", "Unbind "+markup+" from "+name)
	b.seeNo("Implicit")

	b.visit("#/" + exchange)
	b.click("Publish message")
	b.fill("Routing key", markup)
	b.click("Publish")
	c.awaitAPI("queues/%2F/"+segment(markup), `"messages":1`)

	b.visit("#/exchanges/%2F/amq.default")
	b.see("Implicit", markup)
	b.seeNo("Delete", "Add binding")

	c.api("PUT", "users/viewer", `{"password":"secret","tags":"management"}`)
	c.api("PUT", "permissions/%2F/viewer", `{"configure":"","write":"","read":""}`)
	b.click("Log out")
	b.logIn("viewer", "secret")
	b.visit("#/" + exchange)
	b.see("Preview routing", markup)
	b.seeNo("Delete", "Add binding", "Unbind", "Publish message")

	b.click("Log out")
	b.logIn("guest", "guest")
	b.visit("#/" + exchange)
	b.click("Delete exchange")
	b.submit("Delete")
	b.see("Declare exchange", "amq.topic")
	b.click("Hide built-in")
	b.see("No exchanges")
	if status, _ := c.try(0, "GET", "/api/"+exchange, ""); status != 404 {
		t.Errorf("the deleted exchange has status %d", status)
	}
}

func TestRoutingDiagram(t *testing.T) {
	c := startCluster(t, 1)
	long := strings.Repeat("q", 255)
	c.api("PUT", "queues/%2F/"+segment(markup), "")
	c.api("PUT", "queues/%2F/"+long, "")
	c.api("PUT", "exchanges/%2F/"+segment(markup), `{"type":"topic","arguments":{"alternate-exchange":"amq.match"}}`)
	from := "bindings/%2F/e/" + segment(markup)
	c.api("POST", from+"/q/"+segment(markup), `{"routing_key":"order.*"}`)
	c.api("POST", from+"/e/amq.fanout", `{"routing_key":"*.new"}`)
	c.api("POST", "bindings/%2F/e/amq.fanout/q/"+long, "")
	c.api("POST", "bindings/%2F/e/amq.fanout/e/"+segment(markup), "")
	c.api("POST", "bindings/%2F/e/amq.match/q/"+long, `{"arguments":{"id":9007199254740993}}`)
	b := c.open(0)
	drawn := func(selector, want string) {
		t.Helper()
		b.until(`(selector, want) => document.querySelectorAll(selector).length === Number(want)`, selector, want)
	}

	b.visit("#/exchanges/%2F/" + segment(markup))
	b.click("Preview routing")
	b.see("would be dropped")
	b.fill("Routing key", "order.new")
	b.see("The message reaches 2 queues.", "cycle, stops here")
	drawn(".route-wide .route-node.stored", "2")
	drawn(".route-wide .route-edge.taken", "4")
	b.click("The route as text")
	b.see("order.* leads to queue "+markup+": gets the message", "alternate does not lead to exchange amq.match", long)

	must(t, b.page.Reload())
	b.see("The message reaches 2 queues.")
	b.fill("Routing key", "other")
	b.click("Add entry")
	b.fill("Key", "id")
	b.choose("Type", "number")
	b.fill("Value", "9007199254740993")
	b.click("Trace")
	b.see("The message reaches 1 queue.")
	b.resize(390, 800)
	must(t, b.page.Reload())
	b.click("The route as text")
	b.see("all: id=9007199254740993 leads to queue " + long)
	b.until(`() => document.documentElement.scrollWidth <= innerWidth`)
	c.awaitAPI("queues/%2F/"+long, `"messages":0`)

	b.resize(1280, 800)
	b.visit("#/routing?exchange=amq.direct&headers=" + url.QueryEscape(markup))
	b.see("not a JSON object")
	b.visit("#/routing?exchange=" + url.QueryEscape(markup) + "&key=order.old")
	b.click("exchange amq.fanout: no match")
	b.see("Routes to all bindings.")
}
