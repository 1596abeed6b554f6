package fsm

import (
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/store"
)

// A vhost with max-bytes, max-stored-bytes or max-messages refuses publishes that would exceed the
// limit, like a queue with reject-publish overflow. The message is then refused for all queues.
// Messages already in the vhost can still be dead-lettered, released after a delay, or moved.

func (v *vhost) limitsMessages() bool {
	return v.limits[limitBytes]|v.limits[limitStoredBytes]|v.limits[limitMessages] != 0
}

// checkVhostBytes refuses a publish that would exceed a limit of its vhost. It skips routing in the
// common case that a copy for every queue and delaying exchange would fit.
func (s *state) checkVhostBytes(e *exchange, p *Publish) Result {
	v := e.vhost
	if !v.limitsMessages() || s.entry.capacityChecked || v.hasCapacity(s.sizeOf(p, len(v.queues)+len(v.exchanges))) {
		return Result{}
	}
	r := v.refuseBeyondLimits(s.growth(e, p, false))
	if r.Code != OK {
		s.counters.refusedMaxBytes++
	}
	return r
}

// refuseBeyondLimits refuses new messages that would exceed a limit of the vhost.
func (v *vhost) refuseBeyondLimits(more msgstore.Sizes) Result {
	limit, held, exceeded := v.exceededBy(v.usage.messages, more)
	if !exceeded {
		return Result{}
	}
	unit := "bytes"
	if limit == limitMessages {
		unit = "messages"
	}
	return refuse(QueueFull, "the message would exceed the limit of vhost '%s': its queues hold %d of at most %d %s (%s)",
		v.name, held, v.limits.value(limit), unit, limitTable[limit].name)
}

// ExceedsVhostLimit reports whether a publish was refused for a limit of its vhost. The message of each
// such refusal has these words before its first quoted name.
func ExceedsVhostLimit(message string) bool {
	text, _, _ := strings.Cut(message, " '")
	return strings.HasSuffix(text, " would exceed the limit of vhost")
}

// exceededBy returns the limit that more messages would exceed, and what already counts
// towards it. Zero bytes always fit.
func (v *vhost) exceededBy(now, more msgstore.Sizes) (limit limitKind, held uint64, exceeded bool) {
	if more.Bodies > 0 && !v.limits.allows(limitBytes, now.Bodies+more.Bodies) {
		return limitBytes, now.Bodies, true
	}
	if more.Count > 0 && !v.limits.allows(limitMessages, now.Count+more.Count) {
		return limitMessages, now.Count, true
	}
	return limitStoredBytes, now.Stored, more.Stored > 0 && !v.limits.allows(limitStoredBytes, now.Stored+more.Stored)
}

func (v *vhost) hasCapacity(more msgstore.Sizes) bool {
	_, _, exceeded := v.exceededBy(v.usage.messages, more)
	return !exceeded
}

// isOverfull reports whether the vhost holds more than twice its max-stored-bytes or max-messages. The
// margin lets a vhost that is full of delayed or dying messages pass them on to consumers.
func (v *vhost) isOverfull() bool {
	return !v.limits.allows(limitStoredBytes, v.usage.messages.Stored/2) || !v.limits.allows(limitMessages, v.usage.messages.Count/2)
}

// mayCopy reports whether a stored message may be replaced with that many copies.
func (v *vhost) mayCopy(copies int) bool { return copies <= 1 || !v.isOverfull() }

// mayGrowInto reports whether a dead letter, which is larger than its original, may enter q. A short
// queue always takes it, so that consumers can drain the vhost. That adds a quarter of the limit.
func (v *vhost) mayGrowInto(q *queue) bool {
	return v.limits.allows(limitStoredBytes, min(v.usage.messages.Stored/2, q.messages.StoredBytes()*4*uint64(len(v.queues))))
}

func (v *vhost) refuseCopies() Result {
	return refuse(QueueFull, "vhost '%s' holds more than twice its max-stored-bytes or max-messages, so its "+
		"messages cannot multiply or grow; consume messages or raise the limit", v.name)
}

// sizeOf returns the size of copies of a publish. It assumes that their records have all optional
// fields.
func (s *state) sizeOf(p *Publish, copies int) msgstore.Sizes {
	body, rest := s.uploads.BodyBytes(p), store.FrameSize(len(p.Exchange)+len(p.RoutingKey)+len(p.Properties), true, true)
	return msgstore.Sizes{Count: uint64(copies), Bodies: uint64(copies) * body, Stored: uint64(copies) * (body + uint64(rest))}
}

// growth returns the bytes that a publish would add to its vhost: one copy for each exchange that
// delays it, and each destination queue that schedules it or has not seen it. See
// queue.wouldDeduplicate for settles.
func (s *state) growth(e *exchange, p *Publish, settles bool) msgstore.Sizes {
	copies := 0
	for _, q := range s.route(e, p.RoutingKey, p.Properties, fromPublisher) {
		if !q.forQoS0 && !q.wouldDeduplicate(p.Properties, s.clock, settles) {
			copies++
		}
	}
	return s.sizeOf(p, copies+len(s.router.delays)+len(s.router.scheduled))
}

// findFullVhostForTx returns a vhost and its limit that the transaction's publishes would
// exceed, or nil. Bytes that the transaction's acks and rejects would free are not taken into
// account.
func (s *state) findFullVhostForTx(c *Transaction) (*vhost, limitKind) {
	var grown map[*vhost]msgstore.Sizes
	settles := hasSettles(c)
	for i, o := range c.Operations {
		s.entry.part = i
		p, ok := o.(*Publish)
		if !ok || !s.vhosts[p.Vhost].limitsMessages() || s.hasTakenEffect(p) {
			continue
		}
		if grown == nil {
			grown = make(map[*vhost]msgstore.Sizes)
		}
		v := s.vhosts[p.Vhost]
		e := v.exchanges[p.Exchange]
		if e.publishWindow().Has(p.Properties, s.clock) {
			continue
		}
		more := s.growth(e, p, settles)
		grown[v] = msgstore.Sizes{Count: grown[v].Count + more.Count, Bodies: grown[v].Bodies + more.Bodies,
			Stored: grown[v].Stored + more.Stored}
		if limit, _, exceeded := v.exceededBy(v.usage.messages, grown[v]); exceeded {
			return v, limit
		}
	}
	return nil, 0
}

// RefusesUpload reports whether a large body exceeds a limit of its vhost by itself. Its publish then
// fails with QueueFull if only its first part is in the log.
func (m *Machine) RefusesUpload(vhost, bytes uint64) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := stateOf(m).vhosts[vhost]
	return v != nil && stateOf(m).checkUploadSize(v, bytes).Code != OK
}

func (s *state) checkUploadSize(v *vhost, bytes uint64) Result {
	if s.featureLevel < feature.OversizedUploads || bytes <= MaxInlineBody {
		return Result{}
	}
	for _, k := range [...]limitKind{limitBytes, limitStoredBytes} {
		if !v.limits.allows(k, bytes) {
			return refuse(QueueFull, "the message would exceed the limit of vhost '%s': its body has %d of at most %d bytes (%s)",
				v.name, bytes, v.limits.value(k), limitTable[k].name)
		}
	}
	return Result{}
}

// refuseIncomplete returns the result of a publish whose upload is missing or incomplete.
func (s *state) refuseIncomplete(v *vhost, p *Publish) Result {
	if total, ok := s.uploads.Declared(p); ok {
		if r := s.checkUploadSize(v, total); r.Code != OK {
			s.counters.refusedMaxBytes++
			return r
		}
	}
	return incompleteUpload(p)
}
