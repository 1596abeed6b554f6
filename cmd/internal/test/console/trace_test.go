//go:build browser

package console

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-rod/rod/lib/input"
	amqp "github.com/rabbitmq/amqp091-go"
)

// declareTraced declares a queue that amq.topic routes to by its name.
func (c *cluster) declareTraced(queue, arguments string) {
	c.t.Helper()
	c.api("PUT", "queues/%2F/"+queue, `{"durable":true,"arguments":{`+arguments+`}}`)
	c.api("POST", "bindings/%2F/e/amq.topic/q/"+queue, `{"routing_key":"`+queue+`"}`)
}

func (b *tab) startTrace(fragment string) {
	b.t.Helper()
	b.visit(fragment)
	b.click("Start trace")
	b.see("Listening. No message has matched yet.")
}

// awaitCount waits until n elements match a CSS selector.
func (b *tab) awaitCount(selector string, n int) {
	b.t.Helper()
	b.until(fmt.Sprintf(`() => document.querySelectorAll(%q).length === %d`, selector, n))
}

// checkLayouts looks for defects in both themes and at phone width.
func (b *tab) checkLayouts(name string) {
	b.t.Helper()
	for _, layout := range []struct {
		theme string
		width int
	}{{"light", 375}, {"dark", 1280}, {"light", 1280}} {
		b.resize(layout.width, 900)
		b.eval(`(theme) => { document.documentElement.dataset.theme = theme }`, layout.theme)
		if defects := b.eval(findDefects); defects != "" {
			b.t.Errorf("%s, %v: %s", name, layout, defects)
		}
		if *screenshots != "" {
			b.saveImage(filepath.Join(*screenshots, fmt.Sprintf("%s-%s-%d.png", name, layout.theme, layout.width)), true)
		}
	}
}

func TestTraceExplainsLostMessages(t *testing.T) {
	c := startCluster(t, 1)
	c.declareTraced("dead", "")
	c.declareTraced("invoices", `"x-dead-letter-exchange":"","x-dead-letter-routing-key":"dead"`)
	c.declareTraced("quotes", `"x-message-ttl":50`)
	c.declareTraced("latest", `"x-max-length":1`)
	shop, worker := c.channel("shop"), c.channel(markup)
	publish := func(key string, message amqp.Publishing) {
		must(t, shop.Publish("amq.topic", key, false, false, message))
	}
	b := c.open(0)
	b.visit("#/exchanges/%2F/amq.topic")
	b.click("Trace")
	b.fill("Body bytes", "100")
	b.press(input.Enter)
	b.see("No message has matched yet", "warren trace --exchange amq.topic --body 100")

	publish("invoces", amqp.Publishing{})
	b.see("× Unroutable exchange amq.topic: no binding")

	publish("invoices", amqp.Publishing{MessageId: markup, Body: []byte("body\u202e" + markup),
		Headers: amqp.Table{markup: "<b>", "n": int64(1<<53 + 1)}})
	b.see("Stored invoices")
	b.click("Steps and content")
	b.see("Message ID "+markup, markup+` "<b>"`, `body\u{202E}`+markup, "9007199254740993")
	delivery, _, err := worker.Get("invoices", false)
	must(t, err)
	b.see("Delivered invoices " + markup)
	must(t, delivery.Reject(false))
	b.see("× Rejected invoices", "× Dead-lettered invoices → dead", "Stored dead")
	b.awaitCount(".timeline .delivery", 1)

	publish("quotes", amqp.Publishing{Headers: amqp.Table{"x-delay": 100}})
	b.see("× Expired quotes")
	publish("latest", amqp.Publishing{})
	b.see("Stored latest")
	publish("latest", amqp.Publishing{})
	b.see("× Dropped latest: max-length is 1")
	b.awaitCount("article", 5)
	b.awaitCount(".timeline .continues", 2)
	b.checkLayouts("trace")

	c.declareTraced("log", `"x-queue-type":"stream"`)
	b.startTrace("#/queues/%2F/log/trace")
	publish("log", amqp.Publishing{})
	must(t, worker.Qos(1, 0, false))
	_, err = worker.Consume("log", "", false, false, false, false, amqp.Table{"x-stream-offset": "first"})
	must(t, err)
	b.see("Delivered log")
	b.awaitCount(".timeline .continues", 0)

	b.startTrace("#/queues/%2F/dead/trace")
	c.api("DELETE", "queues/%2F/dead/contents", "")
	b.see("Messages from before the trace", "1 message Deleted dead")
	b.capture("trace-count")

	const traceID = "0af7651916cd43dd8448eb211c80319c"
	b.click("Stop trace")
	b.fill("Routing key", "*")
	b.fill("Header", "name=it's")
	b.fill("Message ID", "7")
	b.fill("Trace ID", "xyz")
	b.expectStatus(400)
	b.click("Start trace")
	b.awaitCount(".trace [role=alert]", 1)
	b.fill("Trace ID", traceID)
	b.click("Start trace")
	b.see("Listening", `--queue dead --key '*' --header 'name=it'\''s' --message-id 7 --trace-id `+traceID)
	for _, id := range []string{"6", "7"} {
		publish("dead", amqp.Publishing{MessageId: id,
			Headers: amqp.Table{"name": "it's", "traceparent": "00-" + traceID + "-b7ad6b7169203331-01"}})
	}
	b.see("· ID 7")
	b.awaitCount("article", 1)
}

