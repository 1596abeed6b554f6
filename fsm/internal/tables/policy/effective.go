package policy

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
)

// class is a group of policies that compete with each other. One of each class can apply to an
// object.
type class uint8

const (
	ordinaryClass  class = iota
	workQueueClass       // user policies that have only keys of work queues; see Policy.combinable
	operatorClass
	classes
)

// selection holds an object's policy of each class, or nil.
type selection [classes]*Policy

// users returns the user policies in order of precedence. second is nil unless there are two.
func (s selection) users() (first, second *Policy) {
	first, second = s[ordinaryClass], s[workQueueClass]
	if first == nil || second != nil && second.compare(first) < 0 {
		return second, first
	}
	return first, second
}

// Effective holds the policies that apply to a queue or an exchange. It is immutable and shared by
// all objects with the same policies. A nil pointer means that none applies.
type Effective struct {
	selection            selection
	arguments.Definition                      // the merged definitions
	Classic              arguments.Definition // without the settings that are meant for quorum queues
	Federates            bool
}

func (g *Effective) selected() selection {
	if g == nil {
		return selection{}
	}
	return g.selection
}

// Names returns the names of the user policies, in order of precedence, and of the operator policy.
// A name is "" for none.
func (g *Effective) Names() (first, second, operator string) {
	name := func(p *Policy) string {
		if p == nil {
			return ""
		}
		return p.name
	}
	a, b := g.selected().users()
	return name(a), name(b), name(g.selected()[operatorClass])
}

// KeepStream makes the policies apply to a stream although they have keys for queues. Streams must
// be kept in ascending order of number, and Table.Refresh must follow.
func (g *Effective) KeepStream(number uint64) {
	for _, p := range g.selection {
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
	return s.merge(s.lists.match(o))
}

// Initial returns the effective policy of an object that is being declared or loaded.
func (s *Set) Initial(number uint64, o Target) *Effective {
	if s.matched == nil || o.Kind == 0 {
		return s.Match(o)
	}
	if s.matched.Upto == 0 {
		number = uint64(o.Kind)
	}
	return s.merge(s.lists.lookup(s.matched.Matches, number, selection{}))
}

// merge merges a selection of the vhost's policies, the first time that it is needed.
func (s *Set) merge(selected selection) *Effective {
	if selected == (selection{}) {
		return nil
	}
	g := s.effective[selected]
	if g != nil {
		return g
	}
	g = &Effective{selection: selected}
	first, second := selected.users()
	if first != nil {
		g.Encoded = first.definition
	}
	if second != nil {
		g.Encoded = arguments.CombineDefinitions(first.definition, second.definition)
	}
	if operator := selected[operatorClass]; operator != nil && first == nil {
		g.Encoded = operator.definition
	} else if operator != nil {
		g.Encoded = arguments.MergeDefinitions(g.Encoded, operator.definition)
	}
	g.Fields, _ = table.Parse(g.Encoded, nil)
	g.Classic, g.Federates = g.ForClassicQueue(false), slices.ContainsFunc(g.Fields, arguments.IsFederationKey)
	s.effective[selected] = g
	return g
}

// Change is the replacement of one of a vhost's policies, or of a batch.
type Change struct {
	set           *Set
	all           *lists  // after a batch, which leaves the other fields empty
	before, after *Policy // before is nil for a new policy, and after for a deleted one
	successors    list    // the policies of its class that may select an object that had before
	sameSelection bool    // after takes the place of before for the same objects
}

// newChange describes a change that has already been made in all.
func (s *Set) newChange(all lists, before, after *Policy) Change {
	c := Change{set: s, before: before, after: after}
	if before == nil {
		return c
	}
	c.sameSelection = after != nil && after.class == before.class && after.pattern == before.pattern &&
		after.kinds == before.kinds && after.applyTo == before.applyTo && after.priority >= before.priority
	for _, other := range all[before.class] {
		if other == after || other.compare(before) > 0 { // the rest would have taken precedence
			c.successors = append(c.successors, other)
		}
	}
	return c
}

// After returns an object's effective policy after the change. It is g, the one so far, if the
// change does not affect the object.
func (c *Change) After(g *Effective, number uint64, o Target) *Effective {
	s, selected := c.set, g.selected()
	if s.matched != nil && number <= s.matched.Upto {
		selected = s.lists.lookup(s.matched.Matches, number, selected)
	} else {
		selected = c.rematch(selected, o)
	}
	if selected == g.selected() {
		return g
	}
	return s.merge(selected)
}

// rematch returns the policies that apply to o after the change, given those that applied so far. It
// needs no lock.
func (c *Change) rematch(selected selection, o Target) selection {
	if c.all != nil {
		return c.all.match(o)
	}
	before, after := c.before, c.after
	if before != nil && selected[before.class] == before {
		if c.sameSelection {
			selected[before.class] = after
		} else {
			selected[before.class] = c.successors.first(o)
		}
		if after == nil || after.class == before.class {
			return selected
		}
	}
	if after != nil {
		if rival := selected[after.class]; (rival == nil || after.compare(rival) < 0) && (list{after}).first(o) != nil {
			selected[after.class] = after
		}
	}
	return selected
}
