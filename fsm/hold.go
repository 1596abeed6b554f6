package fsm

import (
	"math"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/tables/hold"
)

// beginHold holds all queues, streams and MQTT sessions. It must precede the requeuing of claimed
// messages.
func (s *state) beginHold(now int64) {
	until := now + hold.Period
	for _, q := range sortedQueues(s.queues) {
		if q.isDelayQueue() || q.stream != nil && q.messages.Len() == 0 {
			continue
		}
		claimed, claimedBytes := q.messages.Claimed()
		q.hold = q.hold.Renewed(q.number, until, claimed, claimedBytes)
		s.allowExcess(q, q.messages.Len(), q.messages.Bytes())
		if q.stream != nil { // newer messages wait too, because a stream is trimmed only from its head
			q.messages.PostponeTTL(until)
		}
		s.touch(q)
	}
	s.mqttSessions.Hold(until)
	s.ttlChanged = true
}

func (s *state) applyRecordRecovery(c *RecordRecovery) Result {
	if c.ID == s.recovery {
		return Result{}
	}
	s.recovery = strings.Clone(c.ID)
	s.beginHold(s.clock)
	if s.featureLevel >= feature.Guards { // the directory may be a copy, whose links would drain their sources
		s.parameters.HoldExistingLinks()
	}
	return Result{Created: true}
}

// isHeld reports whether the hold keeps the messages of q from auto-delete and from its length limits.
func (s *state) isHeld(q *queue) bool {
	return q.hold != nil && s.clock < q.hold.Until && s.featureLevel >= feature.Guards
}

// isUnprompted reports whether Warren itself sends the messages of a command. The length limits of a
// held queue do not apply to them.
func isUnprompted(op Opcode) bool {
	return op == OpDeadLetter || op == OpRelease || op == OpPublishOrDefer || op == OpPublishEvent
}

// waivesLimits reports whether q takes the messages of the current command beyond its length limits.
func (s *state) waivesLimits(q *queue) bool { return s.entry.unprompted && s.isHeld(q) }

// allowExcess lets q, if it is held, keep that many ready messages and bytes.
func (s *state) allowExcess(q *queue, count, bytes uint64) {
	if s.isHeld(q) {
		q.hold = q.hold.Covering(&q.rules.Limits, count, bytes)
	}
}

// keepReady lets q, if it is held, keep its ready messages.
func (s *state) keepReady(q *queue) {
	if q.hold != nil {
		count, bytes := q.ready()
		s.allowExcess(q, count, bytes)
	}
}

// EvictsOnlyForClients reports whether a queue is held and drops its oldest messages for a Publish, but
// not for a PublishOrDefer.
func (m *Machine) EvictsOnlyForClients(vhost uint64, queue string) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := stateOf(m)
	if v := s.vhosts[vhost]; v != nil && v.queues[queue] != nil {
		q := v.queues[queue]
		return s.isHeld(q) && q.rules.Limited() && !q.rules.Refuses()
	}
	return false
}

// Removal is a queue or an MQTT session that the end of a hold deletes unless its client returns,
// or a stream that it trims.
type Removal struct {
	Kind        string // "queue", "stream" or "mqtt-session"
	Vhost, Name string
	Messages    uint64 // that are removed
}

// Removals returns, in no order, what the end of the hold after a restore or a recovery would
// remove, and that time in Unix ms. The time is 0 if there is nothing. It visits every queue and
// session.
func (m *Machine) Removals() (list []Removal, at int64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := stateOf(m)
	add := func(until int64, r Removal) {
		if until > s.clock {
			list, at = append(list, r), until+s.realTime.Offset(until)
		}
	}
	listed := map[uint64]bool{} // the queues of listed sessions
	for _, session := range s.mqttSessions.View().Values() {
		if until := session.HeldUntil(); until != 0 && until == session.Ends() {
			listed[session.Queue] = true
			add(until, Removal{"mqtt-session", s.vhosts[session.Vhost].name, session.Client, s.mqttSessionInfo(&session).Messages})
		}
	}
	for _, q := range s.queues {
		switch until := q.hold.End(); {
		case listed[q.number]:
		case q.stream != nil && q.rules.TTL >= 0:
			if aged := q.messages.SeekTime(until-q.rules.TTL+1) - q.firstRetained(); aged > 0 {
				add(until, Removal{"stream", q.vhost.name, q.name, min(aged, q.messages.Len())})
			}
		case q.scheduled != nil:
		case q.autoDelete && q.hadConsumer, q.rules.Expires > 0 && !q.paused && q.unusedDeadline() == until:
			add(until, Removal{"queue", q.vhost.name, q.name, q.messages.Len()})
		}
	}
	return list, at
}

// CountExpired returns the number of messages that have expired at a time on the cluster clock.
func (m *Machine) CountExpired(now int64) (n int) {
	for _, queue := range m.Due(now, math.MaxInt) {
		n += len(m.ExpiredIn(queue, now, math.MaxInt))
	}
	return n
}

type holdsSection struct {
	Recovery string       // the ID of the last RecordRecovery
	Queues   []hold.Queue // ascending by number
	Sessions []int64      // for each of mqttSection.Sessions, the end of its hold or 0; loaded with them
}

func (i *holdsSection) capture(v *saver) {
	i.Recovery = v.recovery
	for _, q := range v.queues {
		if q.hold != nil {
			i.Queues = append(i.Queues, *q.hold)
		}
	}
	for n := range v.image.mqtt.Sessions {
		i.Sessions = append(i.Sessions, v.image.mqtt.Sessions[n].HeldUntil())
	}
}

func (i *holdsSection) renumber(by offsets) {
	for n := range i.Queues {
		i.Queues[n].Number += by.object
	}
}

func (i *holdsSection) load(l *loader) error {
	l.recovery = i.Recovery
	for _, h := range i.Queues {
		if q := l.newQueues.find(h.Number); q != nil {
			q.hold = &h
		}
	}
	return nil
}
