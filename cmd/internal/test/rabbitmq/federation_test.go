//go:build rabbitmq

package rabbitmq

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// site is a vhost in which the objects named "fed" are federated with all upstreams.
type site struct {
	*broker
	t     *testing.T
	vhost string
	ch    *amqp.Channel
}

func newSite(t *testing.T, b *broker, vhost string) *site {
	b.put(t, `{}`, "vhosts", vhost)
	b.put(t, `{"pattern": "^fed", "definition": {"federation-upstream-set": "all"}}`, "policies", vhost, "f")
	return &site{b, t, vhost, b.channel(t, "guest", "guest", vhost)}
}

func (s *site) federate(up *site, members string) {
	s.setUpstream("guest:guest", up, members)
	s.awaitLink("running", "")
}

func (s *site) setUpstream(login string, up *site, members string) {
	s.put(s.t, fmt.Sprintf(`{"value": {"uri": "amqp://%s@%s/%s", "reconnect-delay": 1, %s}}`, login, up.amqp, up.vhost, members),
		"parameters", "federation-upstream", s.vhost, "up")
}

type linkStatus struct{ ID, Status, Reason, Warning string }

// links returns a vhost's federation links, unless they are not known yet: RabbitMQ 3.13 sometimes
// answers 500 while one starts or stops. Any error of Warren fails the test.
func (b *broker) links(t *testing.T, vhost string) (links []linkStatus, known bool) {
	err := b.api.Get(t.Context(), adminapi.Path("federation-links", vhost), &links)
	if adminapi.Status(err) == http.StatusInternalServerError && b.isRabbitMQ3(t) {
		t.Log("RabbitMQ could not list its links:", err)
		return nil, false
	}
	must(t, err)
	return links, true
}

// awaitLink returns the ID of the only link, once it has a status, and a text in its reason or warning.
func (s *site) awaitLink(status, text string) string {
	var links []linkStatus
	await(s.t, "the link of "+s.vhost, func() bool {
		links, _ = s.links(s.t, s.vhost)
		return len(links) == 1 && links[0].Status == status && strings.Contains(links[0].Reason+links[0].Warning, text)
	})
	return links[0].ID
}

func (s *site) awaitCount(n int, path ...string) {
	await(s.t, fmt.Sprint(n, path), func() bool {
		var rows []struct{}
		must(s.t, s.api.Get(s.t.Context(), adminapi.Path(path...), &rows))
		return len(rows) == n
	})
}

func (s *site) awaitBindings(n int) {
	s.awaitCount(n, "exchanges", s.vhost, "fed", "bindings", "source")
}

func (s *site) publish(exchange, key string, first, end int) {
	for n := first; n < end; n++ {
		must(s.t, s.ch.Publish(exchange, key, false, false, amqp.Publishing{Body: []byte(strconv.Itoa(n))}))
	}
}

func (s *site) consume(queue string) <-chan amqp.Delivery {
	must(s.t, s.ch.Qos(20, 0, false))
	deliveries, err := s.ch.Consume(queue, "c", false, false, false, false, nil)
	must(s.t, err)
	return deliveries
}

// receive expects each of these numbers once, and returns the keys of the last entry in x-received-from.
func (s *site) receive(deliveries <-chan amqp.Delivery, first, end int) (keys []string) {
	for seen := map[int]bool{}; len(seen) < end-first; {
		select {
		case d := <-deliveries:
			n, err := strconv.Atoi(string(d.Body))
			if err != nil || seen[n] || n < first || n >= end {
				s.t.Fatalf("%s received an unexpected %q with %v", s.vhost, d.Body, d.Headers)
			}
			seen[n] = true
			if hops, ok := d.Headers["x-received-from"].([]any); ok {
				keys = slices.Sorted(maps.Keys(hops[0].(amqp.Table)))
			}
			must(s.t, d.Ack(false))
		case <-time.After(patience):
			s.t.Fatalf("%s received %d of %d messages", s.vhost, len(seen), end-first)
		}
	}
	return keys
}

func (b *broker) awaitFederation(t *testing.T) {
	await(t, "the feature level of federation", func() bool {
		return b.api.Do(t.Context(), http.MethodPut, adminapi.Path("parameters", "federation-upstream-set", "/", "s"), []byte(`{"value": []}`), nil) == nil
	})
}

// testFederation runs its tests in sequence. When an upstream is set, RabbitMQ visits the links of all
// vhosts, and answers 500 if one is being removed.
func testFederation(t *testing.T, rabbit *broker) {
	w := startWarren(t, 1).broker
	w.awaitFederation(t)
	for _, kind := range []string{"classic", "quorum"} {
		t.Run("exchanges, "+kind, func(t *testing.T) { testRing(t, kind, rabbit, w, rabbit, w) })
		t.Run("queues, "+kind, func(t *testing.T) {
			testFederatedQueues(t, kind, newSite(t, rabbit, "federated-"+kind), newSite(t, w, "federated-"+kind))
		})
	}
	t.Run("refusals", func(t *testing.T) { testLinkRefusals(t, rabbit, w) })
	t.Run("migration of a site", func(t *testing.T) { testFederatedSite(t, rabbit) })
}

