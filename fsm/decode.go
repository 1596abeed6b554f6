package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/wire"
)

// ErrEntry means that a log entry was not produced by a Batch of a supported version.
var ErrEntry = errors.New("malformed log entry")

// decoder adds the decoding of commands to the primitives of wire.Decoder.
type decoder struct{ wire.Decoder }

func newDecoder(b []byte) decoder { return decoder{wire.NewDecoder(b)} }

// decodePublish decodes a Publish into p.
func (d *decoder) decodePublish(p *Publish) {
	n := d.Array()
	if n != 5 && n != 10 {
		d.Fail()
	}
	*p = Publish{Vhost: d.Uint(), Exchange: d.Str(), RoutingKey: d.Str()}
	properties, body := d.Uint(), d.Uint()
	if n == 10 {
		p.Upload, p.Session, p.Producer, p.Sequence = d.Uint(), d.session(), d.Bin(), d.Uint()
		if p.Upload == 0 && len(p.Producer) == 0 { // without an upload or a producer, the encoder writes only 5 fields
			d.Fail()
		}
	}
	p.Properties, p.Body = d.Take(properties), d.Take(body)
}

// decodeSettle decodes a Settle into s, reusing s.Runs.
func (d *decoder) decodeSettle(s *Settle) {
	d.ExpectArray(3)
	s.Queue = d.Uint()
	kind := d.Uint()
	if kind > uint64(Unclaim) {
		d.Fail()
	}
	s.Kind, s.Runs = SettleKind(kind), d.runs(s.Runs[:0])
}

func (d *decoder) decodeTransaction() *Transaction {
	d.ExpectArray(1)
	n := d.Uint()
	if n > MaxTransactionOperations || n*2 > uint64(d.Len()) {
		d.Fail()
		return nil
	}
	t := &Transaction{}
	for ; n > 0 && !d.Failed(); n-- {
		switch Opcode(d.Byte()) {
		case OpPublish:
			p := new(Publish)
			d.decodePublish(p)
			t.Operations = append(t.Operations, p)
		case OpSettle:
			s := new(Settle)
			d.decodeSettle(s)
			t.Operations = append(t.Operations, s)
		case OpAdvanceCursor:
			t.Operations = append(t.Operations, d.decodeCursorCommand(OpAdvanceCursor))
		default:
			d.Fail()
		}
	}
	return t
}

func (d *decoder) decodeBinding() *PutBinding {
	d.ExpectArray(8)
	c := &PutBinding{Vhost: d.Uint(), Source: d.Str()}
	kind := d.Uint()
	if kind > uint64(ToExchange) {
		d.Fail()
	}
	c.Kind = DestinationKind(kind)
	c.Destination, c.Key, c.Arguments, c.Session = d.Str(), d.Str(), d.Bin(), d.session()
	return c
}

func (d *decoder) boots() (boots []MemberBoot) {
	n := d.Array()
	if n%2 != 0 || n > uint64(d.Len()) {
		d.Fail()
	}
	for ; n > 1 && !d.Failed(); n -= 2 {
		boot := MemberBoot{Server: d.Str()}
		id := d.Bin()
		if len(id) != len(boot.Boot) {
			d.Fail()
			return nil
		}
		copy(boot.Boot[:], id)
		boots = append(boots, boot)
	}
	return boots
}

