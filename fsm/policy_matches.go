package fsm

import (
	"cmp"
	"context"
	"iter"
	"math"
	"slices"
	"sort"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/pattern"
)

// Matching a vhost's names against its policies can take minutes. Where it is costly, the leader does
// it without a lock, and log entries and snapshots carry the results. They are derived from the
// state, so the hash does not cover them.

const (
	// maxInlineSteps is the number of pattern steps, about 1 ms, that are left to apply.
	maxInlineSteps = 1 << 16
	// positionBits holds a position in a list of policies plus one, or 0 for no policy.
	positionBits = 9
)

// matchList holds the policies of some objects, sorted. Each element packs an object's number and
// the positions of its user and operator policy. If the lists are wide, an object has two elements:
// its number, and both positions.
type matchList []uint64

// objectMatch is the unpacked form of an object in a matchList.
type objectMatch struct {
	number uint64
	pair   policyPair
}

// policyLists holds a vhost's user policies and its operator policies.
type policyLists struct{ user, operator policies }

func (v *vhost) policyLists() policyLists { return policyLists{v.policies, v.operatorPolicies} }

func (l policyLists) clone() policyLists {
	return policyLists{slices.Clone(l.user), slices.Clone(l.operator)}
}

func (l policyLists) len() int { return len(l.user) + len(l.operator) }

// wide reports whether positions exceed positionBits, which they can from feature.LargePolicies on.
func (l policyLists) wide() bool { return max(len(l.user), len(l.operator)) >= 1<<positionBits }

func (l policyLists) pack(matches []objectMatch) (list matchList) {
	slices.SortFunc(matches, func(a, b objectMatch) int { return cmp.Compare(a.number, b.number) })
	for _, m := range matches {
		user, operator := l.user.position(m.pair.user), l.operator.position(m.pair.operator)
		if l.wide() {
			list = append(list, m.number, user<<32|operator)
		} else {
			list = append(list, (m.number<<positionBits|user)<<positionBits|operator)
		}
	}
	return list
}

// lookup returns the listed policies of an object, or otherwise if it is not listed.
func (l policyLists) lookup(list matchList, number uint64, otherwise policyPair) policyPair {
	elements, numberShift, bits := 1, 2*positionBits, positionBits
	if l.wide() {
		elements, numberShift, bits = 2, 0, 32
	}
	i, found := sort.Find(len(list)/elements, func(i int) int { return cmp.Compare(number, list[i*elements]>>numberShift) })
	if !found {
		return otherwise
	}
	positions, mask := list[(i+1)*elements-1], uint64(1)<<bits-1
	return policyPair{l.user.at(positions >> bits & mask), l.operator.at(positions & mask)}
}

// steps bounds the work of matching a name against all policies.
func (l policyLists) steps(name string) (n int) {
	pairs := pattern.PairsOf(name)
	for _, all := range []policies{l.user, l.operator} {
		for _, p := range all {
			if p.matches.MayMatch(&pairs) {
				n += p.matches.Steps(len(name))
			}
		}
	}
	return n + l.len()
}

// mayBeCostly reports whether matching all objects of v against l could exceed maxInlineSteps.
func (l policyLists) mayBeCostly(v *vhost) bool {
	steps := 0
	exceeds := func(p *policy) bool {
		steps += p.matches.Steps(MaxNameBytes)
		return steps > maxInlineSteps/max(len(v.queues)+len(v.exchanges), 1)
	}
	return slices.ContainsFunc(l.user, exceeds) || slices.ContainsFunc(l.operator, exceeds)
}

// policiesDigest identifies everything but an object's name and kind that decides its policies.
func (s *state) policiesDigest(v *vhost) uint64 {
	h := digest.Mix(v.number, uint64(s.featureLevel))
	for _, all := range []policies{v.policies, v.operatorPolicies} {
		for _, p := range all {
			h = digest.Mix(h, p.hash)
		}
	}
	return h
}

