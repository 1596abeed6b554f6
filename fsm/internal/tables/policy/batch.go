package policy

import (
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/command"
)

// Batch is a checked PutPolicies. It is valid until the set changes.
type Batch struct {
	Replacements []Replacement // without the policies that stay as they are
	next         *Set          // has the resulting lists and indexes
}

// Replacement is a policy and its successor. Before is nil for a new policy.
type Replacement struct{ Before, After *Policy }

// CheckBatch is like CheckPut for several policies. It changes nothing.
func (s *Set) CheckBatch(puts []command.PutPolicy, level uint16) (Batch, command.Result) {
	b := Batch{next: s.Copy()}
	for _, put := range puts {
		before, after, r := b.next.CheckPut(&put, level)
		switch {
		case r.Code != command.OK:
			return Batch{}, r
		case before != nil && before.Equal(after):
			continue
		case before != nil:
			b.next.index(put.Operator).remove(before)
		}
		after.set = s
		b.next.index(put.Operator).add(after)
		b.Replacements = append(b.Replacements, Replacement{before, after})
	}
	for _, r := range b.Replacements {
		b.next.lists[r.After.class] = append(b.next.lists[r.After.class], r.After)
	}
	for class, all := range b.next.lists {
		b.next.lists[class] = slices.DeleteFunc(all, b.next.lacks)
		slices.SortFunc(b.next.lists[class], (*Policy).compare)
	}
	return b, command.Result{}
}

// ReplaceAll is like Replace for a batch.
func (s *Set) ReplaceAll(b Batch) Change {
	s.lists, s.userIndex, s.operatorIndex = b.next.lists, b.next.userIndex, b.next.operatorIndex
	maps.DeleteFunc(s.effective, func(selected selection, _ *Effective) bool {
		return slices.ContainsFunc(selected[:], s.lacks)
	})
	for _, r := range b.Replacements {
		if r.Before != nil {
			s.table.sum -= r.Before.hash
		}
		s.table.rehash(r.After)
	}
	return Change{set: s, all: &b.next.lists}
}

// PlanBatch is like PlanChange for a batch.
func (s *Set) PlanBatch(b Batch, objects Objects, level uint16) *Job {
	return s.plan(Change{all: &b.next.lists}, b.next.lists, objects, level)
}

// lacks reports whether p is a policy that has been replaced or deleted.
func (s *Set) lacks(p *Policy) bool { return p != nil && s.Find(p.operator, p.name) != p }