// testRing lets each broker pass on the bindings and messages of the other.
func testRing(t *testing.T, kind string, brokers ...*broker) {
	var sites []*site
	var deliveries []<-chan amqp.Delivery
	for n, b := range brokers {
		s := newSite(t, b, fmt.Sprint("ring-", kind, n))
		must(t, s.ch.ExchangeDeclare("fed", "topic", true, false, false, false, nil))
		b.put(t, `{"durable": true}`, "queues", s.vhost, "out")
		sites, deliveries = append(sites, s), append(deliveries, s.consume("out"))
	}
	for n, s := range sites {
		s.federate(sites[(n+1)%len(sites)], `"max-hops": 9, "expires": 3600000, "queue-type": "`+kind+`"`)
		must(t, s.ch.QueueBind("out", fmt.Sprintf("#.%d.#", n), "fed", false, nil))
	}
	for _, s := range sites {
		s.awaitBindings(len(sites))
	}
	for round := range 2 * len(sites) { // a copy that had gone on would arrive in a later round
		sites[round%len(sites)].publish("fed", "0.1.2.3", 50*round, 50*round+50)
		for n, s := range sites {
			if keys := s.receive(deliveries[n], 50*round, 50*round+50); n != round%len(sites) {
				wantText(t, fmt.Sprint(keys), "[cluster-name exchange redelivered uri vhost]")
			}
		}
	}
	for _, s := range sites {
		_, err := s.ch.QueueDelete("out", false, false, false)
		must(t, err)
	}
	for _, s := range sites {
		s.awaitBindings(0)
	}
	for n, s := range sites {
		must(t, s.api.Do(t.Context(), http.MethodDelete, adminapi.Path("policies", s.vhost, "f"), nil, nil))
		up := sites[(n+1)%len(sites)]
		up.awaitCount(0, "queues", up.vhost)
	}
}

// testLinkRefusals depends on the texts of RabbitMQ's refusals. Its login has only the
// documented permissions.
func testLinkRefusals(t *testing.T, rabbit, w *broker) {
	const vhost, login = "refusals", "link:secret"
	second := startWarren(t, 1)
	second.awaitFederation(t)
	rabbit.put(t, `{}`, "vhosts", vhost)
	rabbit.put(t, `{"password": "secret", "tags": ""}`, "users", "link")
	rabbit.put(t, `{"configure": "^federation: ", "write": "^federation: ", "read": "^federation: |^fed$"}`, "permissions", vhost, "link")
	rabbit.put(t, `{"exchange": "fed", "write": "", "read": "^open"}`, "topic-permissions", vhost, "link")
	up := &site{rabbit, t, vhost, rabbit.channel(t, "guest", "guest", vhost)}
	down, twin := newSite(t, w, vhost), newSite(t, second.broker, vhost)
	for _, s := range []*site{up, down, twin} {
		must(t, s.ch.ExchangeDeclare("fed", "topic", true, false, false, false, nil))
	}
	for _, s := range []*site{down, twin} {
		s.put(t, `{"durable": true}`, "queues", vhost, "out")
		must(t, s.ch.QueueBind("out", "open", "fed", false, nil))
	}
	must(t, down.ch.QueueBind("out", "closed", "fed", false, nil))
	down.setUpstream(login, up, `"max-hops": 1`)
	down.awaitLink("running", "refuses 1 of")
	up.publish("fed", "open", 0, 10)
	down.receive(down.consume("out"), 0, 10)

	down.setUpstream("link:wrong", up, `"max-hops": 1`)
	down.awaitLink("error", "")
	up.publish("fed", "open", 10, 20)
	twin.setUpstream(login, up, `"max-hops": 1`)
	second.run(t, 0, "federation", "restart", "--take-over", "--vhost", vhost, twin.awaitLink("error", "take-over"))
	twin.receive(twin.consume("out"), 10, 20)
	down.setUpstream(login, up, `"max-hops": 1`)
	down.awaitLink("error", "take-over")
	for _, s := range []*site{down, twin} {
		must(t, s.api.Do(t.Context(), http.MethodDelete, adminapi.Path("policies", vhost, "f"), nil, nil))
	}
	up.awaitCount(0, "queues", vhost)
}

func testFederatedQueues(t *testing.T, kind string, rabbit, warren *site) {
	for _, s := range []*site{rabbit, warren} {
		s.put(t, `{"durable": true, "arguments": {"x-queue-type": "`+kind+`"}}`, "queues", s.vhost, "fed")
	}
	warren.federate(rabbit, `"prefetch-count": 100`)
	rabbit.federate(warren, `"prefetch-count": 100`)
	for n, way := range [][2]*site{{rabbit, warren}, {warren, rabbit}} {
		up, down := way[0], way[1]
		up.publish("", "fed", 500*n, 500*n+500)
		keys := down.receive(down.consume("fed"), 500*n, 500*n+500)
		wantText(t, fmt.Sprint(keys), "[queue redelivered uri visit-count]")
		must(t, down.ch.Cancel("c", false))
	}
	for _, s := range []*site{rabbit, warren} {
		must(t, s.api.Do(t.Context(), http.MethodDelete, adminapi.Path("policies", s.vhost, "f"), nil, nil))
	}
}
