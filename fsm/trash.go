package fsm

import (
	"container/list"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/tables/trash"
)

// Trashed messages stay in the files of the queue that they have left. When such a queue is removed, a
// trash holder takes over its number: a draining queue without a name, which has only trashed messages.

// LevelTrash is the feature level from which the trash keeps messages.
const LevelTrash = feature.Trash

// Limits of PutTrashTime, in ms.
const (
	DefaultTrashTime = trash.DefaultTime
	MaxTrashTime     = trash.MaxTime
)

// trashOrigin reports whether the trash keeps the messages that leave q for a reason.
func (s *state) trashOrigin(q *queue, why removal.Reason) (o trash.Origin, kept bool) {
	if q.target != nil {
		q = q.target
	}
	kept = why.Restorable() && s.featureLevel >= feature.Trash && s.trash.Time(q.vhost.number) > 0 &&
		q.durable && q.stream == nil && q.mqtt == nil && !q.isDelayQueue()
	return trash.Origin{Vhost: q.vhost.number, Queue: q.number, Name: q.name, Arguments: q.arguments, Reason: why}, kept
}

// addToTrash calls fill, which must move at least one message of q to the batch.
func (s *state) addToTrash(q *queue, o trash.Origin, fill func(*msgstore.Batch)) {
	if s.trash.Add(o, trash.Part{Queue: q.number, Scheduled: q.scheduleKey != nil, Last: q.messages.Last()}, s.clock, fill) {
		q.trashParts++
	}
}

// closeTrash must follow a command that has added to the trash.
func (s *state) closeTrash() {
	entries, messages := s.trash.Close()
	s.trashDeletions[TrashForCount].add(entries, messages)
}

func (q *queue) isTrashHolder() bool { return q.draining && q.name == "" }

// keepTrash replaces q, which is being removed, with a trash holder.
func (s *state) keepTrash(q *queue) {
	holder := &queue{number: q.number, vhost: q.vhost, durable: true, queueState: queueState{draining: true},
		messages: q.messages.TakeTrash(), trashParts: q.trashParts}
	s.insertTrashHolder(holder, s.byNumber.InsertAfter(holder, q.inAll))
}

func (s *state) insertTrashHolder(q *queue, inAll *list.Element) {
	s.trashHolders[q.number], q.inAll, q.fixed = q, inAll, q.fixedDigest()
	s.updateTotals(q)
}

// releaseTrashPart is called when the trash has deleted a part of the queue with the given number.
func (s *state) releaseTrashPart(number uint64) {
	q := s.storedQueue(number)
	q.trashParts--
	if q.trashParts > 0 || !q.isTrashHolder() {
		s.touch(q)
		return
	}
	q.gone = true
	delete(s.trashHolders, number)
	s.byNumber.Remove(q.inAll)
	s.sum -= q.hash
	s.memory.Sub(q.memoryUsage)
	q.vhost.usage.memory.Sub(q.memoryUsage)
}

func (s *state) applyDeleteTrash(c *DeleteTrash) (r Result) {
	for _, id := range c.Entries {
		if e := s.trash.Find(id); e != nil && (c.Cause != TrashEnded || s.trash.End(e) <= s.clock) {
			r.Routed++
			r.Messages += s.trash.Delete(e)
		}
	}
	s.trashDeletions[c.Cause].add(int(r.Routed), r.Messages)
	return r
}

func (s *state) applyPutTrashTime(c *PutTrashTime) Result {
	v := s.vhosts[c.Vhost]
	switch {
	case v == nil:
		return command.NoVhost(c.Vhost)
	case c.Time > MaxTrashTime:
		return refuse(PreconditionFailed, "the trash can keep messages for at most %d ms, not %d", uint64(MaxTrashTime), c.Time)
	case s.trash.Time(v.number) != int64(c.Time):
		s.trash.SetTime(v.number, int64(c.Time))
		s.events.recordVhost(EventVhostUpdated, v)
	}
	return Result{}
}

// A part of an entry has a number like a queue, which ReadKept, Move and DeleteCorrupt accept.
const firstTrashPart = 1 << 62

