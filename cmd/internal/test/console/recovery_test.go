//go:build browser

package console

import "testing"

func TestViewsAndDialogsRecoverWithTheLeader(t *testing.T) {
	c := startCluster(t, 3)
	c.api("PUT", "queues/%2F/"+segment("orders "), `{"durable":true}`)
	queue, list := c.open(0), c.open(0)
	for _, b := range []*tab{queue, list} {
		b.expectStatus(503)
	}
	must(t, c.Kill("n2"))
	must(t, c.Kill("n3"))
	list.see("Node n1 knows no leader")
	queue.visit("#/queues/%2F/orders%20/messages?message=999")
	queue.see("The cluster is unavailable")
	list.visit("#/queues")
	list.click("Declare queue")
	list.until(`() => document.querySelector('dialog').innerText.includes('no leader')`)

	must(t, c.Start("n2"))
	queue.see("Message #999 is not in the queue", "orders␣")
	list.fill("Name", "later")
	list.choose("Vhost", "/")
	list.submit("Declare")
	c.awaitAPI("queues/%2F/later", `"name":"later"`)
}

// hideProblems hides the real warnings that a busy machine has about its CPU and disk.
func (b *tab) hideProblems() {
	b.eval(`() => {
		const parse = JSON.parse;
		JSON.parse = (text, reviver) => parse(text, reviver ?? ((key, value) => key === 'problems' ? [] : value));
	}`)
}

func TestOverviewOfADeadNodeClaimsNoHealth(t *testing.T) {
	c := startCluster(t, 3)
	b := c.open(0)
	b.expectError("net::ERR_")
	b.expectStatus(503)
	b.hideProblems()
	b.visit("#/")
	b.see("Healthy cluster", "3 nodes answer")
	must(t, c.Kill("n1"))
	b.see("Showing data from", "Other consoles: n2 n3")
	b.seeNo("Healthy")

	// The browser cannot even load this view's module.
	b.visit("#/exchanges")
	b.see("No connection")
	must(t, c.Start("n1"))
	await(t, "the view after a reload", func() bool {
		shown, err := b.page.Eval(`() => document.body.innerText.includes('amq.topic')`)
		return err == nil && shown.Value.Bool()
	})
}
