package mqttcheck

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/protocol/mqtt"
)

// session is the state that the standard requires a client to keep between connections.
type session struct {
	lastID   uint16
	inFlight []mqtt.Packet   // each a PUBLISH or a PUBREL, in the order for repeating them
	received map[uint16]bool // QoS 2 deliveries that await their PUBREL
}

// maxPacketID is low, so that an ID that the broker fails to release soon suppresses a message.
const maxPacketID = 2 * window

func (s *session) find(id uint16) int {
	return slices.IndexFunc(s.inFlight, func(p mqtt.Packet) bool { return p.ID == id })
}

// publish returns the packet for a message of QoS 1 or 2.
func (s *session) publish(m mqtt.Message) mqtt.Packet {
	for used := true; used; used = s.find(s.lastID) >= 0 {
		s.lastID = s.lastID%maxPacketID + 1
	}
	s.inFlight = append(s.inFlight, mqtt.Packet{Type: mqtt.Publish, ID: s.lastID, Message: m, Dup: true})
	return mqtt.Packet{Type: mqtt.Publish, ID: s.lastID, Message: m}
}

// step is the effect of a packet from the broker.
type step struct {
	reply               mqtt.Type // with the same packet ID, or 0
	delivered, accepted *mqtt.Message
}

func (s *session) handle(p *mqtt.Packet) (st step, err error) {
	switch {
	case p.Type == mqtt.Publish && p.QoS == 1:
		return step{reply: mqtt.Puback, delivered: &p.Message}, nil
	case p.Type == mqtt.Publish && p.QoS == 2:
		if st.reply = mqtt.Pubrec; !s.received[p.ID] {
			s.received[p.ID], st.delivered = true, &p.Message
		}
		return st, nil
	case p.Type == mqtt.Pubrel:
		delete(s.received, p.ID)
		return step{reply: mqtt.Pubcomp}, nil
	}
	i := slices.IndexFunc(s.inFlight, func(sent mqtt.Packet) bool { return answerTo(&sent) == p.Type })
	if i < 0 || s.inFlight[i].ID != p.ID {
		return st, fmt.Errorf("%s %d is unexpected or out of order", p.Type, p.ID)
	}
	m := s.inFlight[i].Message
	s.inFlight = slices.Delete(s.inFlight, i, i+1)
	switch {
	case p.Type == mqtt.Pubcomp:
		return st, nil
	case p.Reason >= mqtt.UnspecifiedError:
		return st, fmt.Errorf("message %s was refused with %s", m.Payload, describe(p))
	case p.Type == mqtt.Pubrec:
		s.inFlight, st.reply = append(s.inFlight, mqtt.Packet{Type: mqtt.Pubrel, ID: p.ID}), mqtt.Pubrel
	}
	st.accepted = &m
	return st, nil
}

func answerTo(p *mqtt.Packet) mqtt.Type {
	switch {
	case p.Type == mqtt.Pubrel:
		return mqtt.Pubcomp
	case p.QoS == 2:
		return mqtt.Pubrec
	}
	return mqtt.Puback
}

func describe(p *mqtt.Packet) string {
	text, _ := p.Properties.Bytes(mqtt.ReasonString)
	return fmt.Sprintf("%s 0x%02x %q", p.Type, p.Reason, text)
}
