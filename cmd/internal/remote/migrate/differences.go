package migrate

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// servedPlugins are the plugins whose function Warren has built in.
var servedPlugins = []string{"management", "management_agent", "web_dispatch", "shovel",
	"shovel_management", "consistent_hash_exchange", "event_exchange", "delayed_message_exchange",
	"message_deduplication", "amqp1_0", "federation", "federation_common", "federation_management",
	"federation_prometheus", "exchange_federation", "queue_federation", "random_exchange"}

// configuredPlugins are the plugins whose function Warren has under settings of its own, by prefix.
var configuredPlugins = []string{"prometheus", "auth_backend_oauth2", "auth_backend_ldap", "auth_backend_http",
	"auth_backend_cache", "auth_mechanism_ssl", "peer_discovery", "web_amqp"}

const mqttDifference = "Warren serves MQTT with --mqtt-addr or --mqtts-addr, but sessions and retained messages are not migrated."

const stompDifference = "Warren serves STOMP, also over WebSocket, with --stomp-addr or --stomps-addr. " +
	"List the origins of web pages in --websocket-origins."

const streamDifference = "Warren serves the stream protocol with --stream-addr or --streams-addr, but the offsets that " +
	"consumers have stored are not copied."

const holdingPrefix = " (messages: "

// holding returns a suffix for the label of an object that has messages.
func holding(messages int64) string {
	if messages == 0 {
		return ""
	}
	return fmt.Sprintf("%s%d)", holdingPrefix, messages)
}

// noteUsage reports the plugins and protocols that Warren lacks or treats differently.
func (r *remarks) noteUsage(u usage) {
	for _, plugin := range u.plugins {
		name, ok := strings.CutPrefix(plugin, "rabbitmq_")
		switch {
		case ok && slices.Contains(servedPlugins, name):
		case name == "mqtt" || name == "web_mqtt":
			r.differences.add(mqttDifference, plugin)
		case name == "stomp" || name == "web_stomp":
			r.differences.add(stompDifference, plugin)
		case name == "stream" || name == "stream_management":
			r.differences.add(streamDifference, plugin)
		case slices.ContainsFunc(configuredPlugins, func(p string) bool { return strings.HasPrefix(name, p) }):
			r.differences.add("Warren replaces these plugins with settings of its own, which are not copied.", plugin)
		default:
			r.skipped.add("Warren lacks these plugins, which are enabled at the source.", plugin)
		}
	}
	for _, protocol := range slices.Sorted(maps.Keys(u.protocols)) {
		label := fmt.Sprintf("%s (connections: %d)", protocol, u.protocols[protocol])
		switch {
		case strings.Contains(protocol, "AMQP 1"):
			r.differences.add("Warren serves AMQP 1.0, but an address never creates a queue, "+
				"and queued messages are moved in their AMQP 0-9-1 form.", label)
		case strings.Contains(protocol, "MQTT"):
			r.differences.add(mqttDifference, label)
		case strings.Contains(protocol, "STOMP"):
			r.differences.add(stompDifference, label)
		case protocol == "stream":
			r.differences.add(streamDifference, label)
		case !strings.Contains(protocol, "0-9") && !strings.Contains(protocol, "0-8") && protocol != "":
			r.skipped.add("Clients use protocols that Warren does not serve.", label)
		}
	}
}

// noteBehaviour reports where Warren treats RabbitMQ's definitions differently.
func (r *remarks) noteBehaviour(d definitions, queues []*queue) {
	note := r.differences.add
	note("Unacknowledged deliveries do not time out unless --consumer-timeout is set. Settings in " +
		"rabbitmq.conf are not copied.")
	for _, q := range queues {
		if q.Type != "quorum" {
			continue
		}
		note("Quorum queues have strict priorities, and a message without one counts as 4. Messages with "+
			"different priorities can change their order.", q.String())
		if q.negativeIsZero && q.hasNegativeLimit() {
			note("RabbitMQ 3 treats the negative delivery limit of these queues like 0. In Warren it means no limit.", q.String())
		}
		if q.defaultLimit && !q.has("delivery-limit") {
			note("RabbitMQ 4 limits these queues to 20 deliveries of a message. Warren has no default "+
				"limit; set a delivery-limit policy.", q.String())
		}
	}
	for _, p := range d["policies"] {
		for key := range p.child("definition") {
			if key == "ha-mode" || key == "queue-mode" {
				note("The policy key "+key+" has no effect: every queue is replicated and pages to disk.",
					describe("policies", p))
			}
		}
	}
	for _, b := range d["bindings"] {
		switch b.text("source") {
		case "amq.rabbitmq.event":
			note("Warren publishes its own set of events to amq.rabbitmq.event; compare docs/reference/events.md "+
				"with what these expect.", describe("bindings", b))
		case "amq.rabbitmq.trace", "amq.rabbitmq.log":
			note("Warren publishes neither traces nor logs to an exchange.", describe("bindings", b))
		}
	}
	for _, x := range d["exchanges"] {
		if x.text("type") == "x-consistent-hash" {
			note("Warren may hash a key to another queue than the source did. To keep each key in order, "+
				"empty the bound queues before publishers move.", describe("exchanges", x))
		}
	}
}

// noteTransfer reports what affects the moving of one queue's messages.
func (r *remarks) noteTransfer(q *queue, d depth, follow bool) {
	note := func(text string) { r.differences.add(text, q.String()) }
	switch {
	case d.consumers > 0 && q.singleActiveConsumer():
		note("Messages are not moved while the source has a single active consumer. Stop it first.")
	case d.consumers > 0:
		note("Consumers at the source compete for messages, and keep those that they receive. The command then ends with status 1.")
	}
	if q.Unacked > 0 {
		note("Unacknowledged messages at the source can be moved only after their consumer has stopped.")
	}
	if expiry, ok := q.duration("expires"); ok && expiry < shortExpiry {
		note("These queues expire within minutes without a consumer. Their messages are moved only once " +
			"they have a consumer in Warren, or if their TTL is shorter still.")
	} else if ok {
		note("These queues expire without a consumer. The command keeps them while it runs; after that, " +
			"connect consumers in time, or Warren deletes them with their messages.")
	}
	if limit, limited := q.deliveryLimit(); limited && (d.ready > 0 || follow) {
		note(fmt.Sprintf("Each interruption counts as a delivery of the messages in flight, which the source drops "+
			"or dead-letters at its delivery limit of %d. Delivery counts start again in Warren.", limit))
	}
	if d.ready == 0 {
		return
	}
	if q.has("message-ttl") {
		note("The TTL of a moved message starts again in Warren.")
	}
	if q.has("max-length") || q.has("max-length-bytes") {
		note("Length limits are exact in Warren. Messages that do not fit stay at the source.")
	}
	if !q.Durable || q.AutoDelete {
		note("These queues are transient or auto-delete, in Warren too. Their messages go when they do.")
	}
}

func (r *remarks) noteDelayed(exchanges []Delayed) {
	for _, x := range exchanges {
		r.skipped.add("Delayed messages can be moved only when they are due and reach a queue. Use --follow until then.",
			x.Holder()+holding(x.Messages))
	}
}
