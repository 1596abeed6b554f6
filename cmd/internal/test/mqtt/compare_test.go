//go:build clients

package mqtt

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/warrenmq/warren/protocol/mqtt"
)

var (
	firstSeed = flag.Uint64("seed", 1, "first seed of the comparison with Mosquitto")
	seedCount = flag.Uint64("seeds", 20, "number of seeds in the comparison with Mosquitto")
)

// mosquittoSequences takes the same random steps on both brokers, and compares the outcome of each.
// differences_test.go has all the exceptions.
func (c cluster) mosquittoSequences() {
	address := c.startMosquitto(referenceSettings)
	for i := range *seedCount {
		seed := *firstSeed + i
		c.Run(fmt.Sprint(seed), func(t *testing.T) {
			c, g, history := c.within(t), newGenerator(seed), ""
			warren, mosquitto := c.newSide(seed, c.plain...), c.newSide(seed, address)
			mosquitto.reference = newReference(mosquitto)
			defer func() {
				if t.Failed() {
					t.Logf("steps of -seed %d -seeds 1, with Mosquitto's outcomes:\n%s", seed, history)
				}
			}()
			for range sequenceSteps {
				s := g.next()
				history += fmt.Sprintln(s)
				want := mosquitto.take(s)
				history += want
				if got := warren.take(s); got != want {
					t.Fatalf("%v\nWarren:\n%sMosquitto:\n%s", s, got, want)
				}
			}
		})
	}
}

// delivery is a PUBLISH. String returns the part that is compared.
type delivery struct {
	mqtt.Packet
	subscriptions []uint32
}

func deliveryOf(p mqtt.Packet) delivery {
	d := delivery{Packet: p}
	for id, value := range p.Properties.All() {
		if id == mqtt.SubscriptionID {
			d.subscriptions = append(d.subscriptions, value.Uint)
		}
	}
	return d
}

func (d delivery) String() string {
	return fmt.Sprintf("%s %q QoS %d, RETAIN %t, DUP %t, IDs %v", d.Topic, d.Payload, d.QoS, d.Retain, d.Dup,
		slices.Compact(slices.Sorted(slices.Values(d.subscriptions))))
}

// side is the clients of one sequence on one broker.
type side struct {
	c         cluster
	addresses []string
	reference *reference // nil for Warren
	wills     *peer
	clients   [sequenceClients]*connection // nil while offline
	backlogs  [sequenceClients]backlog
	steps     int
}

type connection struct {
	*peer
	login *mqtt.Login
}

func (x *connection) markerTopic() string { return "marker/" + x.login.ClientID }

func (c cluster) newSide(seed uint64, addresses ...string) *side {
	return &side{c: c, addresses: addresses, wills: c.observe(addresses[0], fmt.Sprintf(willTopic, seed))}
}

// take applies a step, and returns the broker's answer and the deliveries.
func (b *side) take(s step) string {
	var out strings.Builder
	b.backlogs[s.client].noteChange(&s)
	b.steps++
	if b.reference != nil {
		b.reference.publishWillAtTakeover(s)
		defer b.reference.replaceOptions(s)
	}
	switch s.packet.Type {
	case mqtt.Connect:
		fmt.Fprintln(&out, "  session present:", b.connect(s))
	case mqtt.Disconnect, 0:
		b.disconnect(s.client, s.packet)
	default:
		if reasons := b.clients[s.client].request(s.packet); len(reasons) > 0 {
			fmt.Fprintf(&out, "  reason codes: %d\n", reasons)
		}
	}
	for i := range sequenceClients {
		client := (s.client + i) % sequenceClients // only the publisher's own markers follow a QoS 0 publish
		x := b.clients[client]
		if x == nil {
			continue
		}
		got := x.collect(strconv.Itoa(b.steps))
		if b.reference != nil {
			got = b.reference.mergeOverlapping(x, s, got)
		}
		for _, d := range got {
			if !s.unacknowledged {
				x.acknowledge(d.QoS, d.ID)
			}
		}
		for _, d := range inComparableOrder(b.backlogs[client].withoutChangedOptions(s, client, got)) {
			fmt.Fprintf(&out, "  to client %d: %v\n", client, d)
		}
	}
	return out.String()
}

// collect returns the deliveries that precede a new marker at QoS 0 and one at QoS 1.
func (x *connection) collect(marker string) (got []delivery) {
	for qos := range uint8(2) {
		x.publish(mqtt.Message{Topic: x.markerTopic(), QoS: qos, Payload: []byte(marker)})
	}
	for missing := 2; missing > 0; {
		p := x.receive()
		if p.Topic != x.markerTopic() {
			got = append(got, deliveryOf(p))
			continue
		}
		x.acknowledge(p.QoS, p.ID)
		if string(p.Payload) == marker {
			missing--
		}
	}
	return got
}

func (b *side) connect(s step) (resumed bool) {
	old := b.clients[s.client]
	if old != nil {
		old.publish(mqtt.Message{Topic: "marker", QoS: 1}) // the takeover must not overtake its acknowledgements
	}
	x := &connection{login: s.packet.Login}
	x.peer, resumed = b.c.dial(b.addresses[b.steps%len(b.addresses)], s.version, *x.login, s.expiry)
	if b.clients[s.client] = x; old != nil {
		old.awaitClose()
		b.awaitWill(old)
	}
	if !resumed {
		x.subscribe(mqtt.Filter{Text: x.markerTopic(), QoS: 1})
	}
	return resumed
}

// disconnect ends a connection, with a packet if that has a type.
func (b *side) disconnect(client int, last mqtt.Packet) {
	x := b.clients[client]
	if b.clients[client] = nil; last.Type == mqtt.Disconnect {
		x.send(last)
	} else {
		b.c.check(x.socket.CloseWrite())
	}
	x.awaitClose()
	if last.Type != mqtt.Disconnect || last.Reason != mqtt.Success {
		b.awaitWill(x)
	}
}

func (b *side) awaitWill(x *connection) {
	if x.login.Will != nil {
		will := *x.login.Will
		will.QoS = min(will.QoS, 1)
		b.wills.expect(will)
	}
}
