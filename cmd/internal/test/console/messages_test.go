//go:build browser

package console

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

// messagesView returns the fragment of a queue's message browser.
func messagesView(queue string) string { return "#/queues/%2F/" + segment(queue) + "/messages" }

// enqueueMessages publishes messages to a queue, and waits until they are confirmed.
func enqueueMessages(t *testing.T, ch *amqp.Channel, queue string, messages ...amqp.Publishing) {
	t.Helper()
	must(t, ch.Confirm(false))
	var last *amqp.DeferredConfirmation
	for _, m := range messages {
		var err error
		last, err = ch.PublishWithDeferredConfirm("", queue, false, false, m)
		must(t, err)
	}
	if !last.Wait() {
		t.Fatal("the last publish was not confirmed")
	}
}

func expectReadyMessages(t *testing.T, ch *amqp.Channel, queue string, want int) {
	t.Helper()
	q, err := ch.QueueDeclarePassive(queue, true, false, false, false, nil)
	must(t, err)
	if q.Messages != want {
		t.Fatalf("queue %q has %d ready messages, want %d", queue, q.Messages, want)
	}
}

// fuzzIndentJSON formats random sequences of tokens, and returns the first wrong result. Only white
// space may change, and valid JSON must be accepted wherever it is truncated.
const fuzzIndentJSON = `async () => {
	const { indentJSON } = await import('/console/views/messages/formats.js');
	const tokens = ['[', '[', ']', ']', '{', '}', '{"k":', ',', ':', ' ', '\n', '1', '-1.0e+2', 'null', 'x', '"', '" \\" ,]\\\\"'];
	const squeeze = (text) => text.replace(/("(?:[^"\\]|\\.)*(?:"|\\?$))|\s/gs, '$1');
	let seed = 1;
	const random = (n) => (seed = (seed * 48271) % 2147483647) % n;
	for (let i = 0; i < 20000; i++) {
		const text = '[' + Array.from({ length: random(7) }, () => tokens[random(tokens.length)]).join('') + ']';
		let valid = true;
		try { JSON.parse(text); } catch { valid = false; }
		if (valid !== (indentJSON(text, false) !== undefined)) return 'misjudges ' + text;
		for (let end = 1; end <= text.length; end++) {
			const part = text.slice(0, end), got = indentJSON(part, !valid || end < text.length);
			if (got === undefined ? valid : squeeze(got) !== squeeze(part)) return 'turns ' + part + ' into ' + got;
		}
	}
	return '';
}`

