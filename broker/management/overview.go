package management

import (
	"cmp"
	"maps"
	"net/http"
	"runtime"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/fsm"
)

// compatibleVersion is the RabbitMQ version that the API reports. Tools use it to choose which
// endpoints to call.
const compatibleVersion = nodeinfo.CompatibleVersion

var exchangeTypes = []object{
	{"name": "direct", "description": "AMQP direct exchange, as per the AMQP specification", "enabled": true},
	{"name": "fanout", "description": "AMQP fanout exchange, as per the AMQP specification", "enabled": true},
	{"name": "headers", "description": "AMQP headers exchange, as per the AMQP specification", "enabled": true},
	{"name": "topic", "description": "AMQP topic exchange, as per the AMQP specification", "enabled": true},
	{"name": "x-consistent-hash", "description": "Routes by the hash of a key, header or property", "enabled": true},
	{"name": "x-delayed-message", "description": "Delayed Message Exchange.", "enabled": true},
	{"name": "x-local-random", "description": "Routes to one binding at random", "enabled": true},
	{"name": "x-message-deduplication", "description": "Fanout exchange that drops duplicates", "enabled": true},
	{"name": "x-modulus-hash", "description": "Routes by the hash of the key, modulo the bindings", "enabled": true},
	{"name": "x-random", "description": "Routes to one binding at random", "enabled": true},
}

func (c *call) overview() error {
	var queues, exchanges int
	for _, v := range c.inspection.Vhosts() {
		t := c.inspection.Totals(v)
		queues += t.Queues
		exchanges += t.Exchanges
	}
	s, complete := c.inspection.Stats()
	o := object{
		"management_version": compatibleVersion, "rabbitmq_version": compatibleVersion,
		"product_name": "Warren", "product_version": c.Version,
		"erlang_version": runtime.Version(), "erlang_full_version": runtime.Version(),
		"cluster_name": c.Broker.ClusterName(), "node": c.askedNode(),
		"default_queue_type": cmp.Or(c.inspection.DefaultQueueType(), "classic"),
		"object_totals": object{"consumers": s.Consumers, "queues": queues, "exchanges": exchanges,
			"connections": s.Connections, "channels": s.Channels},
		"listeners": []object{}, "contexts": []object{}, "exchange_types": exchangeTypes, "rates_mode": "basic",
		"disable_stats": false, "enable_queue_totals": false, "is_op_policy_updating_enabled": true,
	}
	statistics, err := c.overviewStatistics()
	if err != nil {
		return err
	}
	maps.Copy(o, statistics)
	if complete {
		o["listeners"], o["contexts"] = c.endpoints()
	}
	return c.one(o)
}

func (c *call) clusterName() error { return c.ok(object{"name": c.Broker.ClusterName()}) }

// alivenessQueue is the queue that the aliveness test uses.
const alivenessQueue = "aliveness-test"

// aliveness declares a test queue, publishes a message to it, waits for the confirm and takes a message.
func (c *call) aliveness() error {
	v, err := c.lookupVhost(c.args[0])
	if err != nil {
		return err
	}
	err = c.withSession(v.Name, func(s *broker.Session) error {
		if _, err := s.DeclareQueue(c.ctx, broker.Queue{Name: alivenessQueue}); err != nil {
			return err
		}
		r, err := c.publishConfirmed(s, broker.Publication{RoutingKey: alivenessQueue, Body: []byte("alive")})
		if err != nil {
			return err
		}
		if r.Code != fsm.OK || r.Routed != 1 {
			return errNotAlive
		}
		ch, err := s.Channel(1)
		if err != nil {
			return err
		}
		// A purge would count as a discard. It only limits what failed tests or a pause leave behind.
		var tag, left uint64
		found, err := ch.Get(c.ctx, alivenessQueue, false, func(d *broker.Delivery, ready uint64) { tag, left = d.Tag, ready })
		if found {
			c.settle(ch, fsm.Acknowledge, tag, tag)
		}
		if err == nil && (!found || left > maxAlivenessLeft) {
			_, err = s.Purge(c.ctx, alivenessQueue)
		}
		return err
	})
	if err != nil {
		c.Logger.Warn("aliveness test failed", "vhost", v.Name, "error", err)
		return errNotAlive
	}
	return c.ok(object{"status": "ok"})
}

// maxAlivenessLeft is how many messages of other tests, which may run at the same time, a test leaves.
const maxAlivenessLeft = 10

var errNotAlive = &httpError{http.StatusServiceUnavailable, errorBody{"failed", "the aliveness test could not publish a message; see the node's log"}}
