package fsm

import (
	"cmp"
	"context"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/tables/policy"
)

// The leader matches costly policies before it proposes a command; see package policy.

// MatchPolicies returns a command with the same effect as c, which Apply handles without much
// pattern matching. That is c itself unless it is a costly change of policies, PutQueue or
// PutExchange. The time is saved only if the vhost's policies do not change until it is applied.
func (m *Machine) MatchPolicies(ctx context.Context, c Command) (Command, error) {
	return m.MatchPoliciesPaced(c, func(int) error { return ctx.Err() })
}

// MatchPoliciesPaced is MatchPolicies, but calls pace before each pattern runs, with a bound on its
// work in steps of about 15 ns. pace may block, and its error ends the call.
func (m *Machine) MatchPoliciesPaced(c Command, pace func(steps int) error) (Command, error) {
	var job *policy.Job
	if puts, ok := c.(PutPolicies); ok {
		job = m.planBatch(puts)
	} else {
		m.precompile(c)
		m.mu.RLock()
		job = stateOf(m).planMatches(c)
		m.mu.RUnlock()
	}
	if job == nil {
		return c, nil
	}
	return job.Run(c, pace)
}

// planBatch is like planMatches, but compiles the patterns without a lock.
func (m *Machine) planBatch(c PutPolicies) *policy.Job {
	set, level := m.copyPolicies(c.Vhost)
	if set == nil {
		return nil
	}
	batch, r := set.CheckBatch(c.Policies, level)
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := stateOf(m).vhosts[c.Vhost]; v != nil && r.Code == OK {
		return set.PlanBatch(batch, stateOf(m).governed(v), level)
	}
	return nil
}

// precompile compiles the patterns of a command, so that no lock is held meanwhile.
func (m *Machine) precompile(c Command) {
	var texts []string
	switch c := c.(type) {
	case *PutPolicy:
		texts = []string{c.Pattern}
	case PutPolicy:
		texts = []string{c.Pattern}
	case PutPermission:
		texts = []string{c.Configure, c.Write, c.Read}
	case *PutPermission:
		m.precompile(*c)
	case *PutTopicPermission:
		m.precompile(*c)
	case PutTopicPermission:
		texts = []string{c.Write, c.Read}
	default:
		return
	}
	m.mu.RLock()
	cache := stateOf(m).patterns
	m.mu.RUnlock()
	for _, text := range texts {
		_, _ = cache.Compile(text) // the cache keeps the error too
	}
}

// planMatches returns nil if c needs little matching, or would be refused.
func (s *state) planMatches(c Command) *policy.Job {
	if s.featureLevel < feature.Matched {
		return nil
	}
	switch c := c.(type) {
	case PutQueue:
		if v := s.vhosts[c.Vhost]; v != nil { // an existing one may be deleted first
			return v.policies.PlanDeclaration(c.Name, s.featureLevel, policy.ToClassic, policy.ToQuorum, policy.ToStreams)
		}
	case PutExchange:
		if v := s.vhosts[c.Vhost]; v != nil {
			return v.policies.PlanDeclaration(c.Name, s.featureLevel, policy.ToExchanges)
		}
	case PutPolicy:
		if before, after, r := s.checkPutPolicy(&c); r.Code == OK {
			v := s.vhosts[c.Vhost]
			return v.policies.PlanChange(before, after, s.governed(v), s.featureLevel)
		}
	case DeletePolicy:
		if v := s.vhosts[c.Vhost]; v != nil {
			if before := v.policies.Find(c.Operator, c.Name); before != nil {
				return v.policies.PlanChange(before, nil, s.governed(v), s.featureLevel)
			}
		}
	}
	return nil
}

func (s *state) applyMatched(c *Matched) Result {
	if v := s.vhosts[c.Vhost]; v != nil && v.policies.Digest(s.featureLevel) == c.Policies {
		v.policies.UseMatches(c)
		defer v.policies.UseMatches(nil)
	}
	return s.dispatch(c.Command)
}

// governed returns the objects of v that policies can select, in no particular order.
func (s *state) governed(v *vhost) policy.Objects {
	all := func(yield func(policy.Object) bool) {
		for q := range s.queuesOf(v) {
			if !yield(policy.Object{Number: q.number, Target: q.policyTarget(), Policies: q.policies}) {
				return
			}
		}
		for _, q := range s.dying {
			if q.draining && q.vhost == v && !yield(policy.Object{Number: q.number, Target: q.policyTarget(), Policies: q.policies}) {
				return
			}
		}
		for _, e := range v.exchanges {
			if !yield(policy.Object{Number: e.number, Target: e.policyTarget(), Policies: e.policies}) {
				return
			}
		}
	}
	return policy.Objects{Count: len(v.queues) + len(v.exchanges), Upto: s.lastNumber, All: all}
}

// matchesImages captures the vhosts in which matching could delay the loading of a snapshot.
func (s *state) matchesImages() (images []policy.MatchesImage) {
	if s.featureLevel < feature.Matched {
		return nil
	}
	for _, v := range s.vhosts {
		if image, costly := v.policies.Matches(s.governed(v)); costly {
			images = append(images, image)
		}
	}
	slices.SortFunc(images, func(a, b policy.MatchesImage) int { return cmp.Compare(a.Vhost, b.Vhost) })
	return images
}
