package federation_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const linkQueue = "federation: fed -> down"

func TestBindingsFollowChanges(t *testing.T) {
	inPairs(t, func(t *testing.T, up, down *site) {
		down.subscribe("a")
		down.federate(up)
		down.subscribe("b.*")
		down.ch.Bind(down.ch.Queue("second"), "fed", "a", nil)
		down.ch.Bind("second", "fed", "c", nil)
		up.awaitBindings("a", "b.*", "c")
		down.ch.Call(&amqp091.QueueDelete{Queue: "second"})
		up.awaitBindings("a", "b.*")
		large := strings.Repeat("x", 2<<20)
		up.publish("fed", "a", "a", large)
		up.publish("fed", "b.1", "b")
		up.publish("fed", "c", "c")
		down.expect("a", "b", large)

		up.ch.Call(&amqp091.ExchangeDelete{Exchange: "fed"})
		up.awaitBindings("a", "b.*")
		down.ch.Call(&amqp091.ExchangeDelete{Exchange: "fed"})
		up.Await("the removal of the link's queue", func() bool { return len(up.list("queues")) == 0 })
		up.awaitBindings()
	})
}

func TestHeadersOfAnExchangeLink(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down := w.site("up"), w.site("down")
		down.ch.Bind(down.ch.Queue("out"), down.ch.Exchange("fed", "headers"), "", amqp091.Map{"x-match": "all-with-x", "x-a": 1})
		down.ch.Consume("out", "")
		for _, trust := range []bool{false, true} {
			down.federate(up, `"exchange": "source"`, fmt.Sprint(`"trust-user-id": `, trust))
			up.ch.PutWith("source", "k", "no match", amqp091.Properties{Headers: amqp091.Map{"x-a": 2}})
			up.ch.PutWith("source", "k", "m", amqp091.Properties{UserID: webtest.Root, Headers: amqp091.Map{"x-a": 1}})
			d := down.ch.Deliver()
			headers, _ := d.Headers().Map()
			const want = "fed k map[x-a:1 x-received-from:[map[cluster-name:up exchange:source redelivered:false uri:amqp://n1.up vhost:v]]]"
			if got := fmt.Sprintf("%s %s %v", d.Exchange, d.Key, headers); got != want || d.Properties.Has(amqp091.PropertyUserID) != trust {
				t.Errorf("trust-user-id %v: got %s in %q", trust, got, d.Properties)
			}
		}
	})
}

func beforeFederation(c *server.Config) {
	c.Cluster.MaxFeatureLevel = new(uint16(fsm.LevelFederation - 1))
}

func TestEachMessageArrivesOnceAtEachSite(t *testing.T) {
	for name, c := range map[string]struct {
		sites, upstreams, hops int
	}{"pair": {2, 1, 5}, "ring": {3, 1, 2}, "ring with spare hops": {3, 1, 9}, "mesh": {3, 2, 1}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				var sites []*site
				for _, key := range numbers(0, c.sites) {
					sites = append(sites, w.site("s"+key))
					sites[len(sites)-1].subscribe("#." + key + ".#")
				}
				for n, s := range sites {
					for i := range c.upstreams {
						s.federate(sites[(n+i+1)%c.sites], fmt.Sprint(`"max-hops": `, c.hops))
					}
				}
				for n, s := range sites {
					s.awaitBindings([]string{"#.0.#", "#.1.#", "#.2.#"}[:c.sites]...)
					s.publish("fed", "0.1.2", numbers(10*n, 10*n+10)...)
				}
				for _, s := range sites {
					s.expect(numbers(0, 10*c.sites)...)
				}
				for _, s := range sites {
					s.ch.Call(&amqp091.QueueDelete{Queue: "out"})
				}
				for _, s := range sites { // the copies of a binding do not keep each other
					s.awaitBindings()
				}
			})
		})
	}
}

func TestUpstreamWithoutFederation(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down := w.site("up", beforeFederation), w.site("down")
		up.api.Expect("PUT", up.upstreamPath("u"), `{"value": {"uri": "amqp://"}}`, 400, "needs feature level")
		down.subscribe("#")
		down.federate(up)
		for _, body := range numbers(0, 20) {
			up.ch.PutWith("fed", "", "too far", amqp091.Properties{Headers: amqp091.Map{"x-received-from": []any{amqp091.Map{}}}})
			up.ch.Put("fed", "", body)
		}
		down.expect(numbers(0, 20)...)
		w.cut(true)
		up.ch.ExpectConsumers(linkQueue, 0)
		up.ch.ExpectDepth(linkQueue, 0)
	})
}

func TestReconnectionReplacesBindingsWithoutAGap(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down := w.site("up"), w.site("down")
		down.subscribe("kept")
		down.subscribe("old")
		down.federate(up)
		w.cut(true)
		down.awaitLinks("no route")
		down.Client("admin", down.Leader()).As(webtest.Root).Expect("GET", "/v1/problems", "", 200, "federation link of exchange")
		down.ch.Call(&amqp091.QueueUnbind{Queue: "out", Exchange: "fed", RoutingKey: "old"})
		down.subscribe("new")
		// An interrupted link has left a second exchange.
		up.ch.BindExchange(up.ch.Exchange(linkQueue+" B", "fanout"), "fed", "stale")
		up.Net.Delay(time.Millisecond)
		w.cut(false)
		for _, body := range numbers(0, 300) {
			up.ch.Put("fed", "kept", body)
			advance(2 * time.Millisecond)
		}
		up.awaitBindings("kept", "new")
		down.expect(numbers(0, 300)...)
	})
}

