//go:build browser

package console

import (
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// exampleDefinitions describes a small shop.
const exampleDefinitions = `{
"vhosts": [{"name": "staging", "description": "Tests before a release"}],
"users": [{"name": "billing", "password_hash": "` + exampleHash + `", "tags": []}],
"permissions": [
	{"user": "billing", "vhost": "/", "configure": "^invoices", "write": "^orders$", "read": "^invoices"},
	{"user": "guest", "vhost": "staging", "configure": ".*", "write": ".*", "read": ".*"}],
"policies": [{"vhost": "/", "name": "bounded", "pattern": "^(audit|emails)", "apply-to": "queues",
	"definition": {"max-length": 100000}}],
"exchanges": [
	{"vhost": "/", "name": "orders", "type": "topic", "durable": true},
	{"vhost": "/", "name": "notifications", "type": "fanout", "durable": true}],
"queues": [
	{"vhost": "/", "name": "invoices", "durable": true,
		"arguments": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "invoices.dead"}},
	{"vhost": "/", "name": "invoices.dead", "durable": true},
	{"vhost": "/", "name": "shipping", "durable": true},
	{"vhost": "/", "name": "emails", "durable": true},
	{"vhost": "/", "name": "audit", "durable": true},
	{"vhost": "staging", "name": "invoices", "durable": true}],
"bindings": [
	{"vhost": "/", "source": "orders", "destination": "invoices", "destination_type": "queue", "routing_key": "order.*.paid"},
	{"vhost": "/", "source": "orders", "destination": "shipping", "destination_type": "queue", "routing_key": "order.*.packed"},
	{"vhost": "/", "source": "orders", "destination": "audit", "destination_type": "queue", "routing_key": "*.us.*"},
	{"vhost": "/", "source": "orders", "destination": "notifications", "destination_type": "exchange", "routing_key": "order.#"},
	{"vhost": "/", "source": "notifications", "destination": "emails", "destination_type": "queue", "routing_key": ""}],
"parameters": [
	{"vhost": "/", "component": "vhost-limits", "name": "limits", "value": {"max-queues": 500}},
	{"vhost": "/", "component": "shovel", "name": "to-staging", "value": {"src-uri": "amqp://", "src-queue": "shipping",
		"dest-uri": "amqp:///staging", "dest-queue": "invoices"}}]
}`

const (
	examplePassword = "test12"
	exampleHash     = "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR"
)

// runExample sets up the shop, and runs its clients until the test ends. The queue invoices drains
// and has dead letters, emails has a consumer that is stuck, and audit has no consumer.
func (c *cluster) runExample() {
	c.t.Helper()
	c.api("POST", "definitions", exampleDefinitions)
	consume := func(client, queue string) <-chan amqp.Delivery {
		channel := c.channel(client)
		must(c.t, channel.Qos(20, 0, false))
		deliveries, err := channel.Consume(queue, client+"-1", false, false, false, false, nil)
		must(c.t, err)
		return deliveries
	}
	consume("mailer", "emails")
	invoices, shop := consume("billing", "invoices"), c.channel("shop")
	must(c.t, shop.Confirm(false))

	var clients sync.WaitGroup
	c.t.Cleanup(clients.Wait)
	ctx := c.t.Context()
	clients.Go(func() { publishOrders(ctx, shop) })
	clients.Go(func() { settleInvoices(ctx, invoices) })
	c.awaitAPI("queues/%2F/invoices.dead/messages", `"x-death"`)
}

// publishOrders publishes 20 to 60 orders per second until ctx ends or the channel fails.
func publishOrders(ctx context.Context, channel *amqp.Channel) {
	for n := 0; ; n++ {
		region := "eu"
		if n%8 == 0 {
			region = "us"
		}
		order := amqp.Publishing{ContentType: "application/json", DeliveryMode: amqp.Persistent,
			MessageId: fmt.Sprint("order-", n), Headers: amqp.Table{"region": region},
			Body: fmt.Appendf(nil, `{"id":%d,"items":[{"sku":"A-17","quantity":2}],"total":59.90}`, n)}
		if channel.Publish("orders", "order."+region+".paid", false, false, order) != nil {
			return
		}
		select {
		case <-time.After(time.Duration(float64(time.Second) / (40 + 20*math.Sin(float64(n)/400)))):
		case <-ctx.Done():
			return
		}
	}
}

// settleInvoices rejects one delivery in 200, starting with the first, and acknowledges the others.
// It ignores errors, since the channel then closes deliveries.
func settleInvoices(ctx context.Context, deliveries <-chan amqp.Delivery) {
	for {
		select {
		case d, open := <-deliveries:
			switch {
			case !open:
				return
			case d.DeliveryTag%200 == 1:
				_ = d.Reject(false)
			default:
				_ = d.Ack(false)
			}
		case <-ctx.Done():
			return
		}
	}
}
