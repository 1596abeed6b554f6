package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/pattern"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
)

// Limits on what is worked out for an operator. A pattern step takes about 15 ns.
const (
	maxPreviewSteps = 1 << 23
	objectSteps     = 16  // for visiting an object
	comparisonSteps = 512 // for comparing an object's settings, besides one for each of their bytes

	maxSentences = 6
	maxNamed     = 3  // objects in a sentence
	maxDisplaced = 10 // policies in the result of Set.Displaced
)

// Copy returns a set with the same policies that shares only immutable data with s and its table.
// It must not be used below feature.StreamPolicies, which modifies the policies.
func (s *Set) Copy() *Set {
	c := NewTable(new(pattern.Cache)).AddVhost(s.number, s.name)
	c.lists = s.lists.clone()
	c.userIndex = index{maps.Clone(s.userIndex.byName), s.userIndex.patternSize}
	c.operatorIndex = index{maps.Clone(s.operatorIndex.byName), s.operatorIndex.patternSize}
	return c
}

// Displaced names the first policies that select an object but do not apply to it. It omits those
// whose patterns are too slow to run under a lock.
func (s *Set) Displaced(o Target, g *Effective) (names []string) {
	steps, pairs := 0, pattern.PairsOf(o.Name)
	o.proceed = func(n int) bool {
		if steps+n > maxInlineSteps {
			return false
		}
		steps += n
		return true
	}
	for _, class := range []class{ordinaryClass, workQueueClass} {
		for _, p := range s.lists[class] {
			if len(names) < maxDisplaced && p != g.selected()[class] && p.matches.MayMatch(&pairs) && p.selects(o) {
				names = append(names, p.name)
			}
		}
	}
	return names
}

// Preview describes what a change of one policy does to the queues and exchanges of a vhost.
type Preview struct {
	change     Change
	combining  bool // the cluster has reached feature.CombinedPolicies
	steps      int
	unexamined int
	known      map[situationKey]outcome
	affected   map[effect]*affected
}

// situation is everything that decides the effects on an object.
type situation struct {
	before, after *Effective
	selected      bool // the new policy selects the object, whether or not it applies
	arguments.Traits
}

// situationKey is a comparable situation.
type situationKey struct {
	before, after                            *Effective
	arguments                                string // they decide whether a queue is a stream
	selected, exchange, mqtt, strategyExempt bool
}

// outcome is what a change does to the objects in one situation.
type outcome struct {
	effects []effect
	rules   *arguments.Rules // of a queue whose policies change
}

// affected counts the objects with the same effect.
type affected struct {
	count int
	names []string // the first in alphabetical order
}

// Preview makes a change in s, which must be a Copy. Pass each of the vhost's objects to
// Preview.Add.
func (s *Set) Preview(before, after *Policy, combining bool) *Preview {
	return &Preview{change: s.Replace(before, after), combining: combining,
		known: map[situationKey]outcome{}, affected: map[effect]*affected{}}
}

func (p *Preview) spend(steps int) bool {
	p.steps += steps
	return p.steps <= maxPreviewSteps
}

// Add examines an object, unless the preview has used up its steps. If it is a queue whose policies
// change, Add returns its new rules, which the caller must not modify.
func (p *Preview) Add(o Object, traits arguments.Traits) *arguments.Rules {
	result := p.outcomeFor(o, traits)
	if !p.spend(objectSteps) {
		p.unexamined++
		return nil
	}
	for _, e := range result.effects {
		a := p.affected[e]
		if a == nil {
			a = new(affected)
			p.affected[e] = a
		}
		a.count++
		at, _ := slices.BinarySearch(a.names, o.Target.Name)
		a.names = slices.Insert(a.names, at, o.Target.Name)[:min(a.count, maxNamed)]
	}
	return result.rules
}

// Unexamined returns the number of objects that Add has left out.
func (p *Preview) Unexamined() int { return p.unexamined }

func (p *Preview) outcomeFor(o Object, traits arguments.Traits) outcome {
	c := &p.change
	if c.before != nil && !c.sameSelection && o.Policies.selected()[c.before.class] == c.before {
		p.spend(len(c.successors))
	}
	if !p.spend(0) {
		return outcome{}
	}
	o.Target.proceed = p.spend
	s := situation{before: o.Policies, after: c.After(o.Policies, o.Number, o.Target), Traits: traits}
	if c.after != nil {
		s.selected = s.after.selected()[c.after.class] == c.after || list{c.after}.first(o.Target) != nil
	}
	if s.before == s.after && !s.selected || !p.spend(len(traits.Arguments)/8) {
		return outcome{}
	}
	key := situationKey{s.before, s.after, string(s.Arguments), s.selected, s.Exchange, s.MQTT, s.Exempt}
	result, known := p.known[key]
	if !known {
		p.spend(comparisonSteps + len(traits.Arguments) + len(s.before.Settings().Encoded) + len(s.after.Settings().Encoded))
		result = p.compare(s)
		p.known[key] = result
	}
	return result
}

// Warnings returns a few sentences, with the most common effects of each kind.
func (p *Preview) Warnings() (warnings []string) {
	all := slices.SortedFunc(maps.Keys(p.affected), func(a, b effect) int {
		return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(p.affected[b].count, p.affected[a].count),
			cmp.Compare(a.start, b.start), cmp.Compare(a.noun, b.noun), cmp.Compare(a.end, b.end))
	})
	var total, shown [effectKinds]int
	for _, e := range all {
		total[e.kind]++
	}
	for left := min(len(all), maxSentences); left > 0; {
		for kind := range shown {
			if left > 0 && shown[kind] < total[kind] {
				shown[kind]++
				left--
			}
		}
	}
	for _, e := range all {
		if shown[e.kind] > 0 {
			shown[e.kind]--
			warnings = append(warnings, e.start+" "+p.affected[e].describe(e.noun)+e.end)
		}
	}
	if len(all) > maxSentences {
		warnings = append(warnings, fmt.Sprintf("further effects are not shown (%d); see warren explain QUEUE", len(all)-maxSentences))
	}
	if p.unexamined > 0 {
		warnings = append(warnings, fmt.Sprintf("the effect on %d queues and exchanges was not checked, because that "+
			"would take too long; see warren explain QUEUE", p.unexamined))
	}
	return warnings
}

func (a *affected) describe(noun string) string {
	var names []string
	for _, name := range a.names {
		names = append(names, quote(name))
	}
	if a.count > 1 {
		noun += "s"
	}
	text := noun + " " + strings.Join(names, ", ")
	if a.count > len(names) {
		text += fmt.Sprintf(" and %d more", a.count-len(names))
	}
	return text
}