func trashPartNumber(e *trash.Entry, index int) uint64 {
	return firstTrashPart + e.ID*trash.MaxParts + uint64(index)
}

// trashPart returns the part with a number, or nil.
func (s *state) trashPart(number uint64) (*trash.Entry, *trash.Part) {
	if number < firstTrashPart {
		return nil, nil
	}
	e, index := s.trash.Find((number-firstTrashPart)/trash.MaxParts), number%trash.MaxParts
	if e == nil || index >= uint64(len(e.Parts)) {
		return nil, nil
	}
	return e, e.Parts[index]
}

// takeFromTrash removes one message of an entry.
func (s *state) takeFromTrash(e *trash.Entry, p *trash.Part, sequence uint64, restored bool) {
	s.touch(s.storedQueue(p.Queue))
	s.trash.Take(e, p, sequence, restored, s.clock)
}

// restoreTrashed is move for a message of an entry.
func (s *state) restoreTrashed(e *trash.Entry, part *trash.Part, m *Moved, limits *moveLimits) Result {
	p, to := &m.Message, s.queues[m.To]
	switch {
	case !part.Messages.Has(m.Sequence):
		return Result{}
	case !s.uploads.HasBody(p):
		return incompleteUpload(p)
	case to == nil || to.vhost.number != e.Vhost || to.isDelayQueue():
		return deletedQueue(m.To)
	}
	if r := s.checkRestore(part, to, s.sizeOf(p, 1), limits); r.Code != OK {
		return r
	}
	s.steps.begin(MessagePublished, "from the trash", to.vhost, p, s.uploads.Body(p))
	defer s.steps.end(Result{})
	if part.Scheduled {
		s.scheduleAdmitted(to, p, part.Messages.Due(m.Sequence)-max(s.clock, 1))
	} else {
		s.entry.capacityChecked = true
		s.enqueueRouted(to, p)
		s.entry.capacityChecked = false
	}
	if to.rules.Expires > 0 { // its period may be about to end
		s.renewLease(to)
	}
	s.takeFromTrash(e, part, m.Sequence, true)
	return Result{Routed: 1}
}

// checkRestore returns why a queue cannot take a trashed message. Unlike a moved one, it adds to its vhost.
func (s *state) checkRestore(from *trash.Part, to *queue, size msgstore.Sizes, limits *moveLimits) (r Result) {
	limit, _, exceeded := to.vhost.exceededBy(to.vhost.usage.messages, size)
	switch {
	case limits.refusal.Code != OK: // no message overtakes a refused one
		return limits.refusal
	case from.Scheduled && !to.canSchedule():
		return refuseScheduled(to)
	case exceeded:
		r = refuse(QueueFull, "the message would exceed the limit of vhost '%s' (%s)", to.vhost.name, limitTable[limit].name)
	case from.Scheduled:
		r = limits.checkScheduled(to, size.Bodies)
	default:
		r = limits.check([]*queue{to}, size)
	}
	limits.refusal = r
	return r
}

// deleteCorruptTrash is applyDeleteCorrupt for a part of an entry.
func (s *state) deleteCorruptTrash(e *trash.Entry, p *trash.Part, runs []Run) (r Result) {
	for _, run := range runs {
		for at, ok := p.Messages.Next(run.From); ok && at <= run.To; at, ok = p.Messages.Next(at + 1) {
			s.takeFromTrash(e, p, at, false)
			r.Messages++
		}
	}
	s.trashDeletions[TrashRequested].add(0, r.Messages)
	return r
}

type trashSection trash.Image

func (i *trashSection) image() *trash.Image { return (*trash.Image)(i) }
func (i *trashSection) capture(v *saver)    { *i = trashSection(v.trash) }
func (i *trashSection) renumber(by offsets) { i.image().Renumber(by.object) }

// load must precede insertQueues, which would count the trashed messages as live ones.
func (i *trashSection) load(l *loader) error {
	messages := make(map[uint64]*msgstore.Queue)
	for _, e := range i.Entries {
		for _, p := range e.Parts {
			if q := l.newQueues.find(p.Queue); q != nil {
				messages[q.number] = &q.messages
				q.trashParts++
			}
		}
	}
	return l.trash.Load(i.image(), messages)
}
