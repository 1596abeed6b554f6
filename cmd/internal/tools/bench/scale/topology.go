package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

const (
	headersExchange = "headers"
	topicExchange   = "topic"
	unboundQueue    = "unbound"

	// idleWindows is the length of the idle case. By default it spans a sample of the statistics.
	idleWindows = 24
)

// topology has N empty queues, each with a binding from a headers and from a topic exchange, and
// one queue without bindings. The cases that delete these objects come last.
var topology = fixture{setup: (*cluster).createTopology, cases: []benchCase{
	{"idle", "6 s without requests, beside N queues and 2 N bindings", (*cluster).idle},
	{"http-overview", "GET /api/overview", (*cluster).httpOverview},
	{"http-page", "the first 100 queues", (*cluster).httpPage},
	{"http-queue-bindings", "the bindings of an unbound queue", (*cluster).httpQueueBindings},
	{"metrics", "GET /metrics", (*cluster).scrape},
	{"route-topic", "2,000 publishes that each match one of N topic bindings", (*cluster).routeTopic},
	{"route-headers", "the same with N headers bindings", (*cluster).routeHeaders},
	{"close-small", "closing 100 connections, each with a bound exclusive queue", (*cluster).closeSmall},
	{"policy-one", "setting or deleting a policy for one queue", (*cluster).policyOne},
	{"policy-all", "setting or deleting a policy for N queues", (*cluster).policyAll},
	{"list-queues", "warren list queues", (*cluster).listQueues},
	{"list-bindings", "warren list bindings", (*cluster).listBindings},
	{"http-queues", "GET /api/queues", (*cluster).httpQueues},
	{"export", "GET /api/definitions", (*cluster).export},
	{"close-consumers", "closing a connection with N/2 consumers that each hold a message", (*cluster).closeConsumers},
	{"delete-exchange", "deleting an exchange with N bindings", (*cluster).deleteExchange},
	{"delete-vhost", "deleting a virtual host with N queues", (*cluster).deleteVhost},
}}

// createExchanges creates the two exchanges and unboundQueue.
func (c *cluster) createExchanges(ctx context.Context) error {
	_, err := c.ch.DeclareQueue(ctx, client.Queue{Name: unboundQueue, Durable: true})
	return errors.Join(err,
		c.ch.DeclareExchange(ctx, client.Exchange{Name: headersExchange, Kind: "headers", Durable: true}),
		c.ch.DeclareExchange(ctx, client.Exchange{Name: topicExchange, Kind: "topic", Durable: true}))
}

func (c *cluster) createTopology(ctx context.Context) error {
	if err := inOrder(ctx, c.createExchanges, c.declareQueues); err != nil {
		return err
	}
	return c.bindQueues(ctx, c.n)
}

// bindQueues binds each of the first n queues for the tenant with the same number.
func (c *cluster) bindQueues(ctx context.Context, n int) error {
	return c.forEach(ctx, n, func(ch *client.Channel, i int) error { return bindTenant(ctx, ch, queueName(i), i) })
}

// allQueues returns the number of queues in topology's cluster, with unboundQueue and probeQueue.
func (c *cluster) allQueues() int { return c.n + 2 }

// bindTenant binds a queue to both exchanges, for the messages of one tenant.
func bindTenant(ctx context.Context, ch *client.Channel, queue string, tenant int) error {
	arguments := tenantHeaders(tenant)
	arguments["x-match"] = "all"
	return errors.Join(ch.Bind(ctx, headersExchange, queue, "", arguments),
		ch.Bind(ctx, topicExchange, queue, fmt.Sprintf("order.%d.*", tenant), nil))
}

func tenantHeaders(tenant int) map[string]any {
	return map[string]any{"kind": "order", "tenant": int64(tenant)}
}

func (c *cluster) idle(ctx context.Context) (sample, error) {
	s, err := c.measureRead(ctx, func(ctx context.Context) error { return pause(ctx, idleWindows*c.window) })
	if err != nil {
		return s, err
	}
	return s, c.awaitMetric(ctx, "warren_queues", c.allQueues())
}

