package command

import (
	"github.com/warrenmq/warren/fsm/internal/base/wire"
)

// RecordClient creates or changes the record of a session that its client resumes itself, without a
// holder. It creates the record only if Verifier is set, and has no effect on a holder's session.
type RecordClient struct {
	Session  Session
	Verifier []byte   // identifies the client's secret, login and vhost; ignored if the record exists
	Put      []Source // each replaces the source with the same queue
	Delete   []uint64 // queues whose sources are removed, after Put
}

// Source is a queue from which a client's session receives messages. A new leader holds the queue
// until the client has reported its deliveries.
type Source struct {
	Queue        uint64
	Key          []byte // authenticates the tickets of the deliveries
	Fence, Order uint64 // when the session's consumers joined, relative to those of other sessions
	Exclusive    bool   // the session may have an exclusive consumer
	// Kept lists the deliveries that the session held when it last resumed, whose tickets have an
	// earlier key. It is ascending by sequence.
	Kept []KeptDelivery
}

// KeptDelivery identifies a delivery by its message and that message's count of requeues (rule 28).
type KeptDelivery struct {
	Sequence uint64
	Requeues uint32
}

func (RecordClient) opcode() Opcode { return OpRecordClient }

func (c RecordClient) appendTo(b []byte) []byte {
	b = wire.AppendBin(appendSession(wire.AppendArray(b, 5), c.Session), c.Verifier)
	b = wire.AppendArray(b, len(c.Put))
	for _, s := range c.Put {
		b = wire.AppendBin(wire.AppendUint(wire.AppendArray(b, 6), s.Queue), s.Key)
		b = wire.AppendBool(wire.AppendUint(wire.AppendUint(b, s.Fence), s.Order), s.Exclusive)
		b = wire.AppendArray(b, len(s.Kept))
		for _, k := range s.Kept {
			b = wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 2), k.Sequence), uint64(k.Requeues))
		}
	}
	b = wire.AppendArray(b, len(c.Delete))
	for _, queue := range c.Delete {
		b = wire.AppendUint(b, queue)
	}
	return b
}

func decodeRecordClient(d *Decoder) Command {
	d.ExpectArray(5)
	c := &RecordClient{Session: d.session(), Verifier: d.Bin()}
	for n := d.Array(); n > 0 && !d.Failed(); n-- {
		d.ExpectArray(6)
		s := Source{Queue: d.Uint(), Key: d.Bin(), Fence: d.Uint(), Order: d.Uint(), Exclusive: d.Bool()}
		for n := d.Array(); n > 0 && !d.Failed(); n-- {
			d.ExpectArray(2)
			s.Kept = append(s.Kept, KeptDelivery{Sequence: d.Uint(), Requeues: d.Uint32()})
		}
		c.Put = append(c.Put, s)
	}
	for n := d.Array(); n > 0 && !d.Failed(); n-- {
		c.Delete = append(c.Delete, d.Uint())
	}
	return c
}
