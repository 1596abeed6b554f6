package fsm

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
)

// hiddenQueues returns the queues that hold further messages for q, and are deleted with it, in no
// order.
func (q *queue) hiddenQueues() []*queue {
	var hidden []*queue
	if q.deferral != nil {
		hidden = append(hidden, q.deferral)
	}
	return append(hidden, q.scheduled.all()...)
}

// hasMessages reports whether deleting q would remove a message.
func (q *queue) hasMessages() bool { return q.countNewer(nil) > 0 }

// newerRuns returns the sequences of q that a preview does not cover.
func (q *queue) newerRuns(p Preview) []Run {
	return []Run{{From: min(p.Last(q.number), q.messages.Last()) + 1, To: math.MaxInt64}}
}

// countNewer returns the number of messages in q and its hidden queues that a preview does not cover.
func (q *queue) countNewer(p Preview) uint64 {
	n := q.messages.CountLive(q.newerRuns(p))
	for _, hidden := range q.hiddenQueues() {
		n += hidden.countNewer(p)
	}
	return n
}

func (q *queue) hiddenEnds() (ends Preview) {
	for _, hidden := range q.hiddenQueues() {
		ends = append(ends, QueueEnd{Queue: hidden.number, Last: hidden.messages.Last()})
	}
	return ends
}

// Preview returns the text with which LimitToPreview tells the messages that q counts from later ones.
func (q *QueueInfo) Preview() string {
	p := append(Preview{{Queue: q.Number, Last: q.Next - 1}}, q.hiddenEnds...)
	slices.SortFunc(p, func(a, b QueueEnd) int { return cmp.Compare(a.Queue, b.Queue) })
	return p.String()
}

// LimitToPreview returns a function that wraps a DeleteQueue or a Purge in a Previewed. ok is false
// unless preview is a result of QueueInfo.Preview for the queue with the given number.
func LimitToPreview(queue uint64, preview string) (wrap func(Command) Command, ok bool) {
	upto, ok := command.ParsePreview(preview)
	return func(c Command) Command { return Previewed{Upto: upto, Command: c} }, ok && upto[0].Queue == queue
}

func (s *state) applyPreviewed(c *Previewed) Result {
	if purge, ok := c.Command.(*Purge); ok {
		return s.purgePreviewed(purge, c.Upto)
	}
	deletion := c.Command.(*DeleteQueue)
	if v := s.vhosts[deletion.Vhost]; v != nil {
		if q := v.queues[deletion.Name]; q != nil && (deletion.Number == 0 || deletion.Number == q.number) {
			if n := q.countNewer(c.Upto); n > 0 {
				return refuse(PreconditionFailed, "queue '%s' in vhost '%s' is kept, because %d of its messages "+
					"arrived after the preview", q.name, v.name, n)
			}
		}
	}
	return s.applyDeleteQueue(deletion)
}

func (s *state) purgePreviewed(c *Purge, p Preview) Result {
	q := s.queues[c.Queue]
	if q == nil {
		return deletedQueue(c.Queue)
	}
	r := s.applyPurge(&Purge{Queue: c.Queue, Held: msgstore.NormalizeRuns(append(q.newerRuns(p), c.Held...))})
	if r.Code != OK {
		return r
	}
	for _, part := range q.scheduled.sorted() {
		if last := min(p.Last(part.number), part.messages.Last()); last > 0 {
			n := s.removeExcept(part, part.newerRuns(p), removal.Purged)
			s.steps.removed(MessageDeleted, "the queue was purged", part, []Run{{From: 1, To: last}}, n)
			s.pruneDelayed(part)
			s.counters.delayedDiscarded += n
			r.Messages += n
		}
	}
	r.Routed = uint32(min(q.countNewer(p), math.MaxUint32))
	return r
}

// suspendsAutoDelete reports whether q survives the departure of its last consumer.
func (s *state) suspendsAutoDelete(q *queue) bool {
	return s.featureLevel >= feature.Guards && q.paused || q.scheduled != nil || s.isHeld(q)
}

// awaitNextConsumer makes an auto-delete queue without consumers stay, as a new one does, until a
// consumer has come and gone.
func (s *state) awaitNextConsumer(q *queue) {
	if s.featureLevel >= feature.Guards && q.autoDelete && !q.inUse {
		q.hadConsumer = false
	}
}

// Bounds describes the settings of q that remove or refuse messages while a backlog grows.
func (q *QueueInfo) Bounds() (list []string) {
	var settings arguments.Settings
	settings.Arguments, _ = table.Parse(q.Arguments, nil)
	settings.Policy, _ = table.Parse(q.Definition, nil)
	rules := settings.Rules()
	if rules.TTL >= 0 {
		list = append(list, fmt.Sprintf("its messages expire after %d ms (message-ttl)", rules.TTL))
	}
	effect := "drops its oldest messages"
	if rules.Refuses() {
		effect = "refuses new messages"
	}
	if rules.Length >= 0 {
		list = append(list, fmt.Sprintf("it %s beyond a length of %d (max-length)", effect, rules.Length))
	}
	if rules.Bytes >= 0 {
		list = append(list, fmt.Sprintf("it %s beyond %d bytes (max-length-bytes)", effect, rules.Bytes))
	}
	return list
}
