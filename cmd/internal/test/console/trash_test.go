//go:build browser

package console

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

// awaitTrash waits for the feature level from which the trash keeps messages.
func (c *cluster) awaitTrash() { c.awaitAPI("vhosts/%2F", "trash_ms") }

// numbered returns persistent messages with the bodies "order 1;" and so on.
func numbered(n int) []amqp.Publishing {
	messages := make([]amqp.Publishing, n)
	for i := range messages {
		messages[i] = amqp.Publishing{DeliveryMode: amqp.Persistent, Body: fmt.Appendf(nil, "order %d;", i+1)}
	}
	return messages
}

// purgeIntoTrash declares a queue, and purges n messages from it.
func (c *cluster) purgeIntoTrash(t *testing.T, queue string, n int) {
	c.awaitTrash()
	c.api("PUT", "queues/%2F/"+segment(queue), `{"durable":true}`)
	enqueueMessages(t, c.channel("shop"), queue, numbered(n)...)
	c.api("DELETE", "queues/%2F/"+segment(queue)+"/contents", "")
}

// recordToasts keeps each toast's text and link for expectToast, since a toast soon disappears.
func (b *tab) recordToasts() {
	b.eval(`() => {
		window.toasts = [];
		const record = (toast) => toasts.push(toast.textContent + (toast.querySelector('a')?.hash ?? ''));
		new MutationObserver((changes) => changes.forEach((change) => change.addedNodes.forEach(record)))
			.observe(document.querySelector('.toasts'), {childList: true});
	}`)
}

func (b *tab) expectToast(textAndLink string) {
	b.t.Helper()
	b.until(`(text) => toasts.includes(text)`, textAndLink)
}

// expectOutcome waits for a report in the dialog with a tone and a text.
func (b *tab) expectOutcome(tone, text string) {
	b.t.Helper()
	b.see(text)
	b.until(`(tone, text) => !!document.querySelector('dialog .live-status .' + tone)?.textContent.includes(text)`, tone, text)
}

// interruptRestore makes the next batch restore 100 messages and lose its response. The batch after it
// waits for resumeRestore.
func (b *tab) interruptRestore() {
	b.eval(`() => {
		const send = window.realFetch ??= fetch;
		const resumed = new Promise((resolve) => window.resumeRestore = resolve);
		let batches = 0;
		window.fetch = async (url, options) => {
			if (!url.endsWith('/restore')) return send(url, options);
			if (batches++ > 0) return resumed.then(() => send(url, options));
			await send(url, {...options, body: JSON.stringify({...JSON.parse(options.body), limit: 100})});
			throw new TypeError('lost');
		};
	}`)
}

func (b *tab) resumeRestore() { b.eval(`() => resumeRestore()`) }

func TestPurgeIsInspectedRestoredAndDeleted(t *testing.T) {
	const name = markup + " /%#?"
	c := startCluster(t, 1)
	c.awaitTrash()
	c.api("PUT", "queues/%2F/"+segment(name), `{"durable":true}`)
	c.api("PUT", "queues/%2F/small", `{"durable":true,"arguments":{"x-max-length":5}}`)
	ch, messages := c.channel("shop"), numbered(60)
	messages[0].Body, messages[0].Headers = []byte("body"+markup), amqp.Table{"name" + markup: markup}
	enqueueMessages(t, ch, name, messages...)
	b := c.open(0)
	b.visit("#/trash")
	b.see("No entries")

	b.visit("#/queues/%2F/" + segment(name))
	b.recordToasts()
	b.click("Purge")
	b.see("removes 60 ready messages")
	b.see("An administrator can restore 60 messages from the trash.")
	b.seeNo("for good")
	b.submit("Purge")
	b.until(`() => toasts.some((text) => text.includes('You can restore the messages; see the trash.#/trash?vhost=%2F&queue='))`)
	b.click("Trash")
	b.see(name + " / Purged 60")
	b.checkLayouts("trash-list")
	b.click(name)
	b.see("Purged: entry 1", "Showing 50 messages", "body"+markup, "order 50;")
	b.checkLayouts("trash-peek")
	b.click("Open message #1")
	b.see("name"+markup, "Headers")
	b.checkLayouts("trash-message")
	b.submit("Close")
	b.click("Next")
	b.see("Showing 10 messages", "order 60;")
	b.fill("Body contains", "order 42;")
	b.click("Filter")
	b.see("Showing 1 message,")

	b.click("Restore")
	b.see("The filter does not apply")
	b.seeNo("consumers may have finished")
	b.fill("Limit", "2")
	b.checkLayouts("trash-restore")
	b.click("Restore")
	b.expectOutcome("good", "Restored 2 messages.")
	b.see("58 messages remain in the entry")
	expectReadyMessages(t, ch, name, 2)

	b.fill("Limit", "")
	b.fill("Restore to queue", "small")
	b.click("Restore")
	b.expectOutcome("danger", "Restored 5 of 58 messages.")
	b.see("Queue 'small' in vhost '/' is full", "when the queue has capacity", "53 messages remain")
	b.checkLayouts("trash-full")
	expectReadyMessages(t, ch, "small", 5)
	b.submit("Close")

	b.click("Delete for good")
	b.see("permanently deletes 53 messages of queue " + name)
	b.click("Delete for good")
	b.see("The name does not match")
	b.fill("Type the name to confirm", name)
	b.submit("Delete for good")
	b.expectToast("Deleted entry 1 with 53 messages.")
	b.see("No entries")
	b.expectStatus(http.StatusNotFound, http.StatusBadRequest)
	b.visit("#/trash/%2F/1")
	b.see("has no such entry", "It may have ended or been deleted")
	b.visit("#/trash/%2F/" + segment(markup))
	b.see("The ID of a trash entry is a number")
}

