package repair

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// maxAsked limits the corrupt messages about which the peers are asked at once.
const maxAsked = 4096

// messageKey is also a question on streamCopies.
type messageKey struct{ Queue, Sequence uint64 }

// Unrepairable reports whether no other node has any of the corrupt messages. It does not block.
func (r *Repairer) Unrepairable(e *fsm.CorruptError) bool {
	lost := r.lost.Load()
	return !r.HasPeers() || lost != nil &&
		!slices.ContainsFunc(e.Sequences, func(s uint64) bool { return !(*lost)[messageKey{e.Queue, s}] })
}

// findLost records which of the messages all peers lack, and reports whether there are any.
func (r *Repairer) findLost(ctx context.Context, messages []fsm.CorruptMessage) bool {
	var keys []messageKey
	for _, m := range messages {
		keys = append(keys, messageKey{m.Queue.Number, m.Sequence})
	}
	for _, server := range r.peers() {
		if len(keys) > 0 {
			keys = r.lackedBy(ctx, server, keys)
		}
	}
	if len(keys) == 0 {
		r.lost.Store(nil)
		return false
	}
	lost := map[messageKey]bool{}
	for _, k := range keys {
		lost[k] = true
	}
	r.lost.Store(&lost)
	return true
}

// lackedBy returns the messages of which a peer says that it has no intact copy. A peer that is down
// or runs an older release may have all of them.
func (r *Repairer) lackedBy(ctx context.Context, server string, keys []messageKey) (lacked []messageKey) {
	ctx, cancel := context.WithTimeout(ctx, hashTimeout)
	defer cancel()
	c, err := r.node.DialStream(ctx, server, streamCopies)
	if err != nil {
		return nil
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(hashTimeout))
	for _, k := range keys {
		var lacks bool
		if binary.Write(c, binary.BigEndian, k) != nil || binary.Read(c, binary.BigEndian, &lacks) != nil {
			break
		}
		if lacks {
			lacked = append(lacked, k)
		}
	}
	return lacked
}

// serveCopies reads pairs of an 8-byte queue number and an 8-byte sequence, and answers each with a
// byte, which is 1 if that message is corrupt or was lost in a restore.
func (r *Repairer) serveCopies(_ cluster.Member, c net.Conn) {
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(hashTimeout))
	for k := (messageKey{}); binary.Read(c, binary.BigEndian, &k) == nil; {
		kept, _, err := r.machine.ReadKept(k.Queue, k.Sequence, k.Sequence, 1, 1)
		_, corrupt := errors.AsType[*fsm.CorruptError](err)
		lacks := corrupt || err == nil && len(kept) == 0 && r.machine.Incomplete() != nil
		if binary.Write(c, binary.BigEndian, lacks) != nil {
			return
		}
	}
}
