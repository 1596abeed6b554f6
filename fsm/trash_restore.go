package fsm

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/tables/delayid"
	"github.com/warrenmq/warren/fsm/internal/tables/trash"
)

// restoreTrashed is move for a message of an entry.
func (s *state) restoreTrashed(e *trash.Entry, part *trash.Part, m *Moved, limits *moveLimits) Result {
	p, to := m.Message, s.queues[m.To]
	switch {
	case !part.Messages.Has(m.Sequence):
		return Result{}
	case !s.uploads.HasBody(&p):
		return incompleteUpload(&p)
	case to == nil || to.vhost.number != e.Vhost || to.isDelayQueue():
		return deletedQueue(m.To)
	}
	if r := s.checkRestore(part, to, m, limits); r.Code != OK {
		return r
	}
	s.steps.begin(MessagePublished, "from the trash", to.vhost, &p, s.uploads.Body(&p))
	defer s.steps.end(Result{})
	if s.staysScheduled(part, m.Sequence) {
		job, identified := s.restoredID(part, to, m)
		q := s.scheduleAdmitted(to, &p, part.Messages.Due(m.Sequence)-max(s.clock, 1))
		if identified {
			s.identifyLast(job.scope, q, job.id, delayid.OriginOf(p.Properties))
		}
	} else {
		if part.Scheduled {
			p.Properties = s.markDue(p.Properties, delayOf(p.Properties) > 0)
		}
		s.entry.capacityChecked = true
		s.enqueueRouted(to, &p)
		s.entry.capacityChecked = false
	}
	if to.rules.Expires > 0 { // its period may be about to end
		s.renewLease(to)
	}
	s.takeFromTrash(e, part, m.Sequence, true)
	return Result{Routed: 1}
}

// staysScheduled reports whether a restored message must wait for its due time. One whose time has passed
// is ready at once, and so within the queue's length limits.
func (s *state) staysScheduled(part *trash.Part, sequence uint64) bool {
	return part.Scheduled && (s.featureLevel < feature.FullTrash || part.Messages.Due(sequence) > s.clock)
}

// restoredID returns the x-delay-id that a scheduled message gets back. A newer job keeps the ID for itself.
// The copies of the same job in other queues, which have the same due time, share it.
func (s *state) restoredID(part *trash.Part, to *queue, m *Moved) (job scopedID, ok bool) {
	p := &m.Message
	if s.featureLevel < feature.FullTrash || !mentionsDelay(p.Properties) {
		return job, false
	}
	job.scope = delayid.Scope{Vhost: to.vhost.number, Exchange: p.Exchange}
	job.id, ok = delayid.Of(delayid.Header, p.RoutingKey, p.Properties)
	copies, _ := s.delayIDs.Find(job.scope, job.id)
	return job, ok && !slices.ContainsFunc(copies, func(at delayid.Place) bool {
		q := s.queues[at.Queue]
		due, _ := q.messages.ExpiryOf(at.Sequence)
		return q.target == to || due != part.Messages.Due(m.Sequence)
	})
}

// checkRestore returns why a queue cannot take a trashed message. Unlike a moved one, it adds to its vhost.
func (s *state) checkRestore(from *trash.Part, to *queue, m *Moved, limits *moveLimits) (r Result) {
	size, scheduled := s.sizeOf(&m.Message, 1), s.staysScheduled(from, m.Sequence)
	limit, _, exceeded := to.vhost.exceededBy(to.vhost.usage.messages, size)
	switch {
	case limits.refusal.Code != OK: // no message overtakes a refused one
		return limits.refusal
	case scheduled && !to.canSchedule():
		return refuseScheduled(to)
	case exceeded:
		r = refuse(QueueFull, "the message would exceed the limit of vhost '%s' (%s)", to.vhost.name, limitTable[limit].name)
	case scheduled:
		r = s.checkRestoredJob(from, to, m, size, limits)
	default:
		r = limits.check([]*queue{to}, size)
	}
	limits.refusal = r
	return r
}

// checkRestoredJob is checkRestore for a message that stays scheduled. As for a published one, the length
// limits apply only when it is due.
func (s *state) checkRestoredJob(from *trash.Part, to *queue, m *Moved, size msgstore.Sizes, limits *moveLimits) Result {
	if s.featureLevel < feature.FullTrash {
		return limits.checkScheduled(to, size.Bodies)
	}
	if _, identified := s.restoredID(from, to, m); identified {
		return s.checkMoreDelayIDs(new(delayGrowth), to.vhost, 1)
	}
	return Result{}
}
