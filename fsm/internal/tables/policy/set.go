package policy

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/pattern"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
)

// Table holds the policies of all vhosts.
type Table struct {
	patterns *pattern.Cache
	sets     map[uint64]*Set // by vhost number
	sum      uint64
}

// NewTable returns an empty table.
func NewTable(patterns *pattern.Cache) *Table {
	return &Table{patterns: patterns, sets: map[uint64]*Set{}}
}

// Sum returns the table's part of the state hash.
func (t *Table) Sum() uint64 { return t.sum }

// AddVhost returns the empty set of a new vhost.
func (t *Table) AddVhost(number uint64, name string) *Set {
	t.sets[number] = &Set{table: t, number: number, name: name, effective: map[selection]*Effective{}}
	return t.sets[number]
}

// DeleteVhost removes the set of a vhost from the table. The set can still be read.
func (t *Table) DeleteVhost(number uint64) {
	for _, p := range t.sets[number].All() {
		t.sum -= p.hash
	}
	delete(t.sets, number)
}

// Refresh recomputes what each policy selects at a new feature level, and its hash.
func (t *Table) Refresh(level uint16) {
	for _, s := range t.sets {
		for _, p := range s.All() {
			p.derive(level)
			t.rehash(p)
		}
	}
}

func (t *Table) rehash(p *Policy) {
	hash := p.digest()
	t.sum, p.hash = t.sum+hash-p.hash, hash
}

// Verify recomputes the hash and looks for removed policies, for tests.
func (t *Table) Verify() error {
	var sum uint64
	for _, s := range t.sets {
		for _, p := range s.All() {
			sum += p.digest()
		}
		for selected := range s.effective {
			if slices.ContainsFunc(selected[:], s.lacks) {
				return fmt.Errorf("vhost %s keeps a removed policy", s.name)
			}
		}
	}
	if sum != t.sum {
		return fmt.Errorf("the policies have the hash %x, but the table tracks %x", sum, t.sum)
	}
	return nil
}

// Set holds the policies of one vhost.
type Set struct {
	table  *Table
	number uint64
	name   string
	lists  lists

	userIndex, operatorIndex index                    // derived
	effective                map[selection]*Effective // derived: the selections of current policies merged so far
	matched                  *command.Matched         // see UseMatches
}

func (s *Set) index(operator bool) *index {
	if operator {
		return &s.operatorIndex
	}
	return &s.userIndex
}

// index is derived from a vhost's user policies or its operator policies.
type index struct {
	byName      map[string]*Policy
	patternSize int // the total
}

func (i *index) add(p *Policy) {
	if i.byName == nil {
		i.byName = map[string]*Policy{}
	}
	i.byName[p.name] = p
	i.patternSize += p.patternSize()
}

func (i *index) remove(p *Policy) {
	delete(i.byName, p.name)
	i.patternSize -= p.patternSize()
}

// Len returns the number of user and operator policies.
func (s *Set) Len() int { return s.lists.len() }

// All returns the user policies and then the operator policies, each in order of precedence.
func (s *Set) All() []*Policy { return append(s.users(), s.lists[operatorClass]...) }

// users returns the user policies of both classes in order of precedence.
func (s *Set) users() list {
	all := slices.Concat(s.lists[ordinaryClass], s.lists[workQueueClass])
	if len(s.lists[workQueueClass]) > 0 {
		slices.SortFunc(all, (*Policy).compare)
	}
	return all
}

// Find returns the policy with a name, or nil.
func (s *Set) Find(operator bool, name string) *Policy { return s.index(operator).byName[name] }

// Infos describes the user or operator policies in order of precedence.
func (s *Set) Infos(operator bool) (infos []Info) {
	all := s.lists[operatorClass]
	if !operator {
		all = s.users()
	}
	for _, p := range all {
		infos = append(infos, p.Info())
	}
	return infos
}

// Replace removes before and adds after, one of which may be nil. The caller must then pass each of
// the vhost's objects to Change.After.
func (s *Set) Replace(before, after *Policy) Change {
	s.lists.replace(before, after)
	if before != nil {
		s.index(before.operator).remove(before)
		maps.DeleteFunc(s.effective, func(selected selection, _ *Effective) bool { return selected[before.class] == before })
		s.table.sum -= before.hash
	}
	if after != nil {
		s.index(after.operator).add(after)
		s.table.rehash(after)
	}
	return s.newChange(s.lists, before, after)
}