func TestMessageBrowser(t *testing.T) {
	c := startCluster(t, 1)
	ch := c.channel("worker")
	c.api("PUT", "queues/%2F/"+segment(markup), `{"durable":true}`)
	large := []byte(strings.Repeat("é0123456789", 400_000)) // more than one response holds
	messages := []amqp.Publishing{
		{Body: []byte(markup), MessageId: markup, Headers: amqp.Table{markup: markup, "big": int64(1<<62 + 1)}},
		{Body: []byte(`{"n":12345678901234567890,"n":1.0,"s":"\u00e9 ,{","e":[]}`)},
		{Body: []byte("\x00\xffAB")},
		{Body: []byte("pay\u202Etxt.exe\x1b"), Headers: amqp.Table{"x-death": "forged"}},
		{},
		{Body: []byte(strings.Repeat("[", 30_000) + strings.Repeat("]", 30_000))},
		{Body: large},
	}
	messages = append(messages, make([]amqp.Publishing, 60)...)
	messages = append(messages, amqp.Publishing{Body: []byte("needle"), Headers: amqp.Table{"kind": markup}})
	enqueueMessages(t, ch, markup, messages...)
	must(t, ch.Qos(1, 0, false))
	deliveries, err := ch.Consume(markup, "tag"+markup, false, false, false, false, nil)
	must(t, err)
	<-deliveries
	// The time of a delivery is derived from two clocks, so its last digit varies.
	state := func() string {
		peeked := c.api("GET", "queues/%2F/"+segment(markup)+"/messages?truncate=0", "")
		return regexp.MustCompile(`"since":"[^"]*"`).ReplaceAllString(peeked, "")
	}
	before := state()

	b := c.open(0)
	b.visit(messagesView(markup))
	b.see("#1 Unacked "+markup, "#2 Ready", "Binary 00 ff 41 42", `pay\u{202E}txt.exe\x1B`, "50 messages")
	for _, detail := range [][]string{
		{"#1", "Held by Consumer tag" + markup, "channel 1", "Message ID " + markup, "big 4611686018427387905"},
		{"#2", `{ "n": 12345678901234567890, "n": 1.0, "s": "\u00e9 ,{", "e": [] }`},
		{"#3", "00000000 00 ff 41 42 |..AB|"},
		{"#4", `x-death "forged"`},
		{"#5", "The body is empty"},
		{"#6", "JSON Text Hex", "[ [ [ ["},
	} {
		b.click("Open message " + detail[0])
		b.see(detail[1:]...)
		b.submit("Close")
	}

	b.visit(messagesView(markup) + "?message=7")
	b.see("showing the first 64 KiB of 4.6 MiB")
	b.click("Load more")
	b.see("showing the first 256 KiB")
	b.eval(`() => {
		const create = URL.createObjectURL;
		URL.createObjectURL = (blob) => create(window.saved = blob);
		HTMLAnchorElement.prototype.click = () => {};
	}`)
	b.click("Download 4.6 MiB")
	b.until(`() => !!window.saved`)
	digest := b.eval(`async () => new Uint8Array(await crypto.subtle.digest('SHA-256', await saved.arrayBuffer())).join(' ')`)
	if want := fmt.Sprint(sha256.Sum256(large)); "["+digest+"]" != want {
		t.Errorf("the download has the digest %s, want %s", digest, want)
	}
	b.submit("Close")

	b.click("Next")
	b.see("18 messages", "needle")
	b.click("Previous")
	b.see("50 messages")
	b.fill("Header", "kind="+markup)
	b.click("Filter")
	b.see("1 message,", "needle")
	must(t, b.page.Reload())
	b.see("1 message,", "needle")

	b.click("Clear")
	b.see("50 messages")
	b.fill("Body contains", markup)
	b.click("Filter")
	b.see("1 message,", "#1 Unacked")
	b.visit(messagesView(markup) + "?body=eedl")
	b.see("1 message,", "needle")
	b.click("Delete messages")
	b.see("1 message would be deleted")
	b.capture("delete-by-body")
	b.submit("Cancel")

	if after := state(); after != before || strings.Contains(after, `"redelivered":true`) {
		t.Errorf("browsing changed the queue from\n%s\nto\n%s", before, after)
	}
	expectReadyMessages(t, ch, markup, len(messages)-1)

	// The only match lies beyond what one request scans.
	c.api("PUT", "queues/%2F/deep", `{"durable":true}`)
	enqueueMessages(t, ch, "deep", append(make([]amqp.Publishing, 101_000), messages[len(messages)-1])...)
	b.visit(messagesView("deep") + "?header=kind")
	b.see("#101001 Ready", "needle")

	if failure := b.eval(fuzzIndentJSON); failure != "" {
		t.Errorf("indentJSON %s", failure)
	}

	c.api("PUT", "users/blind", `{"password":"secret","tags":"management"}`)
	c.api("PUT", "permissions/%2F/blind", `{"configure":"","write":"","read":""}`)
	b.click("Log out")
	b.logIn("blind", "secret")
	b.see("You may not read these messages")
	b.seeNo("needle", "Delete messages")
}

