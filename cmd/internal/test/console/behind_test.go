//go:build browser

package console

import (
	"context"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// fallBehind publishes ten messages per second to a queue, and consumes one, until the test ends.
func (c *cluster) fallBehind(queue string) {
	ch := c.channel("slow worker")
	must(c.t, ch.Qos(1, 0, false))
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	must(c.t, err)
	ctx, stop := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	c.t.Cleanup(func() { stop(); running.Wait() })
	running.Go(func() {
		for n, tick := 1, time.Tick(100*time.Millisecond); ctx.Err() == nil; n++ {
			_ = ch.PublishWithContext(ctx, "", queue, false, false, amqp.Publishing{}) // a failure shows on the pages
			<-tick
			if n%10 == 0 {
				select {
				case d := <-deliveries:
					_ = d.Ack(false)
				case <-ctx.Done():
				}
			}
		}
	})
}

func TestOperatorFindsABacklogAndABurstAfterALeaderChange(t *testing.T) {
	const burstInBacklog = `() => {
		const label = document.querySelector('[aria-label=Backlog] [role=img]')?.ariaLabel ?? '';
		return Number(/Ready peaked at ([\d,]+)/.exec(label)?.[1].replaceAll(',', '')) >= 5000;
	}`
	c := startCluster(t, 3)
	c.api("PUT", "queues/%2F/"+segment(markup), `{"durable":true}`)
	c.api("PUT", "queues/%2F/burst", `{"durable":true}`)
	c.fallBehind(markup)
	ch := c.channel("burst")
	for range 5000 {
		must(t, ch.PublishWithContext(t.Context(), "", "burst", false, false, amqp.Publishing{}))
	}
	c.awaitAPI("queues/%2F/burst/history", `"backlog":5000`)
	c.api("DELETE", "queues/%2F/burst/contents", "")

	b := c.open(0)
	b.expectStatus(503) // a poll may coincide with the change of leader
	before := c.leaderOf(0)
	b.visit("#/")
	b.click("Transfer leadership")
	b.submit("Transfer")
	b.see("The leader changed from " + before)
	c.awaitAPI("queues/%2F/"+segment(markup), `"falling_behind":true`)

	b.visit("#/queues")
	b.see(markup+" / Falling behind", "Oldest")
	b.capture("behind-list")
	b.visit("#/")
	b.see("Queues that are behind", markup+" / Falling behind")
	b.click("1 day")
	b.see("peak of each minute")
	b.until(burstInBacklog)
	b.capture("behind-overview")
	b.click(markup)
	b.see("Falling behind. The oldest ready message has waited", "the backlog is not shrinking", "Oldest: ")
	b.click("1 hour")
	b.see("Oldest ready message Age")
	b.capture("behind-queue")

	b.visit("#/queues/%2F/burst")
	b.until(`() => document.querySelector('[aria-label*="Ready peaked at 5,000"]') !== null`)
	b.capture("burst-queue")

	// A leader that has restarted since the burst has no samples of its own from that time.
	must(t, b.page.Navigate("about:blank"))
	c.restartFirstWith()
	await(t, "n1 to lead", func() bool {
		c.try(1, "POST", "/v1/cluster/transfer-leader", `{"node":"n1"}`) // refused until n1 has caught up
		return c.leaderOf(1) == "n1"
	})
	b = c.open(0)
	b.visit("#/")
	b.until(burstInBacklog)
}
