package command

import (
	"math"

	"github.com/warrenmq/warren/fsm/internal/base/wire"
)

// FoundCluster sets the cluster ID. It has no effect once the ID is set.
type FoundCluster struct{ ID string }

func (FoundCluster) opcode() Opcode { return OpFoundCluster }

func (c FoundCluster) appendTo(b []byte) []byte {
	return wire.AppendString(wire.AppendArray(b, 1), c.ID)
}

func decodeFoundCluster(d *Decoder) Command {
	d.ExpectArray(1)
	return &FoundCluster{ID: d.Str()}
}

// RaiseFeatureLevel raises the feature level by one, to Level. It has no effect at or above that
// level. The leader proposes it only when every member supports Level.
type RaiseFeatureLevel struct{ Level uint16 }

func (RaiseFeatureLevel) opcode() Opcode { return OpRaiseFeatureLevel }

func (c RaiseFeatureLevel) appendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendArray(b, 1), uint64(c.Level))
}

func decodeRaiseFeatureLevel(d *Decoder) Command {
	d.ExpectArray(1)
	level := d.Uint()
	if level != uint64(uint16(level)) {
		d.Fail()
	}
	return &RaiseFeatureLevel{Level: uint16(level)}
}

// LeaderStarted is the first command of a new leader that resumes no sessions. It flags the
// messages that earlier leaders may have delivered as redelivered (rule 11), drops all claims,
// uploads and session records, and records the boot IDs. Queues that had consumers count as unused
// from now on. It aborts a restore in progress.
//
// Cold means that the whole cluster was down (rule 13). In that case all queues count as unused
// from now on, the entry's timestamp is the wall clock, and DropTransient follows.
type LeaderStarted struct {
	Leader string
	Cold   bool
	Boots  []MemberBoot
}

func (LeaderStarted) opcode() Opcode { return OpLeaderStarted }

func (c LeaderStarted) appendTo(b []byte) []byte {
	return appendBoots(wire.AppendBool(wire.AppendString(wire.AppendArray(b, 3), c.Leader), c.Cold), c.Boots)
}

func decodeLeaderStarted(d *Decoder) Command {
	d.ExpectArray(3)
	return &LeaderStarted{Leader: d.Str(), Cold: d.Bool(), Boots: d.boots()}
}

// LeaderResumed is the first command of a new leader that resumes sessions. It is like a
// LeaderStarted without Cold, but keeps the session records, the uploads of recorded sessions, and
// the claims on messages. Pending claims are cancelled.
type LeaderResumed struct {
	Leader string
	Boots  []MemberBoot
}

func (LeaderResumed) opcode() Opcode { return OpLeaderResumed }

func (c LeaderResumed) appendTo(b []byte) []byte {
	return appendBoots(wire.AppendString(wire.AppendArray(b, 2), c.Leader), c.Boots)
}

func decodeLeaderResumed(d *Decoder) Command {
	d.ExpectArray(2)
	return &LeaderResumed{Leader: d.Str(), Boots: d.boots()}
}

// MemberBoot identifies one run of a member's process by its boot ID, which the member sends when
// it opens a Raft connection. Snapshots encode its fields, which therefore never change.
type MemberBoot struct {
	Server string
	Boot   [16]byte
}

func appendBoots(b []byte, boots []MemberBoot) []byte {
	b = wire.AppendArray(b, 2*len(boots))
	for i := range boots {
		b = wire.AppendBin(wire.AppendString(b, boots[i].Server), boots[i].Boot[:])
	}
	return b
}

func (d *Decoder) boots() (boots []MemberBoot) {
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

// MemberBoots records boot IDs observed after the start of the term.
type MemberBoots struct{ Boots []MemberBoot }

func (MemberBoots) opcode() Opcode { return OpMemberBoots }

func (c MemberBoots) appendTo(b []byte) []byte { return appendBoots(wire.AppendArray(b, 1), c.Boots) }

func decodeMemberBoots(d *Decoder) Command {
	d.ExpectArray(1)
	return &MemberBoots{Boots: d.boots()}
}

// DropExclusive deletes up to Limit exclusive queues from earlier terms, except those of recorded
// sessions. Result.Messages is the number left to delete. The broker repeats the command until none
// are left before it serves clients.
type DropExclusive struct{ Limit uint32 }

func (DropExclusive) opcode() Opcode { return OpDropExclusive }

func (c DropExclusive) appendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendArray(b, 1), uint64(c.Limit))
}

func decodeDropExclusive(d *Decoder) Command {
	d.ExpectArray(1)
	return &DropExclusive{Limit: d.Uint32()}
}

// DropTransient deletes up to Limit transient objects after a cold start: non-durable exchanges and
// queues with their bindings, and transient messages in durable queues. Result.Messages is non-zero
// until none remain.
type DropTransient struct{ Limit uint32 }

func (DropTransient) opcode() Opcode { return OpDropTransient }

func (c DropTransient) appendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendArray(b, 1), uint64(c.Limit))
}

func decodeDropTransient(d *Decoder) Command {
	d.ExpectArray(1)
	return &DropTransient{Limit: d.Uint32()}
}

// Audit publishes the leader's state hash at an index so that every node can compare it with its
// own (rule 15).
type Audit struct {
	Index   uint64
	Version uint16 // hash version
	Hash    uint64
}

func (Audit) opcode() Opcode { return OpAudit }

func (c Audit) appendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 3), c.Index), uint64(c.Version)), c.Hash)
}

func decodeAudit(d *Decoder) Command {
	d.ExpectArray(3)
	a := &Audit{Index: d.Uint()}
	version := d.Uint()
	a.Version = uint16(version)
	if version > math.MaxUint16 {
		d.Fail()
	}
	a.Hash = d.Uint()
	return a
}