// MayLimit returns a function that tells, by a queue's name, whether one of the policies may give
// it a length limit. It takes ownership of the slice, and the function needs no lock.
func MayLimit(all []*Policy) func(queue string) bool {
	limiting := list(slices.DeleteFunc(all, func(p *Policy) bool { return !p.limitsLength }))
	return func(queue string) bool { return limiting.first(Target{Name: queue, Kind: ToClassic | ToQuorum}) != nil }
}

// CheckPut validates a PutPolicy. It returns the existing policy of that name, if any, and the
// policy that replaces it, or a refusal.
func (s *Set) CheckPut(c *command.PutPolicy, level uint16) (before, after *Policy, r command.Result) {
	if r := command.CheckNames(nil, c.Name); r.Code != command.OK {
		return nil, nil, r
	}
	text := strings.Clone(c.Pattern) // the compiled pattern outlives the log entry
	matches, reason := s.table.compile(text, level)
	switch {
	case c.Name == "":
		return nil, nil, command.Invalid("a policy needs a name")
	case reason != "":
		return nil, nil, command.Invalid("%s", reason)
	case applyToKinds[c.ApplyTo] == 0:
		return nil, nil, command.Invalid(
			"Validation failed: apply-to '%s' unrecognised: expected all, queues, classic_queues, "+
				"quorum_queues, streams or exchanges", c.ApplyTo)
	case c.Priority < -maxPriority || c.Priority > maxPriority:
		return nil, nil, command.Invalid(
			"Validation failed: priority %d is out of range: its magnitude must not exceed %d", c.Priority, maxPriority)
	}
	if r := arguments.CheckDefinition(c.Definition, c.Operator, level); r.Code != command.OK {
		return nil, nil, r
	}
	before = s.Find(c.Operator, c.Name)
	after = &Policy{set: s, operator: c.Operator, name: strings.Clone(c.Name),
		pattern: text, applyTo: strings.Clone(c.ApplyTo),
		priority: c.Priority, definition: bytes.Clone(table.Sorted(c.Definition)), matches: matches}
	after.combinable = !c.Operator && level >= feature.CombinedPolicies
	if before != nil {
		after.keptStreams, after.combinable = before.keptStreams, before.combinable
	}
	after.derive(level)
	if r := s.checkTotals(before, after, level); r.Code != command.OK {
		return nil, nil, r
	}
	return before, after, command.Result{}
}

// checkTotals bounds the work of compiling a vhost's patterns and of matching a name.
func (s *Set) checkTotals(before, after *Policy, level uint16) command.Result {
	index := s.index(after.operator)
	count, size := len(index.byName)+1, index.patternSize+after.patternSize()
	if before != nil {
		size -= before.patternSize()
	}
	var limit string
	switch {
	case before == nil && count > MaxPolicies && level < feature.LargePolicies:
		limit = fmt.Sprintf("%d policies; more need feature level %d", MaxPolicies, feature.LargePolicies)
	case before == nil && count > maxLargePolicies:
		limit = fmt.Sprintf("%d policies", maxLargePolicies)
	case size > maxTotalPatternSize && level >= feature.LargePolicies:
		limit = fmt.Sprintf("%d bytes or instructions for all patterns; shorten or delete some", maxTotalPatternSize)
	default:
		return command.Result{}
	}
	return command.Invalid("cannot set policy '%s': vhost '%s' has reached the limit of %s",
		after.name, s.name, limit)
}

// compile compiles the pattern of a policy, if the feature level allows it. Otherwise it returns
// the reason for the refusal.
func (t *Table) compile(text string, level uint16) (compiled *pattern.Pattern, reason string) {
	compiled, err := t.patterns.CompileAt(text, level)
	var malformed *pattern.SyntaxError
	switch {
	case errors.As(err, &malformed):
		return nil, "Validation failed: " + err.Error()
	case err != nil:
		return nil, err.Error()
	case compiled.Extended() && level < feature.Lookaround:
		return nil, fmt.Sprintf("pattern '%s' uses look-around or other syntax that needs feature "+
			"level %d, but the cluster is at level %d: finish upgrading every node and unset "+
			"--max-feature-level", text, feature.Lookaround, level)
	}
	return compiled, ""
}
