package fsm

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/base/pattern"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/tables/parameters"
	"github.com/warrenmq/warren/fsm/internal/tables/policy"
)

// Limits on the policies of a vhost below feature level 10.
const (
	MaxPolicies     = policy.MaxPolicies // for each kind of policy
	MaxPatternBytes = pattern.MaxBytes   // length of the regular expression
)

// PolicyInfo describes a policy.
type PolicyInfo = policy.Info

// checkPutPolicy adds the vhost's limits to policy.Set.CheckPut.
func (s *state) checkPutPolicy(c *PutPolicy) (before, after *policy.Policy, r Result) {
	v := s.vhosts[c.Vhost]
	if v == nil {
		return nil, nil, command.NoVhost(c.Vhost)
	}
	if before, after, r = v.policies.CheckPut(c, s.featureLevel); r.Code == OK {
		r = v.checkPolicyLimits(policy.Replacement{Before: before, After: after})
	}
	return before, after, r
}

func (s *state) applyPutPolicy(c *PutPolicy) Result {
	before, after, r := s.checkPutPolicy(c)
	if r.Code != OK || before != nil && before.Equal(after) { // as when a deployment applies its settings again
		return r
	}
	s.changePolicy(s.vhosts[c.Vhost], before, after)
	return Result{Created: before == nil}
}

func (s *state) applyPutPolicies(c *PutPolicies) Result {
	v := s.vhosts[c.Vhost]
	if v == nil {
		return command.NoVhost(c.Vhost)
	}
	batch, r := v.policies.CheckBatch(c.Policies, s.featureLevel)
	if r.Code == OK {
		r = v.checkPolicyLimits(batch.Replacements...)
	}
	if r.Code != OK {
		return r
	}
	for _, p := range batch.Replacements {
		s.recordPolicy(v, p.Before, p.After)
	}
	s.updatePolicies(v, v.policies.ReplaceAll(batch))
	return Result{}
}

func (s *state) applyDeletePolicy(c *DeletePolicy) Result {
	v := s.vhosts[c.Vhost]
	if v == nil {
		return command.NoVhost(c.Vhost)
	}
	p := v.policies.Find(c.Operator, c.Name)
	if p == nil {
		return refuse(NotFound, "no policy '%s' in vhost '%s'", c.Name, v.name)
	}
	s.changePolicy(v, p, nil)
	return Result{}
}

// changePolicy replaces a policy of v, and updates its queues and exchanges.
func (s *state) changePolicy(v *vhost, before, after *policy.Policy) {
	s.recordPolicy(v, before, after)
	s.updatePolicies(v, v.policies.Replace(before, after))
}

// recordPolicy accounts for the replacement of a policy, and records its event.
func (s *state) recordPolicy(v *vhost, before, after *policy.Policy) {
	if before != nil {
		s.charge(v, before.Size(), -1)
	}
	if after != nil {
		s.charge(v, after.Size(), 1)
	}
	s.events.recordPolicy(before, after)
}

// updatePolicies gives the queues and exchanges of v their policies after a change. Each object is updated
// independently of the others, so their order does not matter.
func (s *state) updatePolicies(v *vhost, c policy.Change) {
	resolved := rulesCache{known: make(map[rulesKey]*resolvedRules)}
	for q := range s.queuesOf(v) {
		if g := c.After(q.policies, q.number, q.policyTarget()); g != q.policies {
			s.replacePolicy(v, &q.policies, g)
			s.installRules(q, resolved.lookup(s, q))
		}
	}
	for _, q := range s.dying {
		if q.draining && q.vhost == v {
			q.policies = c.After(q.policies, q.number, q.policyTarget())
			s.setRules(q)
		}
	}
	for _, e := range v.exchanges {
		if g := c.After(e.policies, e.number, e.policyTarget()); g != e.policies {
			s.replacePolicy(v, &e.policies, g)
			s.setExchangeRules(e)
			s.exchangesChanged = true
		}
	}
}

// policyTarget returns the name and kind by which policies select the queue. No policy applies to
// the internal queue of delayed messages.
func (q *queue) policyTarget() policy.Target {
	switch {
	case q.isDelayQueue():
		return policy.Target{}
	case q.stream != nil:
		return policy.Target{Name: q.name, Kind: policy.ToStreams, Stream: q.number}
	case q.alwaysPersistent:
		return policy.Target{Name: q.name, Kind: policy.ToQuorum}
	}
	return policy.Target{Name: q.name, Kind: policy.ToClassic}
}

// policyTarget returns the name and kind by which policies select the exchange. No policy applies
// to the default exchange, which routes only by queue name, or to the event exchange, whose events
// an alternate exchange would reveal without a binding.
func (e *exchange) policyTarget() policy.Target {
	if e.name == "" || e.isEventExchange() {
		return policy.Target{}
	}
	return policy.Target{Name: e.name, Kind: policy.ToExchanges}
}