func TestDeletedQueueIsRestoredOnlyAfterItIsDeclared(t *testing.T) {
	c := startCluster(t, 1)
	c.awaitTrash()
	c.api("PUT", "queues/%2F/orders", `{"durable":true,"arguments":{"x-max-length":9007199254740993,"note":`+quote(markup)+`}}`)
	ch := c.channel("shop")
	enqueueMessages(t, ch, "orders", numbered(3)...)
	b := c.open(0)
	b.expectStatus(http.StatusNotFound)
	b.visit("#/queues/%2F/orders")
	b.recordToasts()
	b.click("Delete queue")
	b.fill("Type the name to confirm", "orders")
	b.submit("Delete")
	b.expectToast("Deleted queue orders. You can restore the messages; see the trash.#/trash?vhost=%2F&queue=orders")

	b.visit("#/trash?vhost=%2F&queue=other")
	b.see("No entries")
	b.click("Show all")
	b.see("orders / Queue deleted 3")
	b.click("Restore entry 1")
	b.see("consumers may have finished some")
	b.click("Restore")
	b.expectOutcome("danger", "Vhost / has no queue orders.")
	b.see("x-max-length: 9007199254740993", "note: "+markup, "3 messages remain")
	b.checkLayouts("trash-missing")
	if status, _ := c.try(0, "GET", "/api/queues/%2F/orders", ""); status != http.StatusNotFound {
		t.Fatalf("the deleted queue has status %d", status)
	}

	c.api("PUT", "queues/%2F/orders", `{"durable":true}`)
	b.click("Restore")
	b.expectOutcome("good", "Restored 3 messages.")
	b.see("No entries")
	b.checkLayouts("trash-restored")
	expectReadyMessages(t, ch, "orders", 3)
}

func TestRestoreContinuesAfterALeaderKill(t *testing.T) {
	c := startCluster(t, 3)
	c.purgeIntoTrash(t, "orders", 5000)
	follower := c.firstFollower()
	b := c.open(follower)
	b.expectStatus(http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout)
	expectQueued := func(n int) {
		t.Helper()
		await(t, fmt.Sprint(n, " queued messages"), func() bool {
			_, response := c.try(follower, "GET", "/api/queues/%2F/orders?columns=messages", "")
			return strings.TrimSpace(response) == fmt.Sprintf(`{"messages":%d}`, n)
		})
	}
	b.visit("#/trash/%2F/1")
	b.interruptRestore()
	b.click("Restore")
	b.fill("Limit", "4000")
	b.click("Restore")
	b.see("100 of 4,000 restored")
	b.checkLayouts("trash-progress")
	must(t, c.Kill(c.leaderOf(follower)))
	b.resumeRestore()
	b.expectOutcome("good", "Restored 4,000 messages.")
	b.see("1,000 messages remain")
	expectQueued(4000)

	b.fill("Limit", "")
	b.click("Restore")
	b.expectOutcome("good", "Restored 1,000 messages.")
	expectQueued(5000)
	b.see("The entry has no messages left")
}

func TestRestoreFailsIfItsEntryVanishes(t *testing.T) {
	c := startCluster(t, 1)
	c.purgeIntoTrash(t, "orders", 300)
	b := c.open(0)
	b.expectStatus(http.StatusNotFound)
	b.visit("#/trash")
	b.interruptRestore()
	b.click("Restore entry 1")
	b.click("Restore")
	b.see("100 of 300 restored")
	c.api("DELETE", "trash/%2F/1", "")
	b.resumeRestore()
	b.expectOutcome("danger", "Restored at least 100 of 300 messages.")
	b.see("ended or was deleted during the restore, so up to 200 of these messages are lost")
}

