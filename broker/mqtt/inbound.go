package mqtt

import (
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// answer is what a PUBLISH or PUBREL gets once the earlier ones have had theirs.
type answer struct {
	kind     mqtt.Type // Puback, Pubrec or Pubcomp
	id       uint16
	resolved bool
	repeated bool // it repeats a QoS 2 publish, whose outcome it shares
	reason   mqtt.Reason
	text     string
}

// inboundID is the state of a QoS 2 publish.
type inboundID struct {
	stored   bool // it has had a successful PUBREC
	released bool // its PUBREL has arrived
}

// inbound acknowledges a client's publishes in their order.
type inbound struct {
	*writer
	steps *steps

	answers  []answer
	answered uint64               // the token before that of answers[0]
	ids      map[uint16]inboundID // of QoS 2 publishes, until their PUBCOMP
	unacked  int                  // QoS 1 publishes
	resumed  int                  // IDs from earlier connections, which a client may not count towards its quota
}

func (in *inbound) resume(ids []uint64) {
	in.ids, in.resumed = map[uint16]inboundID{}, len(ids)
	for _, id := range ids {
		in.ids[uint16(id)] = inboundID{stored: true}
	}
}

// excess returns the bytes for the packet IDs beyond receiveMaximum.
func (in *inbound) excess() int { return 16 * max(len(in.ids)-receiveMaximum, 0) }

// add registers a publish and returns its token, or 0 if it must not be published.
func (in *inbound) add(p *mqtt.Packet) (token uint64, err error) {
	a := answer{kind: mqtt.Puback, id: p.ID}
	switch state, known := in.ids[p.ID]; {
	case len(in.answers) > 2*(in.unacked+len(in.ids))+receiveMaximum:
		return 0, mqtt.Errorf(mqtt.ReceiveMaximumExceeded, "too many repeated publishes are unacknowledged")
	case p.QoS == 2 && state.released:
		return 0, mqtt.Errorf(mqtt.ProtocolError, "packet ID %d was used again before its PUBCOMP", p.ID)
	case p.QoS == 2 && known:
		in.answers = append(in.answers, answer{kind: mqtt.Pubrec, id: p.ID, resolved: true, repeated: true})
		in.flush()
		return 0, nil
	case in.version == mqtt.V5 && p.QoS == 2 && len(in.ids) >= maxUnreleased+in.resumed:
		return 0, mqtt.Errorf(mqtt.ReceiveMaximumExceeded, "more than %d QoS 2 publishes are unfinished", maxUnreleased)
	case p.QoS == 2:
		a.kind, in.ids[p.ID] = mqtt.Pubrec, inboundID{}
	default:
		in.unacked++
	}
	in.answers = append(in.answers, a)
	return in.answered + uint64(len(in.answers)), nil
}

// resolve sets the outcome of a publish.
func (in *inbound) resolve(token uint64, reason mqtt.Reason, text string) {
	a := &in.answers[token&^frontend.Returned-in.answered-1]
	a.resolved, a.reason, a.text = true, reason, text
	in.flush()
}

// release handles PUBREL, which must not overtake its publish.
func (in *inbound) release(id uint16) {
	if state, known := in.ids[id]; !known {
		in.send(&mqtt.Packet{Type: mqtt.Pubcomp, ID: id, Reason: mqtt.PacketIDNotFound})
	} else if !state.released {
		in.ids[id] = inboundID{stored: state.stored, released: true}
		in.answers = append(in.answers, answer{kind: mqtt.Pubcomp, id: id, resolved: true})
		in.flush()
	}
}

// complete frees packet IDs that the session no longer records.
func (in *inbound) complete(ids []uint64) {
	for _, id := range ids {
		delete(in.ids, uint16(id))
		in.send(&mqtt.Packet{Type: mqtt.Pubcomp, ID: uint16(id)})
	}
}

func (in *inbound) flush() {
	for len(in.answers) > 0 && in.answers[0].resolved {
		a := in.answers[0]
		in.answers, in.answered = in.answers[1:], in.answered+1
		switch state := in.ids[a.id]; {
		case a.kind == mqtt.Pubcomp:
			in.steps.Released = append(in.steps.Released, uint64(a.id))
			continue
		case a.kind == mqtt.Puback:
			in.unacked--
		case a.repeated && !state.stored:
			a.reason = mqtt.UnspecifiedError
		case a.reason < mqtt.UnspecifiedError:
			in.ids[a.id] = inboundID{stored: true, released: state.released}
		case !state.released:
			delete(in.ids, a.id)
		}
		in.explain(mqtt.Packet{Type: a.kind, ID: a.id, Reason: a.reason}, a.text)
	}
}
