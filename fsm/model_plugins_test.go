package fsm

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// Arguments, headers and binding keys of RabbitMQ's plugins.
var (
	drawnQueued  = encodeTable("x-message-deduplication", true)
	drawnCache   = encodeTable("x-cache-size", int32(2), "x-cache-ttl", "15")
	drawnTTL     = encodeTable("x-cache-ttl", int32(500))
	drawnWeights = []string{"1", "3", "1000000000000"}
)

func (m *model) knowsType(kind string) bool {
	return slices.Contains([]string{route.Direct, route.Fanout, route.Topic, route.Headers, route.DelayedMessage}, kind) ||
		m.featureLevel >= 3 && (kind == route.ConsistentHash || kind == route.Deduplicating)
}

// newModelCache returns the cache of an exchange that routes by the given type.
func newModelCache(routes string) modelWindow {
	return modelWindow{on: routes == route.Deduplicating, cache: true, size: 2, time: 15}
}

func (m *model) recordRouted(r *modelRouting, p *Publish, accepted bool) {
	for _, e := range r.duplicate {
		m.checkDuplicate(&e.cache, p)
	}
	for _, e := range r.passed {
		if accepted {
			m.recordSeen(&e.cache, p)
		}
	}
}

// identity returns the value by which q compares a message with its contents, or "".
func (m *model) identity(q *modelQueue, properties []byte) string {
	if m.featureLevel < 3 || !bytes.Contains(q.arguments, drawnQueued) {
		return ""
	}
	_, value, _ := table.Header(properties, "x-deduplication-header")
	return string(value)
}

// isQueued reports whether q holds a message that a new one would duplicate.
func (m *model) isQueued(q *modelQueue, properties []byte) bool {
	identity := m.identity(q, properties)
	return identity != "" && slices.ContainsFunc(q.live, func(x modelMessage) bool {
		return x.identity == identity && !q.isExpired(&x, m.clock)
	})
}

// checkQueued is like isQueued, but counts the duplicate.
func (m *model) checkQueued(q *modelQueue, p *Publish) bool {
	if !m.isQueued(q, p.Properties) {
		return false
	}
	q.window.refused++
	m.counters.deduplicated++
	return true
}

func (m *model) hasSeen(q *modelQueue, p *Publish) bool { return m.staysDuplicate(q, p, false) }

// staysDuplicate reports whether p is a duplicate for q even if messages are settled first.
func (m *model) staysDuplicate(q *modelQueue, p *Publish, settles bool) bool {
	return q.window.has(p, m.clock) || !settles && m.isQueued(q, p.Properties)
}

// deduplicate removes the queues that have seen a message from reached, and records it in those that
// will accept it.
func (m *model) deduplicate(reached map[*modelQueue]bool, p *Publish, body int) {
	maps.DeleteFunc(reached, func(q *modelQueue, _ bool) bool {
		return m.checkDuplicate(&q.window, p) || m.checkQueued(q, p)
	})
	for q := range reached {
		if m.checked || q.hasCapacity(1, body) {
			m.recordSeen(&q.window, p)
		}
	}
}

// pluginExchange draws a declaration. Exchanges with a cache have names that no other draw uses.
func (d drawer) pluginExchange() *PutExchange {
	delaying := func(inner string) []byte { return encodeTable("x-delayed-type", inner) }
	c := drawOf(d, "exchange",
		PutExchange{Name: "e0", Type: route.DelayedMessage, Arguments: delaying(route.Fanout)},
		PutExchange{Name: "e1", Type: route.DelayedMessage, Arguments: delaying(route.ConsistentHash)},
		PutExchange{Name: "e2", Type: route.ConsistentHash, Arguments: encodeTable("alternate-exchange", "e0")},
		PutExchange{Name: "c0", Type: route.Deduplicating, Arguments: slices.Concat(drawnCache, encodeTable("alternate-exchange", "e0"))},
		PutExchange{Name: "c1", Type: route.DelayedMessage, Arguments: slices.Concat(drawnCache, delaying(route.Deduplicating))})
	c.Vhost, c.Durable, c.AutoDelete = 1, d.bool("durable"), drawOf(d, "auto-delete", false, false, true)
	return &c
}

func (d drawer) pluginExchangeName() string {
	names := []string{"amq.fanout"}
	for _, e := range d.m.exchanges {
		if e.number > 8 && e.vhost.number == 1 {
			names = append(names, e.name)
		}
	}
	return drawOf(d, "exchange name", names...)
}

func (d drawer) pluginPublish() *Publish {
	p := d.publish()
	identity := encodeTable("x-deduplication-header", drawOf(d, "identity", "1", "1", "2", "3"))
	p.Properties = properties(slices.Concat(identity, drawOf(d, "more", nil, drawnDelay, drawnDelay, drawnTTL)), 2)
	if drawOf(d, "through an exchange", true, true, false) {
		p.Vhost, p.Exchange = 1, d.pluginExchangeName()
	}
	return p
}

// pluginCommand draws a command that mostly concerns the plugins' features, before and after the
// feature level that introduces them.
func (d drawer) pluginCommand() Command {
	if d.m.featureLevel < 3 && d.bool("raise") {
		return d.raise()
	}
	switch drawOf(d, "plugin command", "publish", "bind", "exchange", "queue", "publish", "bind", "release", "setting",
		"settle", "dead letter", "transaction", "move", "delete", "other", "other") {
	case "exchange":
		return d.pluginExchange()
	case "queue":
		return &PutQueue{Vhost: 1, Name: d.queueName(), Durable: true,
			Arguments: slices.Concat(drawOf(d, "arguments", nil, drawnDead, d.limits()), drawnQueued)}
	case "bind":
		b := &PutBinding{Vhost: 1, Source: d.pluginExchangeName(), Key: drawOf(d, "weight", drawnWeights...),
			Kind: ToExchange, Destination: d.pluginExchangeName()}
		if len(d.m.queues) > 0 && drawOf(d, "to a queue", true, true, false) {
			b.Kind, b.Destination = ToQueue, drawOf(d, "queue", d.m.queues...).name
		}
		return b
	case "setting":
		if d.m.featureLevel >= 3 {
			return d.vhostSettings()
		}
	case "release":
		return d.release()
	case "settle":
		return d.settle()
	case "dead letter":
		return d.deadLetter()
	case "transaction":
		return &Transaction{Operations: []Command{d.pluginPublish(), d.settle(), d.pluginPublish()}}
	case "move":
		c := d.move()
		for i := range c.Messages {
			c.Messages[i].Message.Exchange = d.pluginExchangeName()
		}
		return c
	case "delete":
		return &DeleteExchange{Vhost: 1, Name: d.pluginExchangeName()}
	case "other":
		// The model does not combine policies with the plugin's deduplication.
		if c := d.command(); OpcodeOf(c) != OpPutPolicy {
			return c
		}
	}
	return d.pluginPublish()
}

// TestPluginsEqualModel is TestMachineEqualsModel with histories that mostly use hash routing,
// delaying exchanges and the deduplication plugin's modes.
func TestPluginsEqualModel(t *testing.T) {
	var reached counters
	for range scaled(2, 8) {
		rapid.Check(t, func(t *rapid.T) { playAgainstModel(t, &reached, drawer.pluginCommand) })
		advanceSeed(t)
	}
	if reached.deduplicated == 0 || reached.released == 0 || reached.delayedDiscarded == 0 {
		t.Errorf("no history deduplicated, released and discarded messages: %+v", reached)
	}
}
