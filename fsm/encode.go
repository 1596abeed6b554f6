package fsm

import (
	"encoding/binary"
	"math/bits"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/wire"
)

func (PutVhost) opcode() Opcode         { return OpPutVhost }
func (DeleteVhost) opcode() Opcode      { return OpDeleteVhost }
func (PutExchange) opcode() Opcode      { return OpPutExchange }
func (DeleteExchange) opcode() Opcode   { return OpDeleteExchange }
func (PutQueue) opcode() Opcode         { return OpPutQueue }
func (DeleteQueue) opcode() Opcode      { return OpDeleteQueue }
func (PutBinding) opcode() Opcode       { return OpPutBinding }
func (DeleteBinding) opcode() Opcode    { return OpDeleteBinding }
func (Purge) opcode() Opcode            { return OpPurge }
func (Publish) opcode() Opcode          { return OpPublish }
func (Settle) opcode() Opcode           { return OpSettle }
func (Expire) opcode() Opcode           { return OpExpire }
func (DeadLetter) opcode() Opcode       { return OpDeadLetter }
func (Release) opcode() Opcode          { return OpRelease }
func (Transaction) opcode() Opcode      { return OpTransaction }
func (ClientGone) opcode() Opcode       { return OpClientGone }
func (LeaderStarted) opcode() Opcode    { return OpLeaderStarted }
func (LeaderResumed) opcode() Opcode    { return OpLeaderResumed }
func (MemberBoots) opcode() Opcode      { return OpMemberBoots }
func (DropExclusive) opcode() Opcode    { return OpDropExclusive }
func (DropTransient) opcode() Opcode    { return OpDropTransient }
func (ConsumerPresence) opcode() Opcode { return OpConsumerPresence }
func (DeleteUnused) opcode() Opcode     { return OpDeleteUnused }
func (UseQueue) opcode() Opcode         { return OpUseQueue }
func (BodyPart) opcode() Opcode         { return OpBodyPart }
func (DropUpload) opcode() Opcode       { return OpDropUpload }
func (Mark) opcode() Opcode             { return OpMark }
func (Audit) opcode() Opcode            { return OpAudit }
func (FoundCluster) opcode() Opcode     { return OpFoundCluster }

func (PutPolicy) opcode() Opcode    { return OpPutPolicy }
func (DeletePolicy) opcode() Opcode { return OpDeletePolicy }

func (c PutPolicy) appendTo(b []byte) []byte {
	b = wire.AppendString(wire.AppendBool(wire.AppendUint(wire.AppendArray(b, 7), c.Vhost), c.Operator), c.Name)
	b = wire.AppendUint(wire.AppendString(wire.AppendString(b, c.Pattern), c.ApplyTo), uint64(c.Priority))
	return wire.AppendBin(b, c.Definition)
}

func (c DeletePolicy) appendTo(b []byte) []byte {
	return wire.AppendString(wire.AppendBool(wire.AppendUint(wire.AppendArray(b, 3), c.Vhost), c.Operator), c.Name)
}

func (c PutVhost) appendTo(b []byte) []byte { return wire.AppendString(wire.AppendArray(b, 1), c.Name) }
func (c DeleteVhost) appendTo(b []byte) []byte {
	return wire.AppendString(wire.AppendArray(b, 1), c.Name)
}

func (c PutExchange) appendTo(b []byte) []byte {
	b = wire.AppendString(wire.AppendString(wire.AppendUint(wire.AppendArray(b, 7), c.Vhost), c.Name), c.Type)
	return wire.AppendBin(wire.AppendBool(wire.AppendBool(wire.AppendBool(b, c.Durable), c.AutoDelete), c.Internal), c.Arguments)
}

func (c DeleteExchange) appendTo(b []byte) []byte {
	return wire.AppendBool(wire.AppendString(wire.AppendUint(wire.AppendArray(b, 3), c.Vhost), c.Name), c.IfUnused)
}

func (c PutQueue) appendTo(b []byte) []byte {
	b = wire.AppendString(wire.AppendUint(wire.AppendArray(b, 8), c.Vhost), c.Name)
	b = wire.AppendBool(wire.AppendBool(wire.AppendBool(b, c.Durable), c.Exclusive), c.AutoDelete)
	return appendSession(wire.AppendBin(b, c.Arguments), c.Owner)
}

