package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/tables/parameters"
)

// checkPutPolicy validates a PutPolicy. It returns the existing policy of that name, if any, and
// the policy that replaces it, or a refusal.
func (s *state) checkPutPolicy(c *PutPolicy) (before, after *policy, r Result) {
	v := s.vhosts[c.Vhost]
	if v == nil {
		return nil, nil, command.NoVhost(c.Vhost)
	}
	if r := command.CheckNames(nil, c.Name); r.Code != OK {
		return nil, nil, r
	}
	text := strings.Clone(c.Pattern) // the compiled pattern outlives the log entry
	matches, reason := s.compilePolicyPattern(text)
	switch {
	case c.Name == "":
		return nil, nil, refuse(PreconditionFailed, "a policy needs a name")
	case reason != "":
		return nil, nil, refuse(PreconditionFailed, "%s", reason)
	case applyToKinds[c.ApplyTo] == 0:
		return nil, nil, refuse(PreconditionFailed,
			"Validation failed: apply-to '%s' unrecognised: expected all, queues, classic_queues, "+
				"quorum_queues, streams or exchanges", c.ApplyTo)
	case c.Priority < -maxPolicyPriority || c.Priority > maxPolicyPriority:
		return nil, nil, refuse(PreconditionFailed,
			"Validation failed: priority %d is out of range: its magnitude must not exceed %d", c.Priority, maxPolicyPriority)
	}
	if r := arguments.CheckDefinition(c.Definition, c.Operator, s.featureLevel); r.Code != OK {
		return nil, nil, r
	}
	before = v.policyIndex(c.Operator).byName[c.Name]
	after = &policy{vhost: v, operator: c.Operator, name: strings.Clone(c.Name),
		pattern: text, applyTo: strings.Clone(c.ApplyTo),
		priority: c.Priority, definition: bytes.Clone(table.Sorted(c.Definition)), matches: matches}
	s.derivePolicy(after)
	if before != nil {
		after.keptStreams = before.keptStreams
	}
	if r := s.checkPolicyTotals(before, after); r.Code != OK {
		return nil, nil, r
	}
	return before, after, v.checkPolicyLimits(before, after)
}

// checkPolicyTotals bounds the work of compiling a vhost's patterns and of matching a name.
func (s *state) checkPolicyTotals(before, after *policy) Result {
	index := after.vhost.policyIndex(after.operator)
	count, size := len(index.byName)+1, index.patternSize+after.patternSize()
	if before != nil {
		size -= before.patternSize()
	}
	var limit string
	switch {
	case before == nil && count > MaxPolicies && s.featureLevel < feature.LargePolicies:
		limit = fmt.Sprintf("%d policies; more need feature level %d", MaxPolicies, feature.LargePolicies)
	case before == nil && count > maxLargePolicies:
		limit = fmt.Sprintf("%d policies", maxLargePolicies)
	case size > maxTotalPatternSize && s.featureLevel >= feature.LargePolicies:
		limit = fmt.Sprintf("%d bytes or instructions for all patterns; shorten or delete some", maxTotalPatternSize)
	default:
		return Result{}
	}
	return refuse(PreconditionFailed, "cannot set policy '%s': vhost '%s' has reached the limit of %s",
		after.name, after.vhost.name, limit)
}

func (p *policy) patternSize() int { return max(len(p.pattern), p.matches.Instructions()) }

func (s *state) applyPutPolicy(c *PutPolicy) Result {
	before, after, r := s.checkPutPolicy(c)
	if r.Code != OK {
		return r
	}
	if before != nil && before.equal(after) { // as when a deployment applies its settings again
		return Result{}
	}
	if before != nil {
		s.removePolicy(before)
	}
	s.insertPolicy(after)
	s.recordPolicy(before, after)
	s.policyChanged(newPolicyChange(*after.vhost.policyList(c.Operator), before, after))
	return Result{Created: before == nil}
}

func (s *state) applyDeletePolicy(c *DeletePolicy) Result {
	v := s.vhosts[c.Vhost]
	if v == nil {
		return command.NoVhost(c.Vhost)
	}
	p := v.policyIndex(c.Operator).byName[c.Name]
	if p == nil {
		return refuse(NotFound, "no policy '%s' in vhost '%s'", c.Name, v.name)
	}
	s.removePolicy(p)
	s.recordPolicy(p, nil)
	s.policyChanged(newPolicyChange(*v.policyList(c.Operator), p, nil))
	return Result{}
}

