package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/tables/policy"
)

// PolicyEffects describes a change of a policy. PreviewPolicyLosses tells what it does to messages.
type PolicyEffects struct {
	Warnings []string // a few sentences

	rules      map[uint64]*arguments.Rules // the new rules of the affected queues, by number
	unexamined int

	// Only a Draft sets these.
	interim    map[uint64][]*arguments.Rules // the rules that each queue has had between its old and its new ones
	trashTimes map[uint64]int64              // the new ones, by vhost
}

// PreviewPolicy returns what a PutPolicy or DeletePolicy would do to a
// vhost's queues and exchanges, or the refusal of a malformed or missing policy. It changes
// nothing, bounds its matching, and locks the state only briefly.
func (m *Machine) PreviewPolicy(vhostNumber uint64, c Command) (e PolicyEffects, r Result) {
	set, level := m.copyPolicies(vhostNumber)
	if set == nil || level < feature.StreamPolicies {
		return e, Result{}
	}
	var before, after *policy.Policy
	switch c := c.(type) {
	case PutPolicy:
		before, after, r = set.CheckPut(&c, level)
	case DeletePolicy:
		before = set.Find(c.Operator, c.Name)
	}
	if r.Code == OK && before == nil && after == nil {
		r = refuse(NotFound, "no such policy")
	}
	if r.Code != OK {
		return e, r
	}
	type row struct {
		policy.Object
		arguments.Traits
		queue uint64
	}
	preview := set.Preview(before, after, level >= feature.CombinedPolicies)
	e.rules = map[uint64]*arguments.Rules{}
	add := func(r row) {
		if rules := preview.Add(r.Object, r.Traits); rules != nil {
			e.rules[r.queue] = rules
		}
	}
	scan(m, vhostNumber, func(v *vhost) map[string]*queue { return v.queues }, add, func(q *queue) (row, bool) {
		return row{policy.Object{Target: q.policyTarget(), Policies: q.policies}, stateOf(m).policyTraits(q), q.number}, !q.forQoS0
	})
	scan(m, vhostNumber, func(v *vhost) map[string]*exchange { return v.exchanges }, add, func(e *exchange) (row, bool) {
		traits := arguments.Traits{Exchange: true, Arguments: e.arguments}
		return row{policy.Object{Target: e.policyTarget(), Policies: e.policies}, traits, 0}, true
	})
	e.Warnings, e.unexamined = preview.Warnings(), preview.Unexamined()
	return e, Result{}
}

// copyPolicies returns nil if the vhost does not exist.
func (m *Machine) copyPolicies(vhost uint64) (set *policy.Set, level uint16) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := stateOf(m).vhosts[vhost]; v != nil {
		set = v.policies.Copy()
	}
	return set, stateOf(m).featureLevel
}

func (s *state) policyTraits(q *queue) arguments.Traits {
	return arguments.Traits{Arguments: q.arguments, Stream: q.stream != nil, MQTT: q.mqtt != nil, Exempt: s.isStrategyExempt(q)}
}

// UnusedPolicies names up to ten user policies that match a queue but are displaced by others, and
// gives the reason for each key of its own policies that the queue ignores.
func (m *Machine) UnusedPolicies(queue uint64) (displaced []string, ignoredKeys map[string]string) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := stateOf(m).queues[queue]
	if q == nil || q.policies == nil {
		return nil, nil
	}
	return q.vhost.policies.Displaced(q.policyTarget(), q.policies), q.policies.Usage(stateOf(m).policyTraits(q)).Ignored
}
