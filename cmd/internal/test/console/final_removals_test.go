//go:build browser

package console

import "testing"

func TestFinalRemovalsSaySoAndPromiseNoUndo(t *testing.T) {
	const final = `This deletes 3 messages from queue "scratch" for good, because the trash keeps only messages of durable queues.`
	c := startCluster(t, 1)
	c.awaitTrash()
	c.api("PUT", "queues/%2F/scratch", `{"durable":false}`)
	enqueueMessages(t, c.channel("shop"), "scratch", numbered(3)...)
	b := c.open(0)

	b.visit("#/queues?search=scratch")
	b.click("Change matching queues")
	b.choose("Action", "Purge")
	b.see(final)
	b.submit("Cancel")

	b.visit("#/queues/%2F/scratch")
	b.recordToasts()
	b.click("Delete queue")
	b.see(final)
	b.submit("Cancel")
	b.click("Purge")
	b.see(final)
	b.seeNo("can restore")
	b.checkLayouts("final-purge")
	b.submit("Purge")
	b.expectToast("Purged queue scratch.")
}

func TestPolicyDialogsShowWhatIsEvictedAndWhatStopsDeadLettering(t *testing.T) {
	c := startCluster(t, 1)
	c.awaitTrash()
	c.api("PUT", "queues/%2F/orders", `{"durable":true}`)
	c.api("PUT", "policies/%2F/dead", `{"pattern":"^orders$","definition":{"dead-letter-exchange":"amq.fanout"}}`)
	ch := c.channel("shop")
	enqueueMessages(t, ch, "orders", numbered(5)...)
	b := c.open(0)

	b.visit("#/policies")
	b.click("Delete policy dead in /")
	b.see(`This ends dead-lettering for queue "orders".`)
	b.submit("Cancel")

	b.click("Add operator policy")
	b.fill("Name", "cap")
	b.fill("Pattern", "^orders")
	b.click("Max length")
	b.fill("Value", "2")
	b.click("Add")
	b.see(`This dead-letters 3 messages from queue "orders".`)
	expectReadyMessages(t, ch, "orders", 5)
}
