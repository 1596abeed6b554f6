package policy

import (
	"cmp"
	"iter"
	"slices"
	"sort"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/pattern"
	"github.com/warrenmq/warren/fsm/internal/command"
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
// the positions of its ordinary and operator policy. If the lists are wide, an object has two
// elements: its number, and both positions. If the vhost has policies for work queues, the position
// of that policy follows in a further element.
type matchList []uint64

// objectMatch is the unpacked form of an object in a matchList.
type objectMatch struct {
	number   uint64
	selected selection
}

// lists holds a vhost's policies by class.
type lists [classes]list

func (l *lists) clone() (c lists) {
	for class := range l {
		c[class] = slices.Clone(l[class])
	}
	return c
}

func (l *lists) len() int {
	return len(l[ordinaryClass]) + len(l[workQueueClass]) + len(l[operatorClass])
}

// replace removes before and inserts after. Either may be nil.
func (l *lists) replace(before, after *Policy) {
	if before != nil {
		l[before.class].remove(before)
	}
	if after != nil {
		l[after.class].insert(after)
	}
}

func (l *lists) match(o Target) (selected selection) {
	for class := range l {
		selected[class] = l[class].first(o)
	}
	return selected
}

// wide reports whether positions exceed positionBits, which they can from feature.LargePolicies on.
func (l *lists) wide() bool {
	return max(len(l[ordinaryClass]), len(l[operatorClass])) >= 1<<positionBits
}

func (l *lists) pack(matches []objectMatch) (packed matchList) {
	slices.SortFunc(matches, func(a, b objectMatch) int { return cmp.Compare(a.number, b.number) })
	for _, m := range matches {
		position := func(c class) uint64 { return l[c].position(m.selected[c]) }
		user, operator := position(ordinaryClass), position(operatorClass)
		if l.wide() {
			packed = append(packed, m.number, user<<32|operator)
		} else {
			packed = append(packed, (m.number<<positionBits|user)<<positionBits|operator)
		}
		if len(l[workQueueClass]) > 0 {
			packed = append(packed, position(workQueueClass))
		}
	}
	return packed
}

// lookup returns the listed policies of an object, or otherwise if it is not listed.
func (l *lists) lookup(packed matchList, number uint64, otherwise selection) (selected selection) {
	positionsAt, numberShift, bits := 0, 2*positionBits, positionBits
	if l.wide() {
		positionsAt, numberShift, bits = 1, 0, 32
	}
	elements := positionsAt + 1 + min(len(l[workQueueClass]), 1)
	i, found := sort.Find(len(packed)/elements, func(i int) int { return cmp.Compare(number, packed[i*elements]>>numberShift) })
	if !found {
		return otherwise
	}
	positions, mask := packed[i*elements+positionsAt], uint64(1)<<bits-1
	selected[ordinaryClass] = l[ordinaryClass].at(positions >> bits & mask)
	selected[operatorClass] = l[operatorClass].at(positions & mask)
	selected[workQueueClass] = l[workQueueClass].at(packed[(i+1)*elements-1]) // nil if the list is empty
	return selected
}

// Steps bounds the work of matching a name against all policies.
func (s *Set) Steps(name string) (n int) {
	l, pairs := s.lists, pattern.PairsOf(name)
	for _, all := range l {
		for _, p := range all {
			if p.matches.MayMatch(&pairs) {
				n += p.matches.Steps(len(name))
			}
		}
	}
	return n + l.len()
}

// mayBeCostly reports whether matching that many objects against l could exceed maxInlineSteps.
func (l *lists) mayBeCostly(objects int) bool {
	steps := 0
	exceeds := func(p *Policy) bool {
		steps += p.matches.Steps(command.MaxNameBytes)
		return steps > maxInlineSteps/max(objects, 1)
	}
	return slices.ContainsFunc(l[:], func(all list) bool { return slices.ContainsFunc(all, exceeds) })
}

// Digest identifies everything but an object's name and kind that decides its policies.
func (s *Set) Digest(level uint16) uint64 {
	h := digest.Mix(s.number, uint64(level))
	for _, all := range s.lists {
		for _, p := range all {
			h = digest.Mix(h, p.hash)
		}
	}
	return h
}

// Object is a queue or an exchange with its current policies.
type Object struct {
	Number   uint64
	Target   Target
	Policies *Effective
}

// Objects gives access to the queues and exchanges of a vhost.
type Objects struct {
	Count int    // without deleted queues
	Upto  uint64 // no object has a higher number
	All   iter.Seq[Object]
}

// Job is a copy of what is needed to match names without a lock.
type Job struct {
	result  command.Matched
	lists   lists // after the command
	objects []Object
	match   func(current selection, o Target) selection
}

// PlanDeclaration matches a new name as each kind of object that it can become, because the vhost's
// default queue type may change. The kind takes the place of the object's number.
func (s *Set) PlanDeclaration(name string, level uint16, kinds ...Kind) *Job {
	if len(name) > command.MaxNameBytes || s.Steps(name) <= maxInlineSteps {
		return nil
	}
	job := &Job{result: command.Matched{Vhost: s.number, Policies: s.Digest(level)}, lists: s.lists.clone()}
	job.match = func(_ selection, o Target) selection { return job.lists.match(o) }
	for _, kind := range kinds {
		job.objects = append(job.objects, Object{Number: uint64(kind), Target: Target{Name: name, Kind: kind}})
	}
	return job
}

// PlanChange matches the objects as after a Replace. Like PlanDeclaration, it returns nil if that
// is cheap.
func (s *Set) PlanChange(before, after *Policy, objects Objects, level uint16) *Job {
	if before == nil && !(&lists{{after}}).mayBeCostly(objects.Count) { // no other pattern runs
		return nil
	}
	if before != nil && after != nil && before.Equal(after) {
		return nil
	}
	next := s.lists.clone()
	next.replace(before, after)
	return s.plan(s.newChange(next, before, after), next, objects, level)
}

// plan matches the objects as after a change that results in the lists next, unless that is cheap.
func (s *Set) plan(change Change, next lists, objects Objects, level uint16) *Job {
	if !next.mayBeCostly(objects.Count) {
		return nil
	}
	return &Job{result: command.Matched{Vhost: s.number, Policies: s.Digest(level), Upto: objects.Upto},
		lists: next, objects: slices.AppendSeq(make([]Object, 0, objects.Count), objects.All), match: change.rematch}
}

// Run matches the names, and returns c with the results. It calls pace before each pattern runs,
// with a bound on its steps, and stops at its first error.
func (job *Job) Run(c command.Command, pace func(steps int) error) (_ command.Command, err error) {
	result := job.result
	var matches []objectMatch
	proceed := func(steps int) bool {
		if err == nil {
			err = pace(steps)
		}
		return err == nil
	}
	for _, o := range job.objects {
		o.Target.proceed = proceed
		if selected := job.match(o.Policies.selected(), o.Target); selected != o.Policies.selected() {
			matches = append(matches, objectMatch{o.Number, selected})
		}
		if !proceed(0) {
			return nil, err
		}
	}
	result.Matches, result.Command = job.lists.pack(matches), c
	return &result, nil
}

// UseMatches has Initial and Change.After answer from m, until it is called with nil.
func (s *Set) UseMatches(m *command.Matched) { s.matched = m }
