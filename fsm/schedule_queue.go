package fsm

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/footprint"
)

// A queue, the target, keeps its scheduled messages in schedule queues: delay queues whose messages are
// not routed again. A schedule queue exists while it has messages, and is deleted with its target. Its
// arguments name the exchange to which its messages were published, which need not exist, and the
// target.

// MaxScheduledSequence is the last sequence of a schedule queue. Further messages start another one, so
// that a queue's number and a sequence fit into one integer.
const MaxScheduledSequence = 1<<16 - 1

// scheduleKey is what the messages of a schedule queue have in common.
type scheduleKey struct {
	exchange string
	admitted bool // they have been in a queue before, so they are not deduplicated
}

// scheduleTargetArguments holds the name of a schedule queue's second argument, by scheduleKey.admitted.
var scheduleTargetArguments = map[bool]string{false: "scheduled", true: "admitted"}

func (k scheduleKey) arguments(target *queue) []byte {
	return table.AppendText(table.AppendText(nil, delayOwnerArgument, k.exchange), scheduleTargetArguments[k.admitted], target.name)
}

// parseScheduleArguments is the inverse of scheduleKey.arguments. target is "" for other arguments.
func parseScheduleArguments(arguments []byte) (k scheduleKey, target string) {
	var two [2]table.Field
	fields, _ := table.Parse(arguments, two[:0])
	if len(fields) != 2 {
		return k, ""
	}
	k = scheduleKey{string(fields[0].Value), fields[1].Name == scheduleTargetArguments[true]}
	if fields[1].Name != scheduleTargetArguments[k.admitted] {
		return k, ""
	}
	return k, string(fields[1].Value)
}

// scheduleSet holds the schedule queues of a target or of an exchange's name. It is derived state, and
// nil if there are none.
type scheduleSet struct {
	queues   []*queue // in no order; most sets have one, for which a map would take ten times the memory
	messages uint64   // as of the last entry
}

// scheduleRole selects one of the two sets that contain a schedule queue.
type scheduleRole int

const (
	ofTarget scheduleRole = iota
	ofExchange
)

func (x *scheduleSet) with(q *queue, role scheduleRole) *scheduleSet {
	if x == nil {
		x = new(scheduleSet)
	}
	q.inScheduleSets[role] = int32(len(x.queues))
	x.queues = append(x.queues, q)
	return x
}

func (x *scheduleSet) without(q *queue, role scheduleRole) *scheduleSet {
	last, at := len(x.queues)-1, q.inScheduleSets[role]
	x.queues[last].inScheduleSets[role] = at
	x.queues[at] = x.queues[last]
	if x.queues = slices.Delete(x.queues, last, last+1); last == 0 {
		return nil
	}
	return x
}

// all returns the queues in no order. The result is valid until the set changes.
func (x *scheduleSet) all() []*queue {
	if x == nil {
		return nil
	}
	return x.queues
}

// sorted returns a copy of the queues, in ascending order of number.
func (x *scheduleSet) sorted() []*queue {
	return slices.SortedFunc(slices.Values(x.all()), func(a, b *queue) int { return cmp.Compare(a.number, b.number) })
}

func (x *scheduleSet) total() uint64 {
	if x == nil {
		return 0
	}
	return x.messages
}

// targetedKey selects the schedule queues of one target that have one key.
type targetedKey struct {
	target *queue
	key    scheduleKey
}

// scheduleQueueOf returns the queue for a target's next scheduled message, creating it if necessary.
func (s *state) scheduleQueueOf(target *queue, k scheduleKey) *queue {
	q := target.vhost.newestScheduled[targetedKey{target, k}]
	if q == nil || q.messages.Last() >= MaxScheduledSequence {
		q = &queue{number: s.nextNumber(), vhost: target.vhost, durable: true, arguments: k.arguments(target),
			queueState: queueState{unusedSince: s.clock}}
		s.insertQueue(q)
	}
	return q
}

// addScheduleQueue indexes q. Queues must be added in ascending order of number.
func (v *vhost) addScheduleQueue(q, target *queue, k scheduleKey) {
	if target == nil || !target.canSchedule() { // only in a forged backup, which checkDerived then refuses
		return
	}
	q.target, q.scheduleKey = target, &k
	target.scheduled, v.scheduled[k.exchange] = target.scheduled.with(q, ofTarget), v.scheduled[k.exchange].with(q, ofExchange)
	v.newestScheduled[targetedKey{target, k}] = q
	v.scheduleQueues++
}

// forgetScheduleQueue is called when the schedule queue q is deleted.
func (s *state) forgetScheduleQueue(q *queue) {
	v, target, k := q.vhost, q.target, *q.scheduleKey
	s.count(q, 0, 0)
	if key := (targetedKey{target, k}); v.newestScheduled[key] == q {
		delete(v.newestScheduled, key)
	}
	target.scheduled, v.scheduled[k.exchange] = target.scheduled.without(q, ofTarget), v.scheduled[k.exchange].without(q, ofExchange)
	if v.scheduled[k.exchange] == nil {
		delete(v.scheduled, k.exchange)
	}
	v.scheduleQueues--
	if target.scheduled == nil {
		s.renewLease(target)
	}
}

// countScheduled adds to the totals of the schedule queue q. more may have wrapped around.
func (q *queue) countScheduled(more uint64) {
	q.target.scheduled.messages += more
	q.vhost.scheduled[q.scheduleKey.exchange].messages += more
}

// countScheduledNow returns the number of q's scheduled messages, including the current entry's.
func (q *queue) countScheduledNow() (n uint64) {
	for _, part := range q.scheduled.all() {
		n += part.messages.Len()
	}
	return n
}

// scheduleQueueSize is what a schedule queue adds to the topology of its vhost.
func scheduleQueueSize(arguments []byte) footprint.Size { return footprint.Queue("", arguments) }

// ScheduleQueue is an internal queue of scheduled messages. They can be read like any messages, and
// Message.Expires is their due time. Move and DeleteMessages accept its number.
type ScheduleQueue struct {
	Number uint64
	Target string // the queue to which the messages belong
	// Admitted says that they were queued, moved or restored. Their exchange may never have routed them.
	Admitted bool
}

// ScheduleQueues returns, in ascending order of number, those that hold the scheduled messages of a queue.
//
//go:noinline
func (m *Machine) ScheduleQueues(number uint64) []ScheduleQueue {
	return listScheduleQueues(m, func(s *state) *scheduleSet {
		if q := s.queues[number]; q != nil {
			return q.scheduled
		}
		return nil
	})
}

// ExchangeScheduleQueues is like ScheduleQueues for the messages that were published to an exchange.
//
//go:noinline
func (m *Machine) ExchangeScheduleQueues(vhost uint64, exchange string) []ScheduleQueue {
	return listScheduleQueues(m, func(s *state) *scheduleSet {
		if v := s.vhosts[vhost]; v != nil {
			return v.scheduled[exchange]
		}
		return nil
	})
}

func listScheduleQueues(m *Machine, find func(*state) *scheduleSet) (list []ScheduleQueue) {
	m.mu.RLock()
	queues := slices.Clone(find(stateOf(m)).all())
	m.mu.RUnlock()
	for _, q := range queues { // these fields are immutable
		list = append(list, ScheduleQueue{Number: q.number, Target: q.target.name, Admitted: q.scheduleKey.admitted})
	}
	slices.SortFunc(list, func(a, b ScheduleQueue) int { return cmp.Compare(a.Number, b.Number) })
	return list
}