func TestPublishAndMoveMessages(t *testing.T) {
	const dead, origin = "dead" + markup, "origin" + markup
	c := startCluster(t, 1)
	ch := c.channel("worker")
	c.api("PUT", "queues/%2F/"+segment(dead), `{"durable":true}`)
	c.api("PUT", "queues/%2F/parked", `{"durable":true}`)
	c.api("PUT", "queues/%2F/"+segment(origin),
		`{"durable":true,"arguments":{"x-dead-letter-exchange":"","x-dead-letter-routing-key":`+quote(dead)+`}}`)
	b := c.open(0)

	b.visit(messagesView(origin))
	b.see("The queue is empty")
	b.click("Publish message")
	b.fill("Body", markup)
	b.click("Properties")
	b.fill("Correlation ID", markup)
	b.click("Publish")
	b.see("The message was routed", "Publish 1,")
	b.choose("Body encoding", "Base64")
	b.fill("Body", "AP8=")
	b.click("Publish")
	b.see("Publish 2,")
	b.submit("Close")
	for _, want := range []string{markup, "\x00\xff"} {
		m, _, err := ch.Get(origin, false)
		must(t, err)
		if string(m.Body) != want || m.CorrelationId != markup || m.DeliveryMode != amqp.Persistent {
			t.Fatalf("got %+v, want the persistent body %q", m, want)
		}
		must(t, m.Reject(false))
	}
	c.awaitAPI("queues/%2F/"+segment(dead)+"/messages", `"sequence":2`)

	b.eval(`async () => (await import('/console/views/messages/publish.js')).publishDialog({vhost: '/', exchange: 'amq.topic'})`)
	b.fill("Routing key", markup)
	b.click("Publish")
	b.see("The message was not routed")
	b.click("See why")
	b.until(`(key) => location.hash.startsWith('#/routing?') && new URLSearchParams(location.hash).get('key') === key`, markup)

	// The queue gets more messages without an origin than one batch moves.
	const others = 2500
	enqueueMessages(t, ch, dead, make([]amqp.Publishing, others)...)
	_, _, err := ch.Get(dead, false)
	must(t, err)
	b.visit(messagesView(dead) + "?message=2")
	b.see("Death history", origin+" Rejected by a consumer 1")
	b.see("Reason From queue First time", "Rejected by a consumer "+origin+" 2") // the year
	b.until(`() => document.querySelector('dialog h3').textContent === 'Death history'`)
	b.capture("dead-letter")
	b.click("Delete")
	b.see("1 message would be deleted")
	b.submit("Cancel")
	b.capture("dead-letter-list")
	b.click("Redrive")
	b.see("1 message would be redriven", "Matching 2,502", "held by consumers 1", "unroutable 2,500", "origin is unknown")
	expectReadyMessages(t, ch, origin, 0)
	b.click("Redrive 1 message")
	b.see("1 message redriven.")
	b.submit("Close")
	expectReadyMessages(t, ch, origin, 1)

	b.click("Move messages")
	b.choose("Move to", "An exchange")
	b.fill("Destination exchange", "amq.fanout")
	b.click("Count messages")
	b.see("0 messages would be moved", "No queue for key")
	b.choose("Move to", "A queue")
	b.seeNo("would be moved")
	b.fill("Destination queue", "parked")
	b.click("Count messages")
	b.see("2,500 messages would be moved")
	late := amqp.Publishing{Headers: amqp.Table{"late": true}}
	enqueueMessages(t, ch, dead, late, late, amqp.Publishing{})
	b.click("Move 2,500 messages")
	b.see("2,500 messages moved.")
	b.submit("Close")
	expectReadyMessages(t, ch, "parked", others)
	expectReadyMessages(t, ch, dead, 3)

	b.visit(messagesView(dead) + "?header=late")
	b.click("Delete messages")
	b.click("Delete 2 messages")
	b.see("2 messages deleted.")
	b.submit("Close")
	expectReadyMessages(t, ch, dead, 1)

	// A stop during the first batch lets it finish, and sends no other.
	b.visit(messagesView("parked"))
	b.click("Delete messages")
	b.see("2,500 messages would be deleted")
	b.eval(`() => {
		const press = (text) => [...document.querySelectorAll('dialog button')].find((e) => e.textContent === text).click();
		press('Delete 2,500 messages');
		press('Stop');
	}`)
	b.see("Stopped with")
	stopped := regexp.MustCompile(`Stopped with ([\d,]+) of 2,500`).FindStringSubmatch(b.text())
	deleted, err := strconv.Atoi(strings.ReplaceAll(stopped[1], ",", ""))
	must(t, err)
	expectReadyMessages(t, ch, "parked", others-deleted)

	b.expectStatus(404)
	b.click("Count messages")
	b.see("would be deleted")
	c.api("DELETE", "queues/%2F/parked", "")
	b.eval(`() => document.querySelector('dialog .filled').click()`)
	b.see("Failed with at least 0 of")
}

func TestMoveStopsAtALengthLimit(t *testing.T) {
	c := startCluster(t, 1)
	ch := c.channel("worker")
	c.api("PUT", "queues/%2F/from", `{"durable":true}`)
	c.api("PUT", "queues/%2F/to", `{"durable":true,"arguments":{"x-max-length":1}}`)
	enqueueMessages(t, ch, "from", make([]amqp.Publishing, 3)...)
	b := c.open(0)
	b.visit(messagesView("from"))
	b.click("Move messages")
	b.fill("Destination queue", "to")
	b.click("Count messages")
	b.click("Move 3 messages")
	b.see("1 of 3 messages moved.", "A destination is full")
	expectReadyMessages(t, ch, "from", 2)

	b.click("Let a full queue drop its oldest messages")
	b.click("Count messages")
	b.click("Move 2 messages")
	b.see("2 messages moved.")
	expectReadyMessages(t, ch, "from", 0)
}