// policyChanged applies a policy change to the vhost's queues and exchanges. Each object is updated
// independently of the others, so their order does not matter.
func (s *state) policyChanged(c policyChange) {
	v, resolved := c.vhost, rulesCache{known: make(map[rulesKey]*resolvedRules)}
	for q := range s.queuesOf(v) {
		if g := c.policyAfter(q.policies, q.number, q.policyTarget()); g != q.policies {
			s.replacePolicy(v, &q.policies, g)
			s.installRules(q, resolved.lookup(s, q))
		}
	}
	for _, q := range s.dying {
		if q.draining && q.vhost == v {
			q.policies = c.policyAfter(q.policies, q.number, q.policyTarget())
			s.setRules(q)
		}
	}
	for _, e := range v.exchanges {
		if g := c.policyAfter(e.policies, e.number, e.policyTarget()); g != e.policies {
			s.replacePolicy(v, &e.policies, g)
			s.setExchangeRules(e)
			s.exchangesChanged = true
		}
	}
}

// policyTarget returns the name and kind by which policies select the queue. No policy applies to
// the internal queue of delayed messages.
func (q *queue) policyTarget() policyTarget {
	switch {
	case q.isDelayQueue():
		return policyTarget{}
	case q.stream != nil:
		return policyTarget{name: q.name, kind: toStreams, stream: q.number}
	case q.alwaysPersistent:
		return policyTarget{name: q.name, kind: toQuorum}
	}
	return policyTarget{name: q.name, kind: toClassic}
}

// policyTarget returns the name and kind by which policies select the exchange. No policy applies
// to the default exchange, which routes only by queue name, or to the event exchange, whose events
// an alternate exchange would reveal without a binding.
func (e *exchange) policyTarget() policyTarget {
	if e.name == "" || e.isEventExchange() {
		return policyTarget{}
	}
	return policyTarget{name: e.name, kind: toExchanges}
}

// setExchangeRules recomputes an exchange's alternate exchange and deduplication from its arguments
// and policies.
func (s *state) setExchangeRules(e *exchange) {
	fields, _ := table.Parse(e.arguments, nil)
	set := &arguments.Settings{Arguments: fields, Policy: e.policies.settings().Fields}
	e.alternate, _ = set.Text("alternate-exchange")
	e.window = s.dedup.Configure(e.window, e.vhost.windowOwner(e.number, nil), set.ExchangeDeduplication(e.routes))
}

// PolicyInfo describes a policy.
type PolicyInfo struct {
	Vhost, Name, Pattern string
	ApplyTo              string // all, queues, classic_queues, quorum_queues, streams or exchanges
	Priority             int64
	Definition           []byte // a field table without its length prefix, sorted by name
}

// Policies returns a vhost's user or operator policies in order of precedence: highest priority
// first, then by name.
func (m *Machine) Policies(vhost uint64, operator bool) []PolicyInfo {
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := m.state.vhosts[vhost]
	if v == nil {
		return nil
	}
	var list []PolicyInfo
	for _, p := range *v.policyList(operator) {
		list = append(list, p.info())
	}
	return list
}

// Policy looks up a user or operator policy by name.
func (m *Machine) Policy(vhost uint64, operator bool, name string) (PolicyInfo, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := m.state.vhosts[vhost]; v != nil {
		if p := v.policyIndex(operator).byName[name]; p != nil {
			return p.info(), true
		}
	}
	return PolicyInfo{}, false
}

func (p *policy) info() PolicyInfo {
	return PolicyInfo{Vhost: p.vhost.name, Name: p.name, Pattern: p.pattern, ApplyTo: p.applyTo,
		Priority: p.priority, Definition: p.definition}
}

// MayLimit returns a function that tells, by a queue's name, whether a policy may give it a length
// limit once the PutPolicy or DeletePolicy c is applied to the current state. The function takes no
// lock.
func (m *Machine) MayLimit(vhost uint64, c Command) func(queue string) bool {
	m.precompile(c)
	m.mu.RLock()
	defer m.mu.RUnlock()
	var limiting policies
	if v := m.state.vhosts[vhost]; v != nil {
		limiting = slices.Concat(v.policies, v.operatorPolicies)
	}
	if put, ok := c.(PutPolicy); ok {
		if _, after, r := m.state.checkPutPolicy(&put); r.Code == OK {
			limiting = append(limiting, after)
		}
	}
	limiting = slices.DeleteFunc(limiting, func(p *policy) bool { return !p.limitsLength })
	return func(queue string) bool {
		return limiting.first(policyTarget{name: queue, kind: toClassic | toQuorum}) != nil
	}
}

// PolicyWarnings adds to the function of that name a federation key whose upstream or set does not exist
// in a vhost. It does not evaluate sets and patterns.
func (m *Machine) PolicyWarnings(vhost string, definition []byte) []string {
	warnings := PolicyWarnings(definition)
	key, value, _ := FederationKey(definition)
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := m.state.vhostNames[vhost]
	if key == "" || v == nil {
		return warnings
	}
	_, exists := m.state.parameters.Get(v.number, key, value)
	unnamed := key == parameters.Upstream+"-pattern" || key != parameters.Upstream && value == "all"
	if !exists && !unnamed || m.state.parameters.Upstreams(v.number) == 0 {
		warnings = append(warnings, fmt.Sprintf("%s has no effect: %.60q selects no upstream, so nothing is federated", key, value))
	}
	return warnings
}
