//go:build clients

package mqtt

import (
	"fmt"
	"math/rand/v2"

	"github.com/warrenmq/warren/protocol/mqtt"
)

const (
	sequenceClients = 3
	sequenceSteps   = 60
)

// step is one action of a client.
type step struct {
	client  int
	version mqtt.Version
	packet  mqtt.Packet // without a type, the client closes its socket
	expiry  uint32      // of a CONNECT, in seconds

	unacknowledged bool // no client acknowledges the deliveries of this step on their connection
}

func (s step) String() string {
	p, what := s.packet, "closes its socket"
	switch p.Type {
	case mqtt.Connect:
		what = fmt.Sprintf("CONNECT level %d, clean %t, expiry %d", s.version, p.Login.CleanStart, s.expiry)
		if will := p.Login.Will; will != nil {
			what += fmt.Sprint(", will ", deliveryOf(mqtt.Packet{Message: *will}))
		}
	case mqtt.Publish:
		what = fmt.Sprint("PUBLISH ", deliveryOf(p))
	case mqtt.Subscribe, mqtt.Unsubscribe:
		what = fmt.Sprintf("%v %+v, ID %v", p.Type, p.Filters, deliveryOf(p).subscriptions)
	case mqtt.Disconnect:
		what = fmt.Sprintf("DISCONNECT %#x", byte(p.Reason))
	}
	if s.unacknowledged {
		what += "; deliveries stay unacknowledged"
	}
	return fmt.Sprintf("client %d %s", s.client, what)
}

// The second level of every topic is the seed, so that sequences can share a broker.
const willTopic = "t/%d/will"

var (
	topics  = []string{"t/%d/a", "t/%d/a/b", "t/%d/a/", "t/%d/a.b", "t/%d/*", "$t/%d/a"}
	filters = []string{"t/%d/a", "t/%d/a/b", "t/%d/*", "t/%d/+", "t/%d/a/+", "t/%d/a/#", "t/%d/#", "+/%d/a", "$t/%d/#"}
)

// generator makes the steps of a seed. No two of its messages have the same topic and payload.
type generator struct {
	*rand.Rand
	seed      uint64
	versions  [sequenceClients]mqtt.Version
	connected [sequenceClients]bool
	messages  int
	emptied   map[string]bool // by topic
}

func newGenerator(seed uint64) *generator {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), seed: seed, emptied: map[string]bool{}}
	for i := range g.versions {
		g.versions[i] = min(mqtt.V31+mqtt.Version(g.IntN(4)), mqtt.V5)
	}
	return g
}

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g *generator) pick(formats ...string) string {
	return fmt.Sprintf(formats[g.IntN(len(formats))], g.seed)
}

func (g *generator) next() step {
	s := step{client: g.IntN(sequenceClients), unacknowledged: g.oneIn(4)}
	s.version = g.versions[s.client]
	p, v5 := &s.packet, s.version == mqtt.V5
	switch n := g.IntN(20); {
	case n == 0 || !g.connected[s.client]:
		p.Type, p.Login = mqtt.Connect, &mqtt.Login{ClientID: fmt.Sprintf("s%x-%d", g.seed, s.client), CleanStart: g.oneIn(5)}
		if v5 && !g.oneIn(5) || !v5 && !p.Login.CleanStart {
			s.expiry = 3600
		}
		if g.oneIn(3) {
			p.Login.Will = new(g.message(willTopic))
		}
	case n < 10:
		p.Type, p.Message = mqtt.Publish, g.message(topics...)
	case n < 15:
		p.Type, p.Filters = mqtt.Subscribe, g.filters(v5)
		if v5 && g.oneIn(2) {
			p.Properties = p.Properties.WithUint(mqtt.SubscriptionID, 1+g.Uint32N(1000))
		}
	case n < 17:
		p.Type, p.Filters = mqtt.Unsubscribe, g.filters(false)
	case g.oneIn(2):
		if p.Type = mqtt.Disconnect; v5 && g.oneIn(3) {
			p.Reason = 0x04 // with the will
		}
	}
	g.connected[s.client] = p.Type != 0 && p.Type != mqtt.Disconnect
	return s
}

func (g *generator) message(topics ...string) mqtt.Message {
	g.messages++
	m := mqtt.Message{Topic: g.pick(topics...), QoS: uint8(g.IntN(3)), Retain: g.oneIn(2), Payload: fmt.Append(nil, g.messages)}
	if g.oneIn(8) && !g.emptied[m.Topic] {
		m.Payload, g.emptied[m.Topic] = nil, true
	}
	return m
}

func (g *generator) filters(withOptions bool) (list []mqtt.Filter) {
	for range 1 + g.IntN(2) {
		f := mqtt.Filter{Text: g.pick(filters...), QoS: uint8(g.IntN(3))}
		if withOptions {
			f.NoLocal, f.RetainAsPublished, f.RetainHandling = g.oneIn(3), g.oneIn(3), uint8(g.IntN(3))
		}
		list = append(list, f)
	}
	return list
}