func (c DeleteQueue) appendTo(b []byte) []byte {
	b = wire.AppendString(wire.AppendUint(wire.AppendArray(b, 7), c.Vhost), c.Name)
	b = wire.AppendBool(wire.AppendUint(b, c.Number), c.IfEmpty)
	return appendSession(appendRuns(b, ascending(c.Held)), c.Session)
}

func appendBinding(b []byte, c *PutBinding) []byte {
	b = wire.AppendString(wire.AppendUint(wire.AppendArray(b, 8), c.Vhost), c.Source)
	b = wire.AppendString(wire.AppendString(wire.AppendUint(b, uint64(c.Kind)), c.Destination), c.Key)
	return appendSession(wire.AppendBin(b, c.Arguments), c.Session)
}

func (c PutBinding) appendTo(b []byte) []byte    { return appendBinding(b, &c) }
func (c DeleteBinding) appendTo(b []byte) []byte { return appendBinding(b, (*PutBinding)(&c)) }

func (c Purge) appendTo(b []byte) []byte {
	return appendRuns(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), ascending(c.Held))
}

func (c Publish) appendTo(b []byte) []byte { return c.encode(b) }

// encode appends p to b. It omits the upload and producer fields if p uses neither.
func (p *Publish) encode(b []byte) []byte {
	long := p.Upload != 0 || len(p.Producer) > 0
	if long {
		b = wire.AppendArray(b, 10)
	} else {
		b = wire.AppendArray(b, 5)
	}
	b = wire.AppendString(wire.AppendString(wire.AppendUint(b, p.Vhost), p.Exchange), p.RoutingKey)
	b = wire.AppendUint(wire.AppendUint(b, uint64(len(p.Properties))), uint64(len(p.Body)))
	if long {
		b = appendSession(wire.AppendUint(b, p.Upload), p.Session)
		b = wire.AppendUint(wire.AppendBin(b, p.Producer), p.Sequence)
	}
	return append(append(b, p.Properties...), p.Body...)
}

// EncodedSize returns the number of bytes that AppendPublish adds to an entry for p.
func (p *Publish) EncodedSize() int {
	n := 2 + wire.UintSize(p.Vhost) + wire.StringSize(len(p.Exchange)) + wire.StringSize(len(p.RoutingKey))
	n += wire.UintSize(uint64(len(p.Properties))) + wire.UintSize(uint64(len(p.Body))) + len(p.Properties) + len(p.Body)
	if p.Upload != 0 || len(p.Producer) > 0 {
		n += wire.UintSize(p.Upload) + wire.UintSize(p.Session.Term) + wire.UintSize(p.Session.Number) + wire.BinSize(len(p.Producer)) + wire.UintSize(p.Sequence)
	}
	return n
}

func (c Settle) appendTo(b []byte) []byte {
	return appendRuns(wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 3), c.Queue), uint64(c.Kind)), ascending(c.Runs))
}

func (c Expire) appendTo(b []byte) []byte {
	return appendRuns(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), ascending(c.Runs))
}

func (c DeadLetter) appendTo(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 3), c.Queue), c.Sequence)
	return c.Message.encode(wire.AppendUint(b, uint64(c.Deaths)))
}

func (c Release) appendTo(b []byte) []byte {
	return c.Message.encode(wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), c.Sequence))
}

func (c Transaction) appendTo(b []byte) []byte {
	b = wire.AppendUint(wire.AppendArray(b, 1), uint64(len(c.Operations)))
	for _, o := range c.Operations {
		b = o.appendTo(append(b, byte(o.opcode())))
	}
	return b
}

func (c ClientGone) appendTo(b []byte) []byte {
	return appendSession(wire.AppendArray(b, 2), c.Session)
}

func appendBoots(b []byte, boots []MemberBoot) []byte {
	b = wire.AppendArray(b, 2*len(boots))
	for i := range boots {
		b = wire.AppendBin(wire.AppendString(b, boots[i].Server), boots[i].Boot[:])
	}
	return b
}