func TestTraceSelectsATaskAndEndsWithWhatWaits(t *testing.T) {
	c := startCluster(t, 1)
	for _, queue := range []string{"tasks", "replies"} {
		c.declareTraced(queue, "")
	}
	c.declareTraced("log", `"x-queue-type":"stream"`)
	channel, id := c.channel("shop"), markup+strings.Repeat("7", 150)
	b := c.open(0)
	b.visit("#/exchanges/%2F/amq.topic/trace")
	b.fill("Correlation ID", id)
	b.click("Start trace")
	b.see("No message has matched yet", "--correlation-id '")
	must(t, channel.Publish("amq.topic", "replies", false, false, amqp.Publishing{CorrelationId: "other"}))
	for _, key := range []string{"tasks", "log", "replies"} {
		must(t, channel.Publish("amq.topic", key, false, false, amqp.Publishing{CorrelationId: id}))
	}
	b.see("Stored replies: no consumer", "· Correlation ID "+id)
	_, _, err := channel.Get("tasks", true)
	must(t, err)
	b.see("Acknowledged tasks")
	b.awaitCount("article", 3)
	b.click("Stop trace")
	b.see("Still waiting or unacknowledged: 1 on this page")
	b.until(`() => document.querySelector('.trace .notice.info').textContent.includes('replies: no consumer')`)
	b.checkLayouts("trace-waiting")
}

func TestGapForOlderMessagesLeavesTracedOnesAlone(t *testing.T) {
	c := startCluster(t, 1)
	c.declareTraced("busy", "")
	c.declareTraced("orders", "")
	c.api("POST", "exchanges/%2F/amq.topic/publish", `{"routing_key":"busy","properties":{},"payload":"","payload_encoding":"string"}`)
	b := c.open(0)
	b.startTrace("#/exchanges/%2F/amq.topic/trace")
	must(t, c.channel("shop").Publish("amq.topic", "orders", false, false, amqp.Publishing{}))
	b.see("Stored orders")
	c.api("DELETE", "queues/%2F/busy/contents", "")
	b.see("earlier messages in 'busy'")
	b.click("Stop trace")
	b.see("Stopped.")
	if text := b.eval(`() => document.querySelector('article').textContent`); strings.Contains(text, "after a gap") {
		t.Errorf("a fully observed message is shown as %q", text)
	}
}