func TestChangesOfALinkKeepItsMessages(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down := w.site("up"), w.site("down")
		down.subscribe("#")
		down.api.Must("PUT", "/api/policies/v/full", `{"pattern": "out", "definition": {"max-length": 0, "overflow": "reject-publish"}}`)
		down.federate(up)
		for n, change := range []func(){
			func() { down.federate(up, `"expires": 600000`); down.awaitLinks("keeps its arguments") },
			func() { down.setPolicy("", "up"); down.setUpstream("renamed", up); down.setPolicy("", "renamed") },
			func() { down.setUpstream("renamed", up, `"resource-cleanup-mode": "never"`) },
			func() { down.api.Must("DELETE", down.upstreamPath("renamed"), "") },
			func() { down.setPolicy("-pattern", "^u") },
		} {
			change()
			advance(time.Second)
			up.publish("fed", "", fmt.Sprint(n))
		}
		down.api.Must("DELETE", "/api/policies/v/f", "")
		down.Await("a warning", func() bool { return down.log.Count(linkQueue, "holds 5 messages") == 1 })
		up.awaitBindings()
		down.api.Must("DELETE", "/api/policies/v/full", "")
		down.federate(up)
		down.expect(numbers(0, 5)...)
	})
}

func TestRemovedLinkLeavesAQueueThatAnotherMayUse(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down := w.site("up"), w.site("down")
		down.subscribe("#")
		down.federate(up)
		down.api.Must("PUT", down.upstreamPath("alias"), `{"value": {"uri": "amqp://root:wrong@n3.up"}}`)
		down.api.Must("DELETE", down.upstreamPath("up"), "")
		advance(5 * time.Second)
		up.publish("fed", "", "kept")
		down.setUpstream("alias", up)
		down.expect("kept")

		down.federate(down.withVhost("unrelated"))
		down.api.Must("DELETE", down.upstreamPath("alias"), "")
		up.awaitBindings()
	})
}

func TestSitesWithOneNameAreReported(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down, twin := w.site("up"), w.site("down"), w.site("twin")
		down.subscribe("a")
		down.federate(up, `"expires": 3000`)
		twin.api.Must("PUT", "/api/cluster-name", `{"name": "down"}`)
		twin.subscribe("b")
		twin.setPolicy("", "up")
		twin.setUpstream("up", up)
		twin.awaitLinks("same cluster name")
		up.publish("fed", "a", numbers(0, 10)...)
		down.expect(numbers(0, 10)...)

		up.ch.Consume(linkQueue, "")
		down.awaitLinks("same cluster name")
		twin.setUpstream("up", down)
		twin.awaitLinks("has this cluster's name")
	})
}

func TestRefusedTopicDoesNotStopOtherBindings(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down := w.site("up"), w.site("down")
		permit := func(read string) {
			up.api.Must("PUT", "/api/topic-permissions/v/"+webtest.Root, `{"exchange": "fed", "write": ".*", "read": "`+read+`"}`)
		}
		keys := numbers(100, 300)
		for _, key := range append(numbers(0, 3), keys...) {
			down.subscribe(key)
		}
		permit("...")
		down.federate(up, `"expires": 3000`) // a check each second
		down.awaitLinks("refuses 3 of")
		down.Client("admin", down.Leader()).As(webtest.Root).Expect("GET", "/v1/problems", "", 200, "lacks bindings")
		down.subscribe("4")
		down.subscribe("new")
		up.awaitBindings(append(keys, "new")...)
		up.publish("fed", "new", "m")
		down.expect("m")
		down.awaitLinks("refuses 4 of")

		permit(".*")
		up.awaitBindings(slices.Sorted(slices.Values(append(keys, "0", "1", "2", "4", "new")))...)
		down.Await("the end of the warning", func() bool { return !strings.Contains(string(down.list("federation-links")[0]), "refuses") })
	})
}

func TestRefusedExchangeIsNotTakenForARefusedTopic(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down := w.site("up"), w.site("down")
		up.api.Permit("v", webtest.Root, ".*", ".*", "^federation")
		down.subscribe("a")
		down.setPolicy("-set", "all")
		down.setUpstream("up", up, `"exchange": "access to topic 'a'"`)
		down.awaitLinks("no read permission")
	})
}

func TestBacklogDoesNotWaitForManyBindings(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down := w.site("up"), w.site("down")
		keys := numbers(100, 400)
		for _, key := range keys {
			down.subscribe(key)
		}
		down.federate(up)
		down.ch.Consume("out", "")
		w.cut(true)
		up.publish("fed", "100", "backlog")
		down.subscribe("new")
		up.Net.Delay(time.Millisecond)
		w.cut(false)
		down.ch.ExpectBodies("backlog")
		up.api.Expect("GET", "/api/exchanges/v", "", 200, `down A"`)
		up.awaitBindings(append(keys, "new")...)
	})
}

func TestAllBindingsOfARedeclaredExchangeReturn(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		down := w.site("down")
		up, keys := down.withVhost("other"), numbers(100, 400)
		for _, key := range keys {
			down.subscribe(key)
		}
		down.federate(up, `"expires": 3000`) // a check each second
		up.ch.Call(&amqp091.ExchangeDelete{Exchange: "fed"})
		up.ch.Exchange("fed", "topic")
		advance(5 * time.Second)
		if n := strings.Count(up.api.Must("GET", "/api/exchanges/other/fed/bindings/source", "").Body, "routing_key"); n != len(keys) {
			t.Errorf("%d of %d bindings are back", n, len(keys))
		}
	})
}