func (c LeaderStarted) appendTo(b []byte) []byte {
	return appendBoots(wire.AppendBool(wire.AppendString(wire.AppendArray(b, 3), c.Leader), c.Cold), c.Boots)
}

func (c LeaderResumed) appendTo(b []byte) []byte {
	return appendBoots(wire.AppendString(wire.AppendArray(b, 2), c.Leader), c.Boots)
}

func (c MemberBoots) appendTo(b []byte) []byte { return appendBoots(wire.AppendArray(b, 1), c.Boots) }

func (c DropExclusive) appendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendArray(b, 1), uint64(c.Limit))
}
func (c DropTransient) appendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendArray(b, 1), uint64(c.Limit))
}

func (c ConsumerPresence) appendTo(b []byte) []byte {
	return wire.AppendBool(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), c.Present)
}

func (c DeleteUnused) appendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), uint64(c.Since))
}

func (c UseQueue) appendTo(b []byte) []byte { return wire.AppendUint(wire.AppendArray(b, 1), c.Queue) }

func (c BodyPart) appendTo(b []byte) []byte {
	b = wire.AppendUint(appendSession(wire.AppendArray(b, 6), c.Session), c.Upload)
	return wire.AppendBin(wire.AppendUint(wire.AppendUint(b, c.Offset), c.Total), c.Bytes)
}

func (c DropUpload) appendTo(b []byte) []byte {
	return wire.AppendUint(appendSession(wire.AppendArray(b, 3), c.Session), c.Upload)
}

func (c Mark) appendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), c.Upto)
}

func (c Audit) appendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 3), c.Index), uint64(c.Version)), c.Hash)
}

func (c FoundCluster) appendTo(b []byte) []byte {
	return wire.AppendString(wire.AppendArray(b, 1), c.ID)
}

// Size returns an upper bound on the number of bytes that Batch.Append adds for c.
func Size(c Command) int {
	const fixed = 128 // covers the opcode, type markers and numbers of any command
	switch c := c.(type) {
	case *Publish:
		return fixed + len(c.Exchange) + len(c.RoutingKey) + len(c.Properties) + len(c.Body) + len(c.Producer)
	case Publish:
		return Size(&c)
	case *Enqueue:
		return fixed + c.size()
	case Enqueue:
		return Size(&c)
	case *CopyToStream:
		return fixed + c.size()
	case CopyToStream:
		return Size(&c)
	case RestorePart:
		return fixed + len(c.Bytes)
	case RestoreMessages:
		return fixed + len(c.Bytes)
	case *Settle:
		return fixed + 20*len(c.Runs)
	case Settle:
		return Size(&c)
	case *Claim:
		return fixed + 20*len(c.Runs)
	case Claim:
		return fixed + 20*len(c.Runs)
	case *Steps:
		return fixed + maxStepBytes*len(c.List)
	case Steps:
		return Size(&c)
	case *Move:
		return fixed + c.size()
	case Move:
		return fixed + c.size()
	case *Transaction:
		n := fixed
		for _, o := range c.Operations {
			n += Size(o)
		}
		return n
	case Transaction:
		return Size(&c)
	}
	return len(c.appendTo(nil)) + 1
}

func appendSession(b []byte, s Session) []byte {
	return wire.AppendUint(wire.AppendUint(b, s.Term), s.Number)
}

// appendRuns encodes ascending, disjoint runs as a msgpack bin of uvarint pairs: the gap to the
// previous run, and the run's length minus one.
func appendRuns(b []byte, runs []Run) []byte {
	size, after := 0, uint64(0)
	for _, r := range runs {
		size += uvarintLen(r.From-after) + uvarintLen(r.To-r.From)
		after = r.To
	}
	b = big.AppendUint32(append(b, 0xc6), uint32(size))
	after = 0
	for _, r := range runs {
		b = binary.AppendUvarint(b, r.From-after)
		b = binary.AppendUvarint(b, r.To-r.From)
		after = r.To
	}
	return b
}

func uvarintLen(v uint64) int { return (bits.Len64(v|1) + 6) / 7 }

// ascending returns runs sorted and disjoint, as the encoding requires.
func ascending(runs []Run) []Run { return msgstore.NormalizeRuns(runs) }
