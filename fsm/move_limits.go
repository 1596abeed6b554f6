package fsm

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
)

// moveLimits checks the messages of one Move against the limits of their destinations.
type moveLimits struct {
	source  *queue
	all     bool            // Move.WithinLimits
	full    map[*queue]bool // the destinations that have refused a message, which no later one may overtake
	refusal Result          // the first one in a restore from the trash
}

// check returns the refusal of the oldest destination that cannot take a message, or OK.
func (l *moveLimits) check(queues []*queue, size msgstore.Sizes) Result {
	full := findFullQueue(queues, size.Bodies, l.source)
	for _, q := range queues {
		if l.all && q != l.source && (l.full[q] || !q.keepsEverything(size)) {
			if l.full == nil {
				l.full = map[*queue]bool{}
			}
			full, l.full[q] = older(full, q), true
		}
	}
	switch { // the ending "would drop messages" is protocol: the warren command then suggests --evict
	case full == nil:
		return Result{}
	case l.all && full.discardsAtOnce():
		return refuse(QueueFull, "queue '%s' in vhost '%s' has a message TTL of 0, and would drop messages", full.name, full.vhost.name)
	case full.rules.Refuses():
		return refuse(QueueFull, "queue '%s' in vhost '%s' is full", full.name, full.vhost.name)
	}
	return refuse(QueueFull, "queue '%s' in vhost '%s' is full, and would drop messages", full.name, full.vhost.name)
}

// checkScheduled is check for a scheduled message. It assumes that the destination's ready and scheduled
// messages are all still there when the last one is due.
func (l *moveLimits) checkScheduled(to *queue, body uint64) Result {
	count, bytes := to.ready()
	for _, part := range to.scheduled.all() {
		count, bytes = count+part.messages.Len(), bytes+part.messages.Bytes()
	}
	waits := to.rules.Refuses() && !to.deadLettersRefused()
	if l.all && (to.discardsAtOnce() || !waits && to.rules.Exceeded(count+1, bytes+body)) {
		return refuse(QueueFull, "when its scheduled messages are due, queue '%s' in vhost '%s' would drop messages",
			to.name, to.vhost.name)
	}
	return Result{}
}

// keepsEverything reports whether q can take a message without dropping it or another one.
func (q *queue) keepsEverything(size msgstore.Sizes) bool {
	if limit, ok := q.storedLimit(); ok && q.messages.Len() > 0 && q.messages.StoredBytes()+size.Stored > limit {
		return false
	}
	return q.fitsWithoutDropping(size.Bodies) && !q.discardsAtOnce()
}

// storedLimit returns the limit on the stored bytes of a stream or a queue for QoS 0.
func (q *queue) storedLimit() (limit uint64, ok bool) {
	if q.forQoS0 {
		return q.mqtt.Limit, true
	}
	return uint64(q.rules.RetainBytes), q.stream != nil && q.rules.RetainBytes >= 0
}

// discardsAtOnce reports whether q loses every message that no consumer is waiting for.
func (q *queue) discardsAtOnce() bool { return q.rules.TTL == 0 && !q.rules.DeadLetter }

// MoveLimits reports whether a destination of a message of the queue source has a limit that
// Move.WithinLimits respects, and returns the refusal that the message would get from it now.
func (e *Estimator) MoveLimits(source uint64, m *Moved) (limited bool, refusal Result) {
	s := (*estimator)(e).state()
	limits := moveLimits{source: s.queues[source], all: true}
	if _, part := s.trashPart(source); part != nil {
		to := s.queues[m.To]
		if to == nil {
			return false, Result{}
		}
		_, stored := to.storedLimit()
		return stored || to.rules.Limited() || to.vhost.limitsMessages(), s.checkRestore(part, to, m, &limits)
	}
	if limits.source == nil || limits.source.scheduleKey != nil {
		return false, Result{}
	}
	s.router.estimating = true
	queues, _ := s.moveDestinations(limits.source, m) // apply reports any other refusal
	s.router.estimating = false
	limited = slices.ContainsFunc(queues, func(q *queue) bool {
		_, ok := q.storedLimit()
		return ok || q.rules.Limited()
	})
	return limited, limits.check(queues, s.sizeOf(&m.Message, 1))
}
