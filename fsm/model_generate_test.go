package fsm

import (
	"bytes"
	"slices"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// Flags of the AMQP 0-9-1 basic properties that tests set.
const (
	headersFlag      = 1 << 13
	deliveryModeFlag = 1 << 12
	priorityFlag     = 1 << 11
	expirationFlag   = 1 << 8
)

// drawer draws random commands, most of which refer to objects that exist in the model.
type drawer struct {
	*rapid.T
	m *model
}

func drawOf[T any](d drawer, what string, list ...T) T {
	return rapid.SampledFrom(list).Draw(d.T, what)
}

func (d drawer) vhost() uint64 {
	list := []uint64{1}
	for _, v := range d.m.vhosts {
		list = append(list, v.number, v.number)
	}
	return drawOf(d, "vhost", append(list, 9999)...)
}

func (d drawer) queue() uint64 {
	list := []uint64{9999}
	for _, q := range d.m.queues {
		list = append(list, q.number, q.number, q.number)
	}
	return drawOf(d, "queue", list...)
}

func (d drawer) queueName() string {
	return drawOf(d, "queue name", "q0", "q1", "q2", "x0", "x1", "a0", "t0", "k0")
}

func (d drawer) exchangeName() string {
	return drawOf(d, "exchange name", "e0", "e1", "e2", "e3", "amq.topic", "amq.fanout", "amq.headers", "amq.direct", "")
}

func (d drawer) key() string {
	return drawOf(d, "key", "a", "a.b", "a.b.c", "#", "*", "a.*", "#.c", "a.#.c", "*.*", "#.#", "", "q0", "q1", "x0", "k0")
}

func (d drawer) session() Session {
	return Session{Term: rapid.Uint64Range(1, d.m.term).Draw(d.T, "session term"), Number: rapid.Uint64Range(1, 3).Draw(d.T, "session")}
}

func (d drawer) runs() (runs []Run) {
	at := uint64(0)
	for range rapid.IntRange(0, 3).Draw(d.T, "runs") {
		at += rapid.Uint64Range(0, 12).Draw(d.T, "gap")
		to := at + rapid.Uint64Range(0, 9).Draw(d.T, "length")
		runs = append(runs, Run{From: at, To: to})
		at = to + 1
	}
	return runs
}

func (d drawer) bool(what string) bool { return rapid.Bool().Draw(d.T, what) }

func (d drawer) arguments() []byte {
	return drawOf(d, "arguments", nil, nil, encodeTable("x-match", "any", "h", "1", "g", "2"), encodeTable("h", "1"), encodeTable("g", "2", "x-match", "any", "h", "1"), encodeTable("x-match", "all", "h", nil),
		encodeTable("x-match", "any-with-x", "x-h", "1"), encodeTable("x-match", "all-with-x", "x-h", "1", "h", "1"), encodeTable("x-match", "neither"))
}

func (d drawer) binding() *PutBinding {
	b := &PutBinding{Vhost: d.vhost(), Source: d.exchangeName(), Key: d.key(), Arguments: d.arguments(), Session: d.session()}
	if d.bool("to exchange") {
		b.Kind, b.Destination = ToExchange, d.exchangeName()
	} else {
		b.Destination = d.queueName()
	}
	return b
}

func (d drawer) publish() *Publish {
	p := &Publish{Vhost: d.vhost(), Exchange: d.exchangeName(), RoutingKey: d.key(),
		Properties: properties(drawOf(d, "headers", nil, encodeTable("h", "1"), encodeTable("g", "2", "x-h", "1"), encodeTable("h", "3"),
			append(encodeTable("h", "1"), drawnCC...), append(bytes.Clone(drawnBCC), encodeTable("h", "1")...), append(bytes.Clone(drawnBCC), drawnCC...), encodeTable("CC", "text"), drawnDelay, drawnDelay, append(bytes.Clone(drawnBCC), drawnDelay...), encodeTable("x-delay", int8(-9))), drawOf[byte](d, "mode", 0, 1, 2, 2)),
		Body: make([]byte, drawOf(d, "size", 0, 1, 20, 300))}
	if priority := drawOf(d, "priority", -1, -1, 0, 3, 4, 9, 200); priority >= 0 {
		p.Properties[0] |= priorityFlag >> 8
		p.Properties = append(p.Properties, byte(priority))
	}
	if len(d.m.queues) > 0 && drawOf(d, "to a queue", 0, 1, 1) == 1 {
		q := rapid.SampledFrom(d.m.queues).Draw(d.T, "reached")
		p.Vhost, p.Exchange, p.RoutingKey = q.vhost.number, "", q.name
	}
	for i := range p.Body {
		p.Body[i] = byte(i) ^ byte(d.m.index)
	}
	if drawOf(d, "producer", 0, 1) == 1 {
		p.Producer = []byte(drawOf(d, "producer", "p0", "p1"))
		p.Sequence = drawOf[uint64](d, "base", 0, 0, 0, 70_000, 140_000) + rapid.Uint64Range(0, 20).Draw(d.T, "sequence")
	}
	if drawOf(d, "upload", 0, 0, 1) == 1 {
		p.Session, p.Upload, p.Body = d.session(), 1, []byte{}
		for key, body := range d.m.uploads {
			if d.m.totals[key] == uint64(len(body)) && len(d.m.uploads) == 1 {
				p.Session, p.Upload = key.session, key.number
			}
		}
	}
	return p
}

func (d drawer) settle() *Settle {
	c := &Settle{Queue: d.queue(), Kind: drawOf(d, "kind", Acknowledge, Reject, Return, Return, Unclaim), Runs: d.runs()}
	if q := d.m.queueByNumber(c.Queue); q != nil && len(q.live) > 0 && d.bool("live") {
		from := q.live[rapid.IntRange(0, min(2, len(q.live)-1)).Draw(d.T, "which")].Sequence
		c.Runs = []Run{{From: from, To: from + rapid.Uint64Range(0, 3).Draw(d.T, "length")}}
	}
	return c
}

func (d drawer) part() *BodyPart {
	s := d.session()
	c := &BodyPart{Session: s, Upload: rapid.Uint64Range(0, 2).Draw(d.T, "upload"), Total: 20, Bytes: make([]byte, drawOf(d, "part", 0, 10, 20, 20, 30))}
	if have, ok := d.m.uploads[modelUpload{s, c.Upload}]; ok && drawOf(d, "wrong", 0, 0, 0, 1) == 0 {
		c.Offset = uint64(len(have))
	}
	return c
}

func (d drawer) queueArguments() []byte {
	return drawOf(d, "arguments", nil, nil, d.limits(), d.limits(), d.limits(), drawnOnce, drawnOnce, drawnEver, drawnPlain, encodeTable("x-queue-type", "quorum"), encodeTable("x-queue-type", "classic"),
		encodeTable("x-expires", int32(40)), encodeTable("x-queue-type", "quorum", "x-expires", int32(40)), drawnDead, drawnDead, drawnKept, drawnLevels, drawnRetry, drawnRetry)
}

// topology draws a set of queues bound to amq.fanout, so that later commands have something to act
// on.
func (d drawer) topology() (commands []Command) {
	for _, q := range []PutQueue{{Name: "q0", Arguments: drawnDead}, {Name: "q1", Arguments: drawnKept}, {Name: "k0", Arguments: d.queueArguments()}, {Name: "q2", Arguments: drawnRetry}, {Name: "x0", Arguments: drawnOnce}} {
		q.Vhost, q.Durable = 1, true
		commands = append(commands, &q, &PutBinding{Vhost: 1, Source: "amq.fanout", Destination: q.Name})
	}
	return commands
}

// command draws any command except Audit. Publishes are the most frequent.
func (d drawer) command() Command {
	switch rapid.IntRange(0, 66).Draw(d.T, "command") {
	case 0:
		return &PutVhost{Name: drawOf(d, "vhost name", "v1", "v2")}
	case 1:
		return &DeleteVhost{Name: drawOf(d, "vhost name", "v1", "v2", "none")}
	case 2, 3, 4:
		c := &PutExchange{Vhost: d.vhost(), Name: d.exchangeName(), Type: drawOf(d, "type", route.Direct, route.Fanout, route.Topic, route.Topic, route.Headers, route.DelayedMessage, route.DelayedMessage, "odd"),
			Durable: d.bool("durable"), AutoDelete: drawOf(d, "auto-delete", false, false, true), Internal: drawOf(d, "internal", false, false, false, true)}
		if d.bool("alternate") {
			c.Arguments = encodeTable("alternate-exchange", drawOf(d, "alternate", "e0", "e1", "amq.fanout", "none"))
		} else {
			c.Arguments = drawOf(d, "window", nil, nil, drawnOnce, drawnEver, drawnPlain)
		}
		if inner := drawOf(d, "inner", "", route.Fanout, route.Fanout, route.Topic, route.Direct, route.Headers, route.DelayedMessage, "odd"); inner != "" {
			c.Arguments = slices.Concat(c.Arguments, encodeTable("x-delayed-type", inner))
		}
		return c
	case 5:
		return &DeleteExchange{Vhost: d.vhost(), Name: d.exchangeName(), IfUnused: d.bool("if-unused")}
	case 6, 7, 8, 9:
		return &PutQueue{Vhost: d.vhost(), Name: d.queueName(), Durable: drawOf(d, "durable", true, true, false),
			AutoDelete: drawOf(d, "auto-delete", false, false, true), Exclusive: drawOf(d, "exclusive", false, false, true), Owner: d.session(),
			Arguments: d.queueArguments()}
	case 10:
		c := &DeleteQueue{Vhost: d.vhost(), Name: d.queueName(), IfEmpty: d.bool("if-empty"), Held: d.runs(), Session: d.session()}
		if d.bool("numbered") {
			c.Number = d.queue()
		}
		return c
	case 11, 12, 13, 14, 15, 16:
		return d.binding()
	case 17:
		c := DeleteBinding(*d.binding())
		if len(d.m.bindings) > 0 && d.bool("existing") {
			b := rapid.SampledFrom(d.m.bindings).Draw(d.T, "binding")
			c = DeleteBinding{Vhost: b.source.vhost.number, Source: b.source.name, Key: b.key, Arguments: b.arguments, Session: c.Session}
			if b.queue != nil {
				c.Destination = b.queue.name
			} else {
				c.Kind, c.Destination = ToExchange, b.exchange.name
			}
		}
		return &c
	case 18:
		return &Purge{Queue: d.queue(), Held: d.runs()}
	case 19, 20:
		t := &Transaction{}
		for range rapid.IntRange(0, 4).Draw(d.T, "operations") {
			if d.bool("publish") {
				t.Operations = append(t.Operations, d.publish())
			} else {
				t.Operations = append(t.Operations, d.settle())
			}
		}
		return t
	case 21:
		return &ClientGone{Session: d.session()}
	case 22:
		return &LeaderStarted{Leader: drawOf(d, "leader", "n1", "n2"), Cold: d.bool("cold"), Boots: d.boots()}
	case 23:
		return &MemberBoots{Boots: d.boots()}
	case 24:
		return &DropExclusive{Limit: rapid.Uint32Range(0, 3).Draw(d.T, "limit")}
	case 25:
		return &DropTransient{Limit: rapid.Uint32Range(0, 8).Draw(d.T, "limit")}
	case 26, 27:
		return &ConsumerPresence{Queue: d.queue(), Present: d.bool("present")}
	case 28:
		if d.bool("use") {
			return &UseQueue{Queue: d.queue()}
		}
		return &DeleteUnused{Queue: d.queue(), Since: rapid.Int64Range(0, max(d.m.clock, 0)).Draw(d.T, "since")}
	case 29, 30, 31:
		return d.part()
	case 32:
		return &DropUpload{Session: d.session(), Upload: rapid.Uint64Range(0, 2).Draw(d.T, "upload")}
	case 43, 44:
		if d.bool("all") {
			return &Expire{Queue: d.queue(), Runs: []Run{{From: 1, To: 1000}}}
		}
		return &Expire{Queue: d.queue(), Runs: d.runs()}
	case 45, 46, 47, 48:
		return d.deadLetter()
	case 49, 50:
		return d.move()
	case 66:
		c := &PutLimit{Vhost: d.vhost(), Name: drawOf(d, "limit", "max-queues", "max-queues", "max-exchanges", "max-bindings", "max-channels", "max-connections", "max-publish-rate"), Value: drawOf[int64](d, "value", -1, 1, 3, 6, 9)}
		if d.bool("of bytes") {
			c.Name, c.Value = "max-bytes", drawOf[int64](d, "bytes", -1, 0, 20, 320, 321, 700)
		}
		if d.bool("of a user") {
			c.Vhost, c.User = 0, drawOf(d, "user", "u", "v")
		}
		return c
	case 62, 63, 64, 65:
		return d.policy()
	case 51:
		return &DeleteMessages{Queue: d.queue(), Runs: d.runs()}
	case 52, 53, 54, 55:
		return d.release()
	case 56, 57, 58, 59, 60:
		return d.claim()
	case 61:
		return &Trim{Queue: d.queue(), Limit: 3}
	case 33:
		return &Mark{Queue: d.queue(), Upto: rapid.Uint64Range(0, 60).Draw(d.T, "upto")}
	case 34:
		if d.bool("raise") {
			return d.raise()
		}
		return &FoundCluster{ID: drawOf(d, "cluster", "c1", "c2")}
	case 39, 40, 41:
		return d.guardCommand()
	case 38:
		return d.access()
	case 35, 36, 37:
		return d.settle()
	}
	return d.publish()
}

var drawnLevels = encodeTable("x-max-priority", int8(4))

// Arguments of queues that dead-letter to amq.fanout.
var (
	drawnDead  = encodeTable("x-dead-letter-exchange", "amq.fanout", "x-message-ttl", int32(30), "x-delivery-limit", int32(0))
	drawnRetry = encodeTable("x-dead-letter-exchange", "amq.fanout", "x-delayed-retry-min", int32(10), "x-delayed-retry-max", int32(70), "x-delayed-retry-multiplier", int8(2))
	drawnKept  = encodeTable("x-dead-letter-exchange", "amq.fanout", "x-dead-letter-strategy", "at-least-once", "x-overflow", "reject-publish")
)

func (d drawer) deadLetter() Command {
	for _, q := range slices.Concat(d.m.draining, d.m.queues) {
		if len(q.dying) > 0 && d.bool("this") {
			x := rapid.SampledFrom(q.dying).Draw(d.T, "dying")
			return &DeadLetter{Queue: q.number, Sequence: x.Sequence, Deaths: x.Deaths,
				Message: Publish{Exchange: x.Exchange, RoutingKey: x.RoutingKey, Properties: x.Properties, Body: x.Body}}
		}
	}
	c := &DeadLetter{Queue: d.queue(), Sequence: rapid.Uint64Range(0, 9).Draw(d.T, "sequence"), Message: *d.publish()}
	for _, q := range slices.Concat(d.m.draining, d.m.queues) {
		for _, x := range q.dying {
			if q.number == c.Queue && x.Sequence == c.Sequence { // a leader sends the stored message, never random contents
				c.Deaths, c.Message.Exchange, c.Message.RoutingKey, c.Message.Properties = x.Deaths, x.Exchange, x.RoutingKey, x.Properties
			}
		}
	}
	return c
}

func (d drawer) boots() (boots []MemberBoot) {
	for range rapid.IntRange(0, 2).Draw(d.T, "boots") {
		boots = append(boots, MemberBoot{Server: drawOf(d, "server", "n1", "n2", "n3"), Boot: [16]byte{drawOf[byte](d, "boot", 1, 2)}})
	}
	return boots
}
