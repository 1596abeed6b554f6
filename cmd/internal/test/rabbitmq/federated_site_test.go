//go:build rabbitmq

package rabbitmq

import (
	"fmt"
	"net/http"
	"strconv"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// testFederatedSite migrates the middle one of three federated sites, as docs/start/migrating.md describes.
// The sites are vhosts.
func testFederatedSite(t *testing.T, rabbit *broker) {
	const top, middle, bottom = "site-top", "site-middle", "site-bottom"
	channels := map[string]*amqp.Channel{}
	for _, site := range []string{top, middle, bottom} {
		rabbit.put(t, `{}`, "vhosts", site)
		rabbit.put(t, `{"durable":true}`, "queues", site, "inbox")
		rabbit.put(t, `{"pattern":"^amq.topic$","definition":{"federation-upstream-set":"all"}}`, "policies", site, "p")
		channels[site] = rabbit.channel(t, "guest", "guest", site)
		must(t, channels[site].QueueBind("inbox", site, "amq.topic", false, nil))
	}
	awaitLinks := func(b *broker, site string, want int) {
		await(t, "the links of "+site, func() bool {
			links, known := b.links(t, site)
			for _, l := range links {
				if l.Status != "running" {
					return false
				}
			}
			return known && len(links) == want
		})
	}
	link := func(site, name string, upstream *broker, vhost string, links int) {
		rabbit.put(t, fmt.Sprintf(`{"value":{"uri":"amqp://guest:guest@%s/%s","resource-cleanup-mode":"never"}}`,
			upstream.amqp, vhost), "parameters", "federation-upstream", site, name)
		awaitLinks(rabbit, site, links)
	}
	unlink := func(site, name string, links int) {
		path := adminapi.Path("parameters", "federation-upstream", site, name)
		must(t, rabbit.api.Do(t.Context(), http.MethodDelete, path, nil, nil))
		awaitLinks(rabbit, site, links)
	}
	link(middle, "old", rabbit, top, 1)
	link(bottom, "old", rabbit, middle, 1)
	appendNumbered(t, channels[top], "amq.topic", middle, 0, 10)
	unlink(bottom, "old", 0) // keeps its queue, like a downstream that is cut off
	appendNumbered(t, channels[middle], "amq.topic", bottom, 0, 10)

	w := startWarren(t, 1)
	args := []string{"migrate", "--from", "http://guest:guest@" + rabbit.http, "--only-vhost", middle, "--yes"}
	wantText(t, w.run(t, 1, args...), "--with-federation", `10 in queue "federation: amq.topic ->`,
		"downstream has not taken", "no counterpart", "keeps receiving")

	w.run(t, 0, append(args, "--definitions-only", "--with-federation")...)
	awaitLinks(w.broker, middle, 1)
	unlink(middle, "old", 0)
	link(bottom, "old", rabbit, middle, 1)
	link(bottom, "new", w.broker, middle, 2)
	channels[middle] = w.channel(t, "guest", "guest", middle)
	appendNumbered(t, channels[top], "amq.topic", middle, 10, 20)
	appendNumbered(t, channels[middle], "amq.topic", bottom, 10, 20)
	for _, site := range []string{middle, bottom} {
		seen := map[string]bool{}
		for n := range 20 {
			await(t, fmt.Sprintf("message %d at %s", n, site), func() bool {
				d, _, err := channels[site].Get("inbox", true)
				must(t, err)
				seen[d.MessageId] = true
				return seen[strconv.Itoa(n)]
			})
		}
	}
	w.run(t, 0, args...)
	unlink(bottom, "new", 1)
}