// command decodes the command that follows opcode op. Its strings and slices alias the entry.
func (d *decoder) command(op Opcode) (Command, error) {
	var c Command
	switch op {
	case OpPutVhost:
		d.ExpectArray(1)
		c = &PutVhost{Name: d.Str()}
	case OpDeleteVhost:
		d.ExpectArray(1)
		c = &DeleteVhost{Name: d.Str()}
	case OpPutExchange:
		d.ExpectArray(7)
		c = &PutExchange{Vhost: d.Uint(), Name: d.Str(), Type: d.Str(), Durable: d.Bool(), AutoDelete: d.Bool(),
			Internal: d.Bool(), Arguments: d.Bin()}
	case OpDeleteExchange:
		d.ExpectArray(3)
		c = &DeleteExchange{Vhost: d.Uint(), Name: d.Str(), IfUnused: d.Bool()}
	case OpPutQueue:
		d.ExpectArray(8)
		c = &PutQueue{Vhost: d.Uint(), Name: d.Str(), Durable: d.Bool(), Exclusive: d.Bool(), AutoDelete: d.Bool(),
			Arguments: d.Bin(), Owner: d.session()}
	case OpDeleteQueue:
		d.ExpectArray(7)
		c = &DeleteQueue{Vhost: d.Uint(), Name: d.Str(), Number: d.Uint(), IfEmpty: d.Bool(), Held: d.runs(nil),
			Session: d.session()}
	case OpPutBinding:
		c = d.decodeBinding()
	case OpDeleteBinding:
		c = (*DeleteBinding)(d.decodeBinding())
	case OpPurge:
		d.ExpectArray(2)
		c = &Purge{Queue: d.Uint(), Held: d.runs(nil)}
	case OpPublish:
		p := new(Publish)
		d.decodePublish(p)
		c = p
	case OpSettle:
		s := new(Settle)
		d.decodeSettle(s)
		c = s
	case OpTransaction:
		c = d.decodeTransaction()
	case OpClientGone:
		d.ExpectArray(2)
		c = &ClientGone{Session: d.session()}
	case OpLeaderStarted:
		d.ExpectArray(3)
		c = &LeaderStarted{Leader: d.Str(), Cold: d.Bool(), Boots: d.boots()}
	case OpLeaderResumed:
		d.ExpectArray(2)
		c = &LeaderResumed{Leader: d.Str(), Boots: d.boots()}
	case OpOpenSession:
		d.ExpectArray(3)
		c = &OpenSession{Session: d.session(), Holder: d.Str()}
	case OpMarkLate:
		d.ExpectArray(2)
		c = &MarkLate{Holder: d.Str(), Late: d.Bool()}
	case OpSteps:
		c = &Steps{List: d.steps()}
	case OpMemberBoots:
		d.ExpectArray(1)
		c = &MemberBoots{Boots: d.boots()}
	case OpDropExclusive:
		d.ExpectArray(1)
		c = &DropExclusive{Limit: d.Uint32()}
	case OpDropTransient:
		d.ExpectArray(1)
		c = &DropTransient{Limit: d.Uint32()}
	case OpConsumerPresence:
		d.ExpectArray(2)
		c = &ConsumerPresence{Queue: d.Uint(), Present: d.Bool()}
	case OpDeleteUnused:
		d.ExpectArray(2)
		c = &DeleteUnused{Queue: d.Uint(), Since: int64(d.Uint())}
	case OpExpire:
		d.ExpectArray(2)
		c = &Expire{Queue: d.Uint(), Runs: d.runs(nil)}
	case OpDeadLetter:
		d.ExpectArray(3)
		dead := &DeadLetter{Queue: d.Uint(), Sequence: d.Uint()}
		deaths := d.Uint()
		if dead.Deaths = uint8(deaths); deaths > maxDeaths {
			d.Fail()
		}
		d.decodePublish(&dead.Message)
		c = dead
	case OpClaim:
		c = d.decodeClaim()
	case OpTrim:
		d.ExpectArray(2)
		c = &Trim{Queue: d.Uint(), Limit: d.Uint32()}
	case OpMove:
		c = d.decodeMove()
	case OpDeleteMessages:
		d.ExpectArray(2)
		c = &DeleteMessages{Queue: d.Uint(), Runs: d.runs(nil)}
	case OpRelease:
		d.ExpectArray(2)
		r := &Release{Queue: d.Uint(), Sequence: d.Uint()}
		d.decodePublish(&r.Message)
		c = r
	case OpUseQueue:
		d.ExpectArray(1)
		c = &UseQueue{Queue: d.Uint()}
	case OpBodyPart:
		d.ExpectArray(6)
		c = &BodyPart{Session: d.session(), Upload: d.Uint(), Offset: d.Uint(), Total: d.Uint(), Bytes: d.Bin()}
	case OpDropUpload:
		d.ExpectArray(3)
		c = &DropUpload{Session: d.session(), Upload: d.Uint()}
	case OpMark:
		d.ExpectArray(2)
		c = &Mark{Queue: d.Uint(), Upto: d.Uint()}
	case OpAudit:
		d.ExpectArray(3)
		a := &Audit{Index: d.Uint()}
		version := d.Uint()
		if a.Version = uint16(version); uint64(a.Version) != version {
			d.Fail()
		}
		a.Hash, c = d.Uint(), a
	case OpPutPolicy:
		d.ExpectArray(7)
		c = &PutPolicy{Vhost: d.Uint(), Operator: d.Bool(), Name: d.Str(), Pattern: d.Str(), ApplyTo: d.Str(),
			Priority: int64(d.Uint()), Definition: d.Bin()}
	case OpDeletePolicy:
		d.ExpectArray(3)
		c = &DeletePolicy{Vhost: d.Uint(), Operator: d.Bool(), Name: d.Str()}
	case OpPutLimit:
		d.ExpectArray(4)
		c = &PutLimit{Vhost: d.Uint(), User: d.Str(), Name: d.Str(), Value: int64(d.Uint())}
	case OpPutUser:
		d.ExpectArray(6)
		c = &PutUser{Name: d.Str(), Tags: d.tags(), Algorithm: d.Str(), Hash: d.Str(),
			KeepTags: d.Bool(), KeepPassword: d.Bool()}
	case OpDeleteUser:
		d.ExpectArray(1)
		c = &DeleteUser{Name: d.Str()}
	case OpPutPermission:
		d.ExpectArray(5)
		c = &PutPermission{Vhost: d.Uint(), User: d.Str(), Configure: d.Str(), Write: d.Str(), Read: d.Str()}
	case OpDeletePermission:
		d.ExpectArray(2)
		c = &DeletePermission{Vhost: d.Uint(), User: d.Str()}
	case OpPutTopicPermission:
		d.ExpectArray(5)
		c = &PutTopicPermission{Vhost: d.Uint(), User: d.Str(), Exchange: d.Str(), Write: d.Str(), Read: d.Str()}
	case OpDeleteTopicPermission:
		d.ExpectArray(4)
		c = &DeleteTopicPermission{Vhost: d.Uint(), User: d.Str(), Exchange: d.Str(), All: d.Bool()}
	case OpAdoptDefaultUser:
		d.ExpectArray(4)
		c = &AdoptDefaultUser{Name: d.Str(), Algorithm: d.Str(), Hash: d.Str(), Previous: d.Str()}
	case OpMarkNewCluster:
		d.ExpectArray(0)
		c = &MarkNewCluster{}
	case OpPutVhostSettings:
		c = d.decodePutVhostSettings()
	case OpPutParameter:
		d.ExpectArray(4)
		c = &PutParameter{Vhost: d.Uint(), Component: d.Str(), Name: d.Str(), Value: d.Str()}
	case OpDeleteParameter:
		d.ExpectArray(4)
		c = &DeleteParameter{Vhost: d.Uint(), Component: d.Str(), Name: d.Str(), IfValue: d.Str()}
	case OpEnqueue:
		c = d.decodeEnqueue()
	case OpPublishEvent:
		c = d.decodePublishEvent()
	case OpBeginRestore, OpRestorePart, OpRestoreImage, OpRestoreMessages, OpFinishRestore:
		c = d.decodeRestore(op)
	case OpPutCursor, OpAdvanceCursor, OpDeleteCursor:
		c = d.decodeCursorCommand(op)
	case OpCopyToStream:
		c = d.decodeCopyToStream()
	case OpPutShovelPosition:
		c = d.decodePutShovelPosition()
	case OpOnce:
		c = d.decodeOnce()
	case OpRaiseFeatureLevel:
		c = d.decodeRaiseFeatureLevel()
	case OpFoundCluster:
		d.ExpectArray(1)
		c = &FoundCluster{ID: d.Str()}
	default:
		return nil, fmt.Errorf("%w: command %d is unknown to this release: upgrade this node to the leader's version", ErrEntry, op)
	}
	if d.Failed() {
		return nil, fmt.Errorf("%w: cannot decode command %d", ErrEntry, op)
	}
	return c, nil
}

func (d *decoder) session() Session { return Session{Term: d.Uint(), Number: d.Uint()} }

// runs decodes the output of appendRuns and appends the runs to into.
func (d *decoder) runs(into []Run) []Run {
	b, after, start := d.Take(d.Fixed(0xc6, 4)), uint64(0), len(into)
	for len(b) > 0 {
		gap, n := binary.Uvarint(b)
		if n <= 0 {
			d.Fail()
			return into
		}
		length, m := binary.Uvarint(b[n:])
		from := after + gap
		to := from + length
		if m <= 0 || from < after || to < from || gap == 0 && len(into) > start || n+m != uvarintLen(gap)+uvarintLen(length) {
			d.Fail()
			return into
		}
		into, after, b = append(into, Run{From: from, To: to}), to, b[n+m:]
	}
	return into
}
