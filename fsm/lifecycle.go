package fsm

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
)

// maxBoots limits the number of recorded boot IDs. The oldest are dropped.
const maxBoots = 256

func (s *state) applyClientGone(c *ClientGone) Result {
	s.deleteRecord(c.Session)
	s.uploads.DropSession(c.Session)
	for _, q := range sortedQueues(s.drop.owned[c.Session]) {
		s.deleteQueue(q, removal.SessionEnded)
	}
	return Result{}
}

// applyLeaderStarted resets the state that is valid for only one leader's term (rules 7, 11 and
// 12).
func (s *state) applyLeaderStarted(c *LeaderStarted) Result {
	s.deleteAllRecords()
	s.beginLeadership(c.Leader, c.Cold, c.Boots)
	if c.Cold { // applications may need longer than the cluster to start again
		for _, q := range s.queues {
			if q.autoDelete && !s.isHeld(q) && q.hasMessages() {
				s.awaitNextConsumer(q)
			}
		}
	}
	s.unclaimAll()
	return Result{}
}

func (s *state) applyLeaderResumed(c *LeaderResumed) { s.beginLeadership(c.Leader, false, c.Boots) }

// beginLeadership does what LeaderStarted and LeaderResumed have in common.
func (s *state) beginLeadership(leader string, cold bool, boots []MemberBoot) {
	s.leader = string([]byte(leader))
	s.cursor = dropCursor{}
	// A client that resumes its own session sends its uploads again.
	s.uploads.DropExcept(func(id Session) bool { return s.records.has(id) && !s.clients.Has(id) })
	s.resetQueues(cold)
	if cold { // clients could not reconnect while the cluster was down
		s.mqttSessions.Restart(s.clock)
	}
	s.recordBoots(boots)
}

// resetQueues ends the deliveries, pending claims and consumers of all queues.
func (s *state) resetQueues(cold bool) {
	for _, q := range s.queues {
		// Touching a queue also prunes its deduplication window, which is replicated state.
		if !cold && !q.inUse && q.pendingClaims == 0 && q.window == nil && q.marks == nil &&
			q.mark == q.redeliveryMark && q.mark <= q.messages.Last() {
			continue
		}
		q.redeliveryMark = min(q.mark, q.messages.Last())
		q.mark, q.marks = q.redeliveryMark, q.marks.EndTerm(&q.messages)
		if q.inUse || cold { // time during which the cluster was down does not count towards x-expires
			q.inUse, q.unusedSince = false, s.clock
		}
		q.pendingClaims = 0
		s.touch(q)
	}
}

// unclaimAll makes all claimed messages ready, and then enforces their queues' length limits.
func (s *state) unclaimAll() {
	queues := s.claimedQueues()
	for _, q := range queues {
		why := q.evictionReason()
		q.messages.UnclaimAll()
		s.touch(q)
		s.enforceLimits(q, why)
	}
}

func (s *state) recordBoots(boots []MemberBoot) {
	for _, b := range boots {
		b.Server = string([]byte(b.Server))
		s.boots = slices.DeleteFunc(s.boots, func(old MemberBoot) bool { return old.Server == b.Server })
		s.boots = append(s.boots, b)
	}
	if extra := len(s.boots) - maxBoots; extra > 0 {
		s.boots = slices.Delete(s.boots, 0, extra)
	}
}

func (s *state) applyConsumerPresence(c *ConsumerPresence) Result {
	q := s.queues[c.Queue]
	if q == nil {
		return Result{}
	}
	s.touch(q)
	if c.Present {
		q.hadConsumer, q.inUse, q.unusedSince = true, true, 0
		if q.stream == nil && s.featureLevel < feature.Guards {
			q.hold = q.hold.Consumed()
		}
		return Result{}
	}
	if q.inUse {
		q.inUse, q.unusedSince = false, s.clock
	}
	if s.isHeld(q) && q.stream == nil && !q.hasMessages() {
		q.hold = q.hold.Consumed()
	}
	if s.suspendsAutoDelete(q) {
		s.awaitNextConsumer(q)
	} else if q.autoDelete && q.hadConsumer {
		s.deleteQueue(q, removal.AutoDeleted)
	}
	return Result{}
}

func (s *state) applyUseQueue(c *UseQueue) {
	if q := s.queues[c.Queue]; q != nil {
		s.renewLease(q)
	}
}

// renewLease restarts the x-expires period of a queue that has no consumers. It touches the queue
// even if the time is unchanged, so that a new length of the period is reported in its Deadlines.
func (s *state) renewLease(q *queue) {
	if !q.inUse {
		q.unusedSince = s.clock
		s.touch(q)
	}
}

func (s *state) applyDeleteUnused(c *DeleteUnused) Result {
	q := s.queues[c.Queue]
	if q == nil || !q.isUnused() || q.unusedSince > c.Since || s.clock < q.hold.End() {
		return Result{}
	}
	if q.mqtt != nil && q.mqtt.Filter != "" && s.mqttSessions.Members(q.vhost.number, q.mqtt.Filter) > 0 {
		s.awaitMember(q, 0)
		return Result{}
	}
	n := q.messages.Len()
	s.deleteQueue(q, removal.AutoDeleted)
	return Result{Messages: n}
}

// indexAbandoned lists the auto-delete queue q in s.abandoned while it waits for its consumers to
// return after a change of leader (rule 12).
func (s *state) indexAbandoned(q *queue) {
	if q.hadConsumer && !q.inUse && !q.draining {
		s.abandoned[q.number] = q
	} else {
		delete(s.abandoned, q.number)
	}
}