// governedObject is a queue or an exchange with its current policies.
type governedObject struct {
	number uint64
	target policyTarget
	pair   policyPair
}

// governed yields the objects of v that policies can select, in no particular order.
func (s *state) governed(v *vhost) iter.Seq[governedObject] {
	return func(yield func(governedObject) bool) {
		for q := range s.queuesOf(v) {
			if !yield(governedObject{q.number, q.policyTarget(), q.policies.pair()}) {
				return
			}
		}
		for _, q := range s.dying {
			if q.draining && q.vhost == v && !yield(governedObject{q.number, q.policyTarget(), q.policies.pair()}) {
				return
			}
		}
		for _, e := range v.exchanges {
			if !yield(governedObject{e.number, e.policyTarget(), e.policies.pair()}) {
				return
			}
		}
	}
}

// matchJob is a copy of what is needed to match names without a lock.
type matchJob struct {
	result  Matched
	lists   policyLists // after the command
	objects []governedObject
	match   func(current policyPair, o policyTarget) policyPair
}

// MatchPolicies returns a command with the same effect as c, which Apply handles without much
// pattern matching. That is c itself unless it is a costly PutPolicy, DeletePolicy, PutQueue or
// PutExchange. The time is saved only if the vhost's policies do not change until it is applied.
func (m *Machine) MatchPolicies(ctx context.Context, c Command) (Command, error) {
	return m.MatchPoliciesPaced(c, func(int) error { return ctx.Err() })
}

// MatchPoliciesPaced is MatchPolicies, but calls pace before each pattern runs, with a bound on its
// work in steps of about 15 ns. pace may block, and its error ends the call.
func (m *Machine) MatchPoliciesPaced(c Command, pace func(steps int) error) (_ Command, err error) {
	m.precompile(c)
	m.mu.RLock()
	job := m.state.planMatches(c)
	m.mu.RUnlock()
	if job == nil {
		return c, nil
	}
	result := job.result
	var matches []objectMatch
	proceed := func(steps int) bool {
		if err == nil {
			err = pace(steps)
		}
		return err == nil
	}
	for _, o := range job.objects {
		o.target.proceed = proceed
		if pair := job.match(o.pair, o.target); pair != o.pair {
			matches = append(matches, objectMatch{o.number, pair})
		}
		if !proceed(0) {
			return nil, err
		}
	}
	result.Matches, result.Command = job.lists.pack(matches), c
	return &result, nil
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
	cache := m.state.patterns
	m.mu.RUnlock()
	for _, text := range texts {
		_, _ = cache.Compile(text) // the cache keeps the error too
	}
}

// planMatches returns nil if c needs little matching, or would be refused.
func (s *state) planMatches(c Command) *matchJob {
	if s.featureLevel < feature.Matched {
		return nil
	}
	switch c := c.(type) {
	case PutQueue:
		if v := s.vhosts[c.Vhost]; v != nil { // an existing one may be deleted first
			return s.planDeclaration(v, c.Name, toClassic, toQuorum, toStreams)
		}
	case PutExchange:
		if v := s.vhosts[c.Vhost]; v != nil {
			return s.planDeclaration(v, c.Name, toExchanges)
		}
	case PutPolicy:
		if before, after, r := s.checkPutPolicy(&c); r.Code == OK {
			return s.planChange(before, after)
		}
	case DeletePolicy:
		if v := s.vhosts[c.Vhost]; v != nil {
			if before := v.policyIndex(c.Operator).byName[c.Name]; before != nil {
				return s.planChange(before, nil)
			}
		}
	}
	return nil
}