func TestTraceShowsAGapAndReconnects(t *testing.T) {
	c := startCluster(t, 3)
	c.declareTraced("orders", "")
	follower := c.firstFollower()
	publish := func(id string) {
		body := `{"routing_key":"orders","properties":{"message_id":"` + id + `"},"payload":"","payload_encoding":"string"}`
		if status, response := c.try(follower, "POST", "/api/exchanges/%2F/amq.topic/publish", body); status != http.StatusOK {
			t.Fatalf("status %d: %s", status, response)
		}
	}
	b := c.open(follower)
	b.expectStatus(503)
	b.expectError("net::ERR_")
	b.startTrace("#/queues/%2F/orders/trace")
	publish("before")
	b.awaitCount(".timeline .waiting", 1)
	must(t, c.Kill(c.leaderOf(follower)))
	b.see("Gaps: steps may be missing", "Unknown after a gap", "Listening")
	b.awaitCount(".timeline .waiting, .timeline .continues", 0)
	publish("after")
	b.see("ID after")
	b.checkLayouts("trace-gap")
}

func TestTraceIsBoundedUnderAFlood(t *testing.T) {
	c := startCluster(t, 1)
	c.declareTraced("retries", "")
	c.declareTraced("latest", `"x-max-length":200`)
	channel := c.channel("shop")
	b := c.open(0)
	b.startTrace("#/exchanges/%2F/amq.topic/trace")
	large := amqp.Publishing{Headers: amqp.Table{"large": strings.Repeat("x", 20_000)}}
	must(t, channel.Publish("amq.topic", "retries", false, false, large))
	b.click("Steps and content")
	b.see("discarded for their size")
	deliveries, err := channel.Consume("retries", "", false, false, false, false, nil)
	must(t, err)
	for range 60 {
		must(t, (<-deliveries).Reject(true))
	}
	b.see("Earlier steps discarded")
	for range 10_000 {
		must(t, channel.Publish("amq.topic", "latest", false, false, amqp.Publishing{}))
	}
	b.awaitCount("article", 150)
	b.see("This page discarded steps")
	b.awaitCount("article tbody tr", 100)
	b.until(`() => document.activeElement.matches('article:first-child [open] > summary')`)
	b.click("Stop trace")
	b.see("Stopped.")
	b.awaitCount("article", 150)
	b.capture("trace-flood")
}

func TestTraceFreesItsSlot(t *testing.T) {
	const view, slots = "#/exchanges/%2F/amq.topic/trace", 4
	c := startCluster(t, 1)
	takeSlot := func() (response *http.Response) {
		await(t, "a free slot", func() bool {
			var err error
			response, err = http.Get("http://guest:guest@" + c.HTTP()[0] + "/api/trace/%2F")
			must(t, err)
			if response.StatusCode != http.StatusOK {
				must(t, response.Body.Close())
			}
			return response.StatusCode == http.StatusOK
		})
		return response
	}
	for range slots - 1 {
		defer takeSlot().Body.Close()
	}
	b := c.open(0)
	b.expectStatus(429)
	// Lets the test fire the latest timer of a given length.
	b.eval(`() => {
		const set = setTimeout;
		window.timers = {};
		window.setTimeout = (f, ms) => set(timers[ms] = f, ms);
	}`)
	for _, end := range []func(){
		func() { b.click("Stop trace") },
		func() { b.visit("#/queues") },
		func() {
			b.eval(`() => timers[15000]()`)
			b.see("the connection to the node was lost", "Listening")
			b.eval(`() => timers[600000]()`)
			b.see("Stopped after 10 minutes")
		},
		func() { b.click("Log out") },
	} {
		last := takeSlot()
		b.visit(view)
		b.click("Start trace")
		b.see("Reconnecting")
		must(t, last.Body.Close())
		b.see("Listening")
		end()
	}
	must(t, takeSlot().Body.Close())

	for tag, lack := range map[string]string{"management": "needs the monitoring tag", "monitoring": "lack the read permission"} {
		c.api("PUT", "users/"+tag, fmt.Sprintf(`{"password_hash":%q,"tags":%q}`, exampleHash, tag))
		c.api("PUT", "permissions/%2F/"+tag, `{"configure":"","write":"","read":""}`)
		b.logIn(tag, examplePassword)
		b.visit(view)
		b.see(lack)
		b.click("Log out")
	}
}
