package fsm

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
)

// PreviewPolicyLosses predicts the messages that a change of policies would evict or expire at a time on
// the cluster clock. Its Losses name all of them, and the queues that would stop dead-lettering.
func (m *Machine) PreviewPolicyLosses(e PolicyEffects, now int64, bounds func() TrashBounds) RemovalPreview {
	var planned []plannedRemoval
	var ending removal.Names
	for number, rules := range e.rules {
		m.mu.RLock()
		if s, q := stateOf(m), stateOf(m).queues[number]; q != nil {
			if q.rules.DeadLetter && !rules.DeadLetter {
				ending.Add(q.name)
			}
			if p := s.planEviction(q, rules, now); p.sizes.Count > 0 {
				planned = append(planned, p)
			}
			if q.expiresSooner(rules) {
				p := s.plan(q, q.name, removal.AutoDeleted)
				p.addAll(append(q.hiddenQueues(), q)...)
				p.whenUnused = true
				planned = append(planned, p)
			}
			if q.rules.RetainDeadLetters && !rules.RetainDeadLetters {
				planned = append(planned, s.planDying(q))
			}
		}
		m.mu.RUnlock()
	}
	for i, p := range planned {
		if ms, changed := e.trashTimes[p.origin.Vhost]; changed && ms == 0 && p.fate == removal.Trashed {
			planned[i].fate = trashIsOff
		}
	}
	preview, report := forecast(m, planned, bounds)
	preview.Losses = append(report.PolicySentences(ending, e.unexamined), m.trashLosses(e.trashTimes, now)...)
	return preview
}

// trashLosses names the messages in the trash that new times, by vhost, would delete at once.
func (m *Machine) trashLosses(times map[uint64]int64, now int64) []string {
	if len(times) == 0 {
		return nil
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	var vhosts removal.Names
	ended := map[uint64]uint64{}
	for _, e := range stateOf(m).trash.Entries() {
		if ms, changed := times[e.Vhost]; changed && (ms == 0 || e.Changed+ms <= now) {
			ended[e.Vhost] += e.Sizes.Count
		}
	}
	var messages uint64
	for number, n := range ended {
		vhosts.Add(stateOf(m).vhosts[number].name)
		messages += n
	}
	return removal.TrashSentences(vhosts, messages)
}

// InterimLoss returns a sentence if the policies of a draft have to be set one at a time, and a queue would
// then lose messages that its final settings keep. Otherwise it returns "".
func (m *Machine) InterimLoss(e PolicyEffects, now int64) string {
	var losing removal.Names
	for number, interim := range e.interim {
		m.mu.RLock()
		if s, q := stateOf(m), stateOf(m).queues[number]; q != nil {
			evicted := func(rules *arguments.Rules) uint64 { return s.planEviction(q, rules, now).sizes.Count }
			if slices.ContainsFunc(interim, func(r *arguments.Rules) bool { return evicted(r) > evicted(e.rules[number]) }) {
				losing.Add(q.name)
			}
		}
		m.mu.RUnlock()
	}
	return removal.InterimSentence(losing, feature.PolicyBatches)
}

// expiresSooner reports whether q is unused, and new rules would delete it sooner if it stays so.
func (q *queue) expiresSooner(rules *arguments.Rules) bool {
	period := rules.Expires
	if q.mqtt != nil {
		period = q.mqtt.Expires(period)
	}
	return q.isUnused() && period > 0 && (q.rules.Expires <= 0 || period < q.rules.Expires)
}

// planEviction returns the backlog that new rules would evict from q.
func (s *state) planEviction(q *queue, rules *arguments.Rules, now int64) plannedRemoval {
	var n uint64
	p := s.plan(q, q.name, removal.OverLimit)
	if q.stream != nil {
		n, p.estimated = s.beyondRetention(q, rules, now)
	} else if rules.Limits != q.rules.Limits && rules.Overflow == arguments.DropHead {
		n, p.estimated = q.beyondLimits(rules.Limits)
		if rules.DeadLetter {
			p.fate = removal.DeadLettered
		}
	}
	p.add(q, n)
	return p
}

// beyondLimits returns how many ready messages exceed length limits. For a limit on bytes, it assumes
// that all have the same size.
func (q *queue) beyondLimits(l arguments.Limits) (n uint64, estimated bool) {
	count, bytes := q.ready()
	if l.Length >= 0 {
		n = count - min(count, uint64(l.Length))
	}
	if l.Bytes >= 0 && bytes > uint64(l.Bytes) {
		fitting := min(uint64(float64(count)*float64(l.Bytes)/float64(bytes)), count-1)
		return max(n, count-fitting), true
	}
	return n, false
}

// beyondRetention returns how many messages of a stream a changed retention would remove.
func (s *state) beyondRetention(q *queue, rules *arguments.Rules, now int64) (n uint64, estimated bool) {
	var segment uint64
	if s.keptSegment(q) > 0 {
		segment = uint64(rules.SegmentBytes)
	}
	resized := rules.SegmentBytes != q.rules.SegmentBytes && segment > 0
	if rules.TTL >= 0 && (rules.TTL != q.rules.TTL || resized) {
		n = q.messages.SeekTime(now-rules.TTL) - q.firstRetained()
		if estimated = segment > 0; estimated {
			n = min(n, q.messages.ExcessRetained(0, segment))
		}
	}
	if rules.RetainBytes >= 0 && (rules.RetainBytes != q.rules.RetainBytes || resized) {
		if excess := q.messages.ExcessRetained(uint64(rules.RetainBytes), segment); excess > n {
			return excess, true
		}
	}
	return n, estimated
}
