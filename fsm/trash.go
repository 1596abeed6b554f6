package fsm

import (
	"container/list"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/tables/trash"
	mqtt "github.com/warrenmq/warren/protocol/mqtt/topic"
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
	if !why.Restorable(s.featureLevel) {
		return o, false
	}
	if q.target != nil {
		q = q.target
	}
	if !s.trashTakesFrom(q, why) {
		return o, false
	}
	o = trash.Origin{Vhost: q.vhost.number, Queue: q.number, Name: q.name, Arguments: q.arguments, Reason: why}
	client, isSession := "", false
	if why == removal.SessionExpired || why == removal.SessionDeleted {
		client, isSession = mqtt.ClientOf(q.name)
	}
	switch {
	case q.isDelayQueue():
		o.Queue, o.Name, o.Arguments = 0, q.delayingName(""), nil
	case isSession:
		o.Queue, o.Name, o.Arguments = 0, client, nil
	case q.draining && s.trash.HasDeletion(o): // one restore must bring back all messages of a deleted queue
		o.Reason = removal.Deleted
	}
	return o, true
}

// trashTakesFrom is trashOrigin for a restorable reason and a queue that has no target.
func (s *state) trashTakesFrom(q *queue, why removal.Reason) bool {
	switch {
	case s.trash.Time(q.vhost.number) == 0:
		return false
	case s.featureLevel < feature.FullTrash:
		return q.durable && q.stream == nil && q.mqtt == nil && !q.isDelayQueue()
	case q.exclusive || q.forQoS0:
		return false
	}
	// A client that declares a non-durable queue expects its messages to end with it.
	return q.durable || why.Recurs() && why != removal.Transient
}

// addToTrash calls fill, which must move at least one message of q to the batch.
func (s *state) addToTrash(q *queue, o trash.Origin, fill func(*msgstore.Batch)) {
	scheduled := q.scheduleKey != nil || q.isDelayQueue() && q.target == nil
	if s.trash.Add(o, trash.Part{Queue: q.number, Scheduled: scheduled, Last: q.messages.Last()}, q.trashParts > 0, s.clock, fill) {
		q.trashParts++
	}
}

// closeTrash must follow a command that has added an entry to the trash.
func (s *state) closeTrash() {
	entries, messages := s.trash.Close(s.featureLevel)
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