func (c *cluster) routeTopic(ctx context.Context) (sample, error) { return c.route(ctx, topicExchange) }

func (c *cluster) routeHeaders(ctx context.Context) (sample, error) {
	return c.route(ctx, headersExchange)
}

// route publishes to the same number of tenants at both sizes. The messages suit either exchange.
func (c *cluster) route(ctx context.Context, exchange string) (sample, error) {
	count := c.size / 5
	tenant := func(i int) int { return i * (c.n / count) }
	return c.repeat(func() (sample, error) {
		s, err := c.measureChange(ctx, func(ctx context.Context) error {
			routed, err := c.publish(ctx, exchange, count, func(i int) publication {
				t := tenant(i)
				return publication{fmt.Sprintf("order.%d.new", t), client.Message{Headers: tenantHeaders(t), Body: smallBody(t)}}
			})
			if err != nil {
				return err
			}
			return expect("messages routed", routed, count)
		})
		if err != nil {
			return s, err
		}
		return s, c.forEach(ctx, count, func(ch *client.Channel, i int) error { return expectBody(ctx, ch, tenant(i)) })
	})
}

// expectBody removes the first message of queue i, which must be the one that was meant for it.
func expectBody(ctx context.Context, ch *client.Channel, i int) error {
	body, err := take(ctx, ch, queueName(i))
	if err != nil {
		return err
	}
	return expect("the body in "+queueName(i), string(body), string(smallBody(i)))
}

func (c *cluster) policyOne(ctx context.Context) (sample, error) {
	return c.policy(ctx, "^"+queueName(0)+"$", false)
}

func (c *cluster) policyAll(ctx context.Context) (sample, error) {
	return c.policy(ctx, "^queue-", true)
}

// policy sets and deletes a policy that matches the first queue, and perhaps the last one.
func (c *cluster) policy(ctx context.Context, pattern string, matchesLast bool) (sample, error) {
	const name = "limit"
	check := func(queue string, want bool) error {
		return eventually(ctx, func() error {
			var q struct{ Policy string }
			if err := c.get(ctx, adminapi.Path("queues", vhost, queue), &q); err != nil {
				return err
			}
			return expect(queue+" has the policy", q.Policy == name, want)
		})
	}
	change := func(op step, exists bool) (sample, error) {
		s, err := c.measureChange(ctx, op)
		if err != nil {
			return s, err
		}
		return s, errors.Join(check(queueName(0), exists), check(queueName(c.n-1), exists && matchesLast), check(unboundQueue, false))
	}
	set, err := change(func(ctx context.Context) error {
		return c.conn.PutPolicy(ctx, client.Policy{Name: name, Pattern: pattern, Definition: map[string]any{"max-length": 1000}})
	}, true)
	if err != nil {
		return set, err
	}
	deleted, err := change(func(ctx context.Context) error { return c.conn.DeletePolicy(ctx, false, name) }, false)
	return combine(set, deleted), err
}

func (c *cluster) deleteExchange(ctx context.Context) (sample, error) {
	bindings, err := c.metric(ctx, c.leader, "warren_bindings")
	if err != nil {
		return sample{}, err
	}
	s, err := c.measureChange(ctx, func(ctx context.Context) error { return c.ch.DeleteExchange(ctx, headersExchange, false) })
	if err != nil {
		return s, err
	}
	return s, c.awaitMetric(ctx, "warren_bindings", bindings-c.n)
}

func (c *cluster) deleteVhost(ctx context.Context) (sample, error) {
	s, err := c.measureChange(ctx, func(ctx context.Context) error {
		return c.request(ctx, c.leader, http.MethodDelete, adminapi.Path("vhosts", vhost), nil)
	})
	if err != nil {
		return s, err
	}
	return s, c.awaitMetric(ctx, "warren_queues", 1) // probeQueue
}
