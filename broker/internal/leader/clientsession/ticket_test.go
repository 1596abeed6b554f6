package clientsession

import (
	"bytes"
	"testing"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

// FuzzTickets checks that a source accepts its own ticket, and no other for the same delivery.
func FuzzTickets(f *testing.F) {
	f.Add(uint64(1), uint64(1), uint32(0), []byte("\x01\x01\x00twelve bytes"))
	f.Add(uint64(1<<63), uint64(1<<63), uint32(1<<31), []byte("\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, queue, sequence uint64, requeues uint32, other []byte) {
		source, delivery := newSource(fsm.Source{Queue: queue}), fsm.KeptDelivery{Sequence: sequence, Requeues: requeues}
		ticket := source.Ticket(new(TicketBuffer), delivery)
		if len(ticket) > native.MaxTicketBytes {
			t.Errorf("the ticket has %d bytes, want at most %d", len(ticket), native.MaxTicketBytes)
		}
		if q, d, ok := ParseTicket(ticket); !ok || q != queue || d != delivery || !NewVerifier(&source.state).Proves(ticket, d) {
			t.Errorf("ticket %x gives queue %d, %+v and %t, or is refused", ticket, q, d, ok)
		}
		if NewVerifier(&newSource(source.state).state).Proves(ticket, delivery) {
			t.Errorf("ticket %x is valid with the next key", ticket)
		}
		if _, d, ok := ParseTicket(other); ok && !bytes.Equal(other, ticket) && NewVerifier(&source.state).Proves(other, d) {
			t.Errorf("ticket %x was not issued, but is valid", other)
		}
	})
}

func BenchmarkTicket(b *testing.B) {
	source, buffer := newSource(fsm.Source{Queue: 1}), new(TicketBuffer)
	b.ReportAllocs()
	for sequence := uint64(0); b.Loop(); sequence++ {
		source.Ticket(buffer, fsm.KeptDelivery{Sequence: sequence})
	}
}
