//go:build clients

package mqtt

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/warrenmq/warren/protocol/mqtt"
)

// referenceSettings remove the differences for which Mosquitto has a setting.
const referenceSettings = `
# Warren keeps QoS 0 messages for an offline session.
queue_qos0_messages true
# Warren sends 100 unacknowledged messages instead of 20.
max_inflight_messages 100
# Warren uses the highest QoS of overlapping subscriptions, not the first. See mergeOverlapping.
allow_duplicate_messages true
set_tcp_nodelay true`

// reference makes up for each deliberate difference on Mosquitto's side.
type reference struct {
	*side
	merged map[deliveryKey]delivery
}

type deliveryKey struct {
	client string
	id     uint16
}

func newReference(mosquitto *side) *reference {
	// Mosquitto 2.0.11 reports success for any UNSUBSCRIBE below a first level with $ that nobody uses.
	mosquitto.wills.subscribe(mqtt.Filter{Text: "$t/unused"})
	return &reference{mosquitto, map[deliveryKey]delivery{}}
}

// publishWillAtTakeover closes the old connection first. Mosquitto 2.0.11 would discard its will if the
// session continues, although it has sent no DISCONNECT (MQTT-3.1.2-8).
func (r *reference) publishWillAtTakeover(s step) {
	if old := r.clients[s.client]; s.packet.Type == mqtt.Connect && !s.packet.Login.CleanStart && old != nil && old.login.Will != nil {
		r.disconnect(s.client, mqtt.Packet{})
	}
}

// replaceOptions makes each subscription anew. When Mosquitto 2.0.11 replaces one, it keeps the old
// No Local and Retain As Published (MQTT-3.8.4-3).
func (r *reference) replaceOptions(s step) {
	if s.packet.Type != mqtt.Subscribe || s.version != mqtt.V5 {
		return
	}
	for _, f := range s.packet.Filters {
		f.RetainHandling = 2
		s.packet.Filters = []mqtt.Filter{f}
		r.clients[s.client].request(mqtt.Packet{Type: mqtt.Unsubscribe, Filters: s.packet.Filters})
		r.clients[s.client].request(s.packet)
	}
}

// mergeOverlapping replaces Mosquitto's copy for each matching subscription with a single one, which has
// the highest QoS and all identifiers. It acknowledges the others.
func (r *reference) mergeOverlapping(x *connection, s step, copies []delivery) (merged []delivery) {
	for _, d := range copies {
		i := slices.IndexFunc(merged, func(m delivery) bool { return m.Topic == d.Topic && bytes.Equal(m.Payload, d.Payload) })
		if d.Dup {
			first := r.merged[deliveryKey{x.login.ClientID, d.ID}]
			d.Retain, d.subscriptions = first.Retain, first.subscriptions
		}
		if i < 0 || d.Dup || s.packet.Type == mqtt.Subscribe { // both send retained messages for each filter
			merged = append(merged, d)
			continue
		}
		m := &merged[i]
		if d.QoS > m.QoS {
			*m, d = d, *m
		}
		m.Retain, m.subscriptions = m.Retain || d.Retain, append(m.subscriptions, d.subscriptions...)
		x.acknowledge(d.QoS, d.ID)
	}
	for _, m := range merged {
		r.merged[deliveryKey{x.login.ClientID, m.ID}] = m
	}
	return merged
}

// backlog tracks whether a client has changed its subscriptions while messages were waiting. Warren sends
// those with the new options, and Mosquitto with the old ones.
type backlog struct{ waiting, changed bool }

// noteChange also keeps a new No Local from applying to waiting messages.
func (b *backlog) noteChange(s *step) {
	for i := 0; b.waiting && i < len(s.packet.Filters); i++ {
		b.changed, s.packet.Filters[i].NoLocal = true, false
	}
}

// withoutChangedOptions keeps only the topics and payloads of such a backlog.
func (b *backlog) withoutChangedOptions(s step, client int, got []delivery) []delivery {
	waiting := s.unacknowledged && slices.ContainsFunc(got, func(d delivery) bool { return d.QoS > 0 })
	if s.packet.Type != mqtt.Connect || s.client != client {
		b.waiting = b.waiting || waiting
		return got
	}
	if b.changed {
		for i, d := range got {
			got[i] = delivery{Packet: mqtt.Packet{Message: mqtt.Message{Topic: d.Topic, Payload: d.Payload}}}
		}
		slices.SortFunc(got, func(a, b delivery) int { return cmp.Compare(a.String(), b.String()) })
	}
	*b = backlog{waiting, waiting && b.changed}
	return got
}

// inComparableOrder removes the order between QoS levels, and that of adjacent retained messages on
// different topics. The standard defines neither.
func inComparableOrder(all []delivery) []delivery {
	slices.SortStableFunc(all, func(a, b delivery) int { return cmp.Compare(a.QoS, b.QoS) })
	for start, end := 0, 1; end <= len(all); end++ {
		if end == len(all) || !all[start].Retain || !all[end].Retain || all[start].QoS != all[end].QoS {
			slices.SortStableFunc(all[start:end], func(a, b delivery) int { return cmp.Compare(a.Topic, b.Topic) })
			start = end
		}
	}
	return all
}