// planDeclaration matches a new name as each kind of object that it can become, because the vhost's
// default queue type may change. The kind takes the place of the object's number.
func (s *state) planDeclaration(v *vhost, name string, kinds ...targetKind) *matchJob {
	if len(name) > MaxNameBytes || v.policyLists().steps(name) <= maxInlineSteps {
		return nil
	}
	job := &matchJob{result: Matched{Vhost: v.number, Policies: s.policiesDigest(v)}, lists: v.policyLists().clone()}
	job.match = func(_ policyPair, o policyTarget) policyPair {
		return policyPair{job.lists.user.first(o), job.lists.operator.first(o)}
	}
	for _, kind := range kinds {
		job.objects = append(job.objects, governedObject{number: uint64(kind), target: policyTarget{name: name, kind: kind}})
	}
	return job
}

func (s *state) planChange(before, after *policy) *matchJob {
	changed := cmp.Or(before, after)
	v := changed.vhost
	if before == nil && !(policyLists{user: policies{after}}).mayBeCostly(v) { // no other pattern runs
		return nil
	}
	lists := v.policyLists().clone()
	list := &lists.user
	if changed.operator {
		list = &lists.operator
	}
	list.remove(before)
	if after != nil {
		list.insert(after)
	}
	if before != nil && after != nil && before.equal(after) || !lists.mayBeCostly(v) {
		return nil
	}
	change := newPolicyChange(*list, before, after)
	objects := make([]governedObject, 0, len(v.queues)+len(v.exchanges))
	return &matchJob{result: Matched{Vhost: v.number, Policies: s.policiesDigest(v), Upto: s.lastNumber},
		lists: lists, objects: slices.AppendSeq(objects, s.governed(v)), match: change.rematch}
}

func (s *state) applyMatched(c *Matched) Result {
	if v := s.vhosts[c.Vhost]; v != nil && s.policiesDigest(v) == c.Policies {
		v.matched = c
		defer func() { v.matched = nil }()
	}
	return s.dispatch(c.Command)
}

// initialPolicy returns the effective policy of an object that is being declared or loaded.
func (v *vhost) initialPolicy(number uint64, o policyTarget) *effectivePolicy {
	if v.matched == nil || o.kind == 0 {
		return v.matchPolicies(o)
	}
	if v.matched.Upto == 0 {
		number = uint64(o.kind)
	}
	return v.effectivePolicy(v.policyLists().lookup(v.matched.Matches, number, policyPair{}))
}

// policyAfter returns an object's effective policy after the change. It is g, the one so far, if
// the change does not affect the object.
func (c *policyChange) policyAfter(g *effectivePolicy, number uint64, o policyTarget) *effectivePolicy {
	v, pair := c.vhost, g.pair()
	if v.matched != nil && number <= v.matched.Upto {
		pair = v.policyLists().lookup(v.matched.Matches, number, pair)
	} else {
		pair = c.rematch(pair, o)
	}
	if pair == g.pair() {
		return g
	}
	return v.effectivePolicy(pair)
}

// matchesImage holds the policies of all objects of a vhost. Its encoded fields must never change:
// see image_versions.go.
type matchesImage struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Vhost   uint64
	Matches []uint64 // a matchList
}

// matchesImages captures the vhosts in which matching could delay the loading of a snapshot.
func (s *state) matchesImages() (images []matchesImage) {
	for _, v := range s.vhosts {
		if lists := v.policyLists(); s.featureLevel >= feature.Matched && lists.mayBeCostly(v) {
			var matches []objectMatch
			for o := range s.governed(v) {
				if o.pair != (policyPair{}) {
					matches = append(matches, objectMatch{o.number, o.pair})
				}
			}
			images = append(images, matchesImage{Vhost: v.number, Matches: lists.pack(matches)})
		}
	}
	slices.SortFunc(images, func(a, b matchesImage) int { return cmp.Compare(a.Vhost, b.Vhost) })
	return images
}

// useMatches has initialPolicy answer from the images until end is called.
func (s *state) useMatches(images []matchesImage) (end func()) {
	for _, i := range images {
		if v := s.vhosts[i.Vhost]; v != nil {
			v.matched = &Matched{Upto: math.MaxUint64, Matches: i.Matches}
		}
	}
	return func() {
		for _, v := range s.vhosts {
			v.matched = nil
		}
	}
}
