package policy

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
)

// policyPair is a user policy and an operator policy, either of which may be nil.
type policyPair struct{ user, operator *Policy }

// Effective holds the policies that apply to a queue or an exchange. It is immutable and shared by
// all objects with the same policies. A nil pointer means that none applies.
type Effective struct {
	policyPair
	arguments.Definition                      // the merged definitions
	Classic              arguments.Definition // without the settings that are meant for quorum queues
	Federates            bool
}

func (g *Effective) pair() policyPair {
	if g == nil {
		return policyPair{}
	}
	return g.policyPair
}

// Names returns the names of the user policy and of the operator policy, or "" for none.
func (g *Effective) Names() (user, operator string) {
	if p := g.pair().user; p != nil {
		user = p.name
	}
	if p := g.pair().operator; p != nil {
		operator = p.name
	}
	return user, operator
}

// KeepStream makes the policies apply to a stream although they have keys for queues. Streams must
// be kept in ascending order of number, and Table.Refresh must follow.
func (g *Effective) KeepStream(number uint64) {
	for _, p := range []*Policy{g.user, g.operator} {
		if p != nil && p.kinds&ToStreams == 0 {
			p.keptStreams = append(p.keptStreams, number)
		}
	}
}

// Settings returns the effective settings.
func (g *Effective) Settings() arguments.Definition {
	if g == nil {
		return arguments.Definition{}
	}
	return g.Definition
}

// Match returns the effective policy of one of the vhost's queues or exchanges.
func (s *Set) Match(o Target) *Effective {
	return s.merge(policyPair{s.lists.user.first(o), s.lists.operator.first(o)})
}

// Initial returns the effective policy of an object that is being declared or loaded.
func (s *Set) Initial(number uint64, o Target) *Effective {
	if s.matched == nil || o.Kind == 0 {
		return s.Match(o)
	}
	if s.matched.Upto == 0 {
		number = uint64(o.Kind)
	}
	return s.merge(s.lists.lookup(s.matched.Matches, number, policyPair{}))
}

// merge merges a pair of the vhost's policies, the first time that it is needed.
func (s *Set) merge(pair policyPair) *Effective {
	if pair == (policyPair{}) {
		return nil
	}
	g := s.effective[pair]
	if g != nil {
		return g
	}
	g = &Effective{policyPair: pair}
	switch {
	case pair.operator == nil:
		g.Encoded = pair.user.definition
	case pair.user == nil:
		g.Encoded = pair.operator.definition
	default:
		g.Encoded = arguments.MergeDefinitions(pair.user.definition, pair.operator.definition)
	}
	g.Fields, _ = table.Parse(g.Encoded, nil)
	g.Classic, g.Federates = g.ForClassicQueue(false), slices.ContainsFunc(g.Fields, arguments.IsFederationKey)
	s.effective[pair] = g
	return g
}

// Change is the replacement of one of a vhost's policies.
type Change struct {
	set           *Set
	operator      bool
	before, after *Policy // before is nil for a new policy, and after for a deleted one
	successors    list    // the policies that may select an object that had before
	sameSelection bool    // after takes the place of before for the same objects
}

// newChange describes a change that has already been made in all.
func newChange(all list, before, after *Policy) Change {
	p := cmp.Or(before, after)
	c := Change{set: p.set, operator: p.operator, before: before, after: after}
	if before == nil {
		return c
	}
	c.sameSelection = after != nil && after.pattern == before.pattern && after.kinds == before.kinds &&
		after.applyTo == before.applyTo && after.priority >= before.priority
	for _, other := range all {
		if other == after || other.compare(before) > 0 { // the rest would have taken precedence
			c.successors = append(c.successors, other)
		}
	}
	return c
}

// After returns an object's effective policy after the change. It is g, the one so far, if the
// change does not affect the object.
func (c *Change) After(g *Effective, number uint64, o Target) *Effective {
	s, pair := c.set, g.pair()
	if s.matched != nil && number <= s.matched.Upto {
		pair = s.lists.lookup(s.matched.Matches, number, pair)
	} else {
		pair = c.rematch(pair, o)
	}
	if pair == g.pair() {
		return g
	}
	return s.merge(pair)
}

// rematch returns the policies that apply to o after the change, given those that applied so far. It
// needs no lock.
func (c *Change) rematch(pair policyPair, o Target) policyPair {
	one := &pair.user
	if c.operator {
		one = &pair.operator
	}
	switch had := c.before != nil && *one == c.before; {
	case had && c.sameSelection:
		*one = c.after
	case had:
		*one = c.successors.first(o)
	case c.after != nil && (*one == nil || c.after.compare(*one) < 0) && (list{c.after}).first(o) != nil:
		*one = c.after
	}
	return pair
}
