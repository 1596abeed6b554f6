//go:build browser

package console

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestOperatorFindsAThrottledPublisher(t *testing.T) {
	c := startCluster(t, 1)
	c.api("PUT", "vhost-limits/%2F/max-publish-rate", `{"value":1}`)
	ch := c.channel("importer")
	for range 600 {
		must(t, ch.Publish("", "nowhere", false, false, amqp.Publishing{}))
	}
	b := c.open(0)
	b.visit("#/connections")
	b.see("Throttled a rate limit is reached")
	b.checkLayouts("waits-list")
	b.click("importer")
	b.see("Throttled. Publishes wait because a rate limit is reached. Raise max-publish-rate")
	b.checkLayouts("waits-connection")
	c.api("DELETE", "vhost-limits/%2F/max-publish-rate", "")
	b.seeNo("Throttled")
}