// setExchangeRules recomputes an exchange's alternate exchange and deduplication from its arguments
// and policies.
func (s *state) setExchangeRules(e *exchange) {
	fields, _ := table.Parse(e.arguments, nil)
	set := &arguments.Settings{Arguments: fields, Policy: e.policies.Settings().Fields}
	e.alternate, _ = set.Text("alternate-exchange")
	e.window = s.dedup.Configure(e.window, e.vhost.windowOwner(e.number, nil), set.ExchangeDeduplication(e.routes))
}

// Policies returns a vhost's user or operator policies in order of precedence: highest priority
// first, then by name.
//
//go:noinline
func (m *Machine) Policies(number uint64, operator bool) []PolicyInfo {
	return readVhost(m, number, func(v *vhost) []PolicyInfo { return v.policies.Infos(operator) })
}

// Policy looks up a user or operator policy by name.
func (m *Machine) Policy(vhost uint64, operator bool, name string) (PolicyInfo, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := stateOf(m).vhosts[vhost]; v != nil {
		if p := v.policies.Find(operator, name); p != nil {
			return p.Info(), true
		}
	}
	return PolicyInfo{}, false
}

// MayLimit returns a function that tells, by a queue's name, whether a policy may give it a length
// limit once the change of policies c is applied to the current state. The function takes no lock.
func (m *Machine) MayLimit(vhost uint64, c Command) func(queue string) bool {
	if _, ok := c.(PutPolicies); ok { // too rare to justify compiling all its patterns again
		return func(string) bool { return true }
	}
	m.precompile(c)
	m.mu.RLock()
	defer m.mu.RUnlock()
	var all []*policy.Policy
	if v := stateOf(m).vhosts[vhost]; v != nil {
		all = v.policies.All()
	}
	if put, ok := c.(PutPolicy); ok {
		if _, after, r := stateOf(m).checkPutPolicy(&put); r.Code == OK {
			all = append(all, after)
		}
	}
	return policy.MayLimit(all)
}

// PolicyWarnings adds to the function of that name a federation key whose upstream or set does not exist
// in a vhost. It does not evaluate sets and patterns.
func (m *Machine) PolicyWarnings(vhost string, definition []byte) []string {
	warnings := PolicyWarnings(definition)
	key, value, _ := FederationKey(definition)
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := stateOf(m).vhostNames[vhost]
	if key == "" || v == nil {
		return warnings
	}
	_, exists := stateOf(m).parameters.Get(v.number, key, value)
	unnamed := key == parameters.Upstream+"-pattern" || key != parameters.Upstream && value == "all"
	if !exists && !unnamed || stateOf(m).parameters.Upstreams(v.number) == 0 {
		warnings = append(warnings, fmt.Sprintf("%s has no effect: %.60q selects no upstream, so nothing is federated", key, value))
	}
	return warnings
}

// governedBy describes an object's policies, of which the given definition acts on it.
func governedBy(g *policy.Effective, definition []byte) Governed {
	first, second, operator := g.Names()
	return Governed{Policy: first, OperatorPolicy: operator, Definition: definition, SecondPolicy: second}
}

// noteFederated advances a version and reports changed parameters, if the policy federates its objects.
func (s *state) noteFederated(g *policy.Effective, version *uint64) {
	if g != nil && g.Federates {
		*version++
		s.entry.parametersChanged = true
	}
}

// replacePolicy gives one of the vhost's objects other policies.
func (s *state) replacePolicy(v *vhost, current **policy.Effective, next *policy.Effective) {
	s.noteFederated(*current, &v.catalog.federation)
	s.noteFederated(next, &v.catalog.federation)
	*current = next
}

// FederationVersion returns a number that changes when a queue or an exchange of a vhost gains, changes
// or loses a policy with a federation key, also by being created or deleted. Nodes count differently.
//
//go:noinline
func (m *Machine) FederationVersion(number uint64) uint64 {
	return readVhost(m, number, func(v *vhost) uint64 { return v.catalog.federation })
}

// BindingsVersion is like FederationVersion for the bindings from an exchange that has such a policy.
//
//go:noinline
func (m *Machine) BindingsVersion(number uint64, exchange string) uint64 {
	return readVhost(m, number, func(v *vhost) uint64 {
		if e := v.exchanges[exchange]; e != nil {
			return e.bindingsVersion
		}
		return 0
	})
}

type keptPoliciesSection struct{ Kept policy.KeptImages }

func (i *keptPoliciesSection) capture(v *saver)    { i.Kept = v.keptPolicies }
func (i *keptPoliciesSection) renumber(by offsets) { i.Kept.Renumber(by.object) }

func (i *image) loadPolicies(l *loader) error {
	if err := l.policies.Load(i.Policies, i.keptPolicies.Kept, i.v30.Combinable, l.featureLevel); err != nil {
		return err
	}
	for _, v := range l.vhosts {
		for _, p := range v.policies.All() {
			l.charge(v, p.Size(), 1)
		}
	}
	return nil
}