func TestRestoreStopsWhileTheClusterIsUnavailable(t *testing.T) {
	c := startCluster(t, 1)
	c.purgeIntoTrash(t, "orders", 300)
	b := c.open(0)
	b.expectError("net::ERR_")
	b.expectStatus(http.StatusServiceUnavailable)
	b.visit("#/trash")
	b.interruptRestore()
	b.click("Restore entry 1")
	b.click("Restore")
	b.see("100 of 300 restored")
	must(t, c.Kill("n1"))
	b.resumeRestore()
	b.see("This node does not answer. Trying again")
	b.click("Stop")
	b.expectOutcome("warning", "Restored at least 100 of 300 messages.")

	must(t, c.Start("n1"))
	c.awaitAPI("trash", `"messages":200`)
	b.click("Restore")
	b.expectOutcome("good", "Restored 200 messages.")
}

func TestVhostTrashTime(t *testing.T) {
	c := startCluster(t, 1)
	c.purgeIntoTrash(t, "orders", 1)
	b := c.open(0)
	b.visit("#/vhosts/%2F")
	b.see("Trash time 24 hours")
	b.click("Edit settings")
	b.fill("Trash time", "90")
	b.choose("Unit", "minutes")
	b.checkLayouts("trash-time")
	b.click("Save")
	b.see("Entries unchanged for 90 minutes")
	b.submit("Shorten")
	b.see("Trash time 90 minutes")

	// Saving another setting keeps a time that was set meanwhile.
	b.click("Edit settings")
	c.api("PUT", "vhosts/%2F", `{"trash_ms":7200000}`)
	b.fill("Description", "main")
	b.submit("Save")
	b.see("Description main", "Trash time 2 hours")

	b.click("Edit settings")
	b.fill("Trash time", "0")
	b.click("Save")
	b.submit("Turn off")
	b.see("Trash time Off")
	b.click("Trash")
	b.see("The trash is off in vhost /", "No entries")
}

func TestTrashBelowItsFeatureLevel(t *testing.T) {
	b := startCluster(t, 1, "--max-feature-level=27").open(0)
	b.visit("#/trash")
	b.see("The trash keeps nothing below feature level 28")
	b.visit("#/vhosts/%2F")
	b.click("Edit settings")
	b.seeNo("Trash time")
	b.submit("Save")
}

func TestTwoRestoresOfOneEntryCountTheirOwnMessages(t *testing.T) {
	c := startCluster(t, 1)
	c.purgeIntoTrash(t, "orders", 10)
	b := c.open(0)
	b.visit("#/trash")
	// Another restore takes four messages just before the console's first batch.
	b.eval(`() => {
		const send = fetch;
		window.fetch = async (url, options) => {
			if (url.endsWith('/restore')) {
				window.fetch = send;
				await send(url, {...options, body: '{"limit":4}'});
			}
			return send(url, options);
		};
	}`)
	b.click("Restore entry 1")
	b.click("Restore")
	b.expectOutcome("good", "Restored 6 of 10 messages.")
	b.see("Another restore took 4 messages meanwhile.")
}

func TestEntryOfAnExchangeNeedsADestination(t *testing.T) {
	c := startCluster(t, 1)
	c.awaitTrash()
	c.api("PUT", "queues/%2F/jobs", `{"durable":true}`)
	c.api("PUT", "exchanges/%2F/later", `{"type":"x-delayed-message","durable":true,"arguments":{"x-delayed-type":"fanout"}}`)
	c.api("POST", "exchanges/%2F/later/publish",
		`{"properties":{"delivery_mode":2,"headers":{"x-delay":3600000}},"routing_key":"k","payload":"job","payload_encoding":"string"}`)
	b := c.open(0)
	b.visit("#/exchanges/%2F/later")
	b.click("Delete exchange")
	b.see("An administrator can restore 1 message from the trash.")
	b.fill("Type the name to confirm", "later")
	b.submit("Delete")

	b.click("Trash")
	b.see("later (exchange)", "Exchange deleted")
	b.click("Restore entry 1")
	b.see("Restore entry 1 of exchange later")
	b.until(`() => document.querySelector('dialog input:invalid')?.value === ''`)
	b.fill("Restore to queue", "jobs")
	b.click("Restore")
	b.expectOutcome("good", "Restored 1 message.")
}
