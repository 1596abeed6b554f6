package fsm

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/pattern"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
)

// policy applies settings to the queues and exchanges of a vhost whose names match a pattern. An
// operator policy overrides a user policy, except that the smaller value wins if both set the same
// numeric limit.
type policy struct {
	vhost      *vhost
	operator   bool
	name       string
	pattern    string // unanchored regular expression
	applyTo    string
	priority   int64
	definition []byte // field table of argument names without the "x-" prefix

	keptStreams []uint64 // sorted queue numbers; see migrateToStreamPolicies

	// Derived fields.
	matches      *pattern.Pattern
	kinds        targetKind // see selectedKinds
	limitsLength bool
	hash         uint64 // contribution to state.sum
}

func (p *policy) digest() uint64 {
	h := digest.String(digest.Bools(digest.Mix(digest.SeedPolicy, p.vhost.number), p.operator), p.name)
	h = digest.String(digest.String(h, p.pattern), p.applyTo)
	for _, number := range p.keptStreams {
		h = digest.Mix(h, number)
	}
	return digest.Bytes(digest.Mix(h, uint64(p.priority)), p.definition)
}

// equal reports whether two policies of the same name are the same.
func (p *policy) equal(o *policy) bool {
	return p.pattern == o.pattern && p.applyTo == o.applyTo && p.priority == o.priority &&
		bytes.Equal(p.definition, o.definition)
}

// compare orders policies by precedence: highest priority first, then by name.
func (p *policy) compare(o *policy) int {
	return cmp.Or(cmp.Compare(o.priority, p.priority), strings.Compare(p.name, o.name))
}

// policies holds a vhost's user policies or its operator policies, in order of precedence.
type policies []*policy

// position returns the index of one of the policies plus one, or 0 for nil.
func (l policies) position(p *policy) uint64 {
	if p == nil {
		return 0
	}
	at, _ := slices.BinarySearchFunc(l, p, (*policy).compare)
	return uint64(at + 1)
}

// at is the inverse of position.
func (l policies) at(position uint64) *policy {
	if position == 0 || position > uint64(len(l)) {
		return nil
	}
	return l[position-1]
}

func (l *policies) insert(p *policy) {
	at, _ := slices.BinarySearchFunc(*l, p, (*policy).compare)
	*l = slices.Insert(*l, at, p)
}

func (l *policies) remove(p *policy) {
	*l = slices.DeleteFunc(*l, func(x *policy) bool { return x == p })
}

// policyList returns the vhost's operator policies or its user policies.
func (v *vhost) policyList(operator bool) *policies {
	if operator {
		return &v.operatorPolicies
	}
	return &v.policies
}

// policyIndex is derived from one of a vhost's lists of policies.
type policyIndex struct {
	byName      map[string]*policy
	patternSize int // the total
}

func (v *vhost) policyIndex(operator bool) *policyIndex {
	if operator {
		return &v.operatorIndex
	}
	return &v.userIndex
}

func (i *policyIndex) add(p *policy) {
	if i.byName == nil {
		i.byName = map[string]*policy{}
	}
	i.byName[p.name] = p
	i.patternSize += p.patternSize()
}

func (i *policyIndex) remove(p *policy) {
	delete(i.byName, p.name)
	i.patternSize -= p.patternSize()
}

// derivePolicy sets the fields that follow from p's definition.
func (s *state) derivePolicy(p *policy) {
	fields, _ := table.Parse(p.definition, nil)
	limits := (&arguments.Settings{Policy: fields}).Limits(false)
	p.kinds, p.limitsLength = s.selectedKinds(p), limits.Limited()
}

// insertPolicy adds p to its vhost and computes its hash. It does not update queues or exchanges.
func (s *state) insertPolicy(p *policy) {
	p.vhost.policyList(p.operator).insert(p)
	p.vhost.policyIndex(p.operator).add(p)
	s.derivePolicy(p)
	p.hash = p.digest()
	s.sum += p.hash
	s.charge(p.vhost, p.size(), 1)
}

func (s *state) removePolicy(p *policy) {
	p.vhost.policyList(p.operator).remove(p)
	p.vhost.policyIndex(p.operator).remove(p)
	maps.DeleteFunc(p.vhost.effective, func(pair policyPair, _ *effectivePolicy) bool {
		return pair.user == p || pair.operator == p
	})
	s.sum -= p.hash
	s.charge(p.vhost, p.size(), -1)
}

// policyPair is a user policy and an operator policy, either of which may be nil.
type policyPair struct{ user, operator *policy }

// effectivePolicy holds the policies that apply to a queue or an exchange. It is immutable and
// shared by all objects with the same policies. A nil pointer means that none applies.
type effectivePolicy struct {
	policyPair
	arguments.Definition                      // the merged definitions
	classic              arguments.Definition // without the settings that are meant for quorum queues
	federates            bool
}

func (g *effectivePolicy) info() (i Governed) {
	if g == nil {
		return i
	}
	if i.Definition = g.Encoded; g.user != nil {
		i.Policy = g.user.name
	}
	if g.operator != nil {
		i.OperatorPolicy = g.operator.name
	}
	return i
}

func (g *effectivePolicy) pair() policyPair {
	if g == nil {
		return policyPair{}
	}
	return g.policyPair
}

// settings returns the effective settings.
func (g *effectivePolicy) settings() arguments.Definition {
	if g == nil {
		return arguments.Definition{}
	}
	return g.Definition
}

// policyTarget is the name and kind of a queue or an exchange, as matched against policies.
type policyTarget struct {
	name   string
	kind   targetKind
	stream uint64 // the number of a stream; 0 for other objects
	// proceed, if not nil, is called before each pattern runs. After false, the result is meaningless.
	proceed func(steps int) bool
}

// targetKind is a bit set of the object kinds that a policy applies to.
type targetKind uint8

const (
	toClassic targetKind = 1 << iota
	toQuorum
	toStreams
	toExchanges
)

// applyToKinds maps each valid apply-to value to the object kinds it selects.
var applyToKinds = map[string]targetKind{"all": toClassic | toQuorum | toStreams | toExchanges,
	"queues":         toClassic | toQuorum | toStreams,
	"classic_queues": toClassic, "quorum_queues": toQuorum, "streams": toStreams, "exchanges": toExchanges}

func (p *policy) selects(o policyTarget) bool {
	return (p.kinds&o.kind != 0 || o.stream != 0 && p.keeps(o.stream)) &&
		(o.proceed == nil || o.proceed(p.matches.Steps(len(o.name)))) && p.matches.MatchString(o.name)
}

// first returns the first policy that selects o, or nil.
func (l policies) first(o policyTarget) *policy {
	if len(l) == 0 {
		return nil
	}
	pairs := pattern.PairsOf(o.name)
	for _, p := range l {
		if p.matches.MayMatch(&pairs) && p.selects(o) {
			return p
		}
	}
	return nil
}

// matchPolicies returns the effective policy of one of the vhost's queues or exchanges.
func (v *vhost) matchPolicies(o policyTarget) *effectivePolicy {
	return v.effectivePolicy(policyPair{v.policies.first(o), v.operatorPolicies.first(o)})
}

// effectivePolicy merges a pair of the vhost's policies, the first time that it is needed.
func (v *vhost) effectivePolicy(pair policyPair) *effectivePolicy {
	if pair == (policyPair{}) {
		return nil
	}
	g := v.effective[pair]
	if g != nil {
		return g
	}
	g = &effectivePolicy{policyPair: pair}
	switch {
	case pair.operator == nil:
		g.Encoded = pair.user.definition
	case pair.user == nil:
		g.Encoded = pair.operator.definition
	default:
		g.Encoded = arguments.MergeDefinitions(pair.user.definition, pair.operator.definition)
	}
	g.Fields, _ = table.Parse(g.Encoded, nil)
	g.classic, g.federates = g.ForClassicQueue(false), slices.ContainsFunc(g.Fields, arguments.IsFederationKey)
	v.effective[pair] = g
	return g
}

// policyChange is the replacement of one of a vhost's policies.
type policyChange struct {
	vhost         *vhost
	operator      bool
	before, after *policy  // before is nil for a new policy, and after for a deleted one
	successors    policies // the policies that may select an object that had before
	sameSelection bool     // after takes the place of before for the same objects
}

// newPolicyChange describes a change that has already been made in list.
func newPolicyChange(list policies, before, after *policy) policyChange {
	p := cmp.Or(before, after)
	c := policyChange{vhost: p.vhost, operator: p.operator, before: before, after: after}
	if before == nil {
		return c
	}
	c.sameSelection = after != nil && after.pattern == before.pattern && after.kinds == before.kinds &&
		after.applyTo == before.applyTo && after.priority >= before.priority
	for _, other := range list {
		if other == after || other.compare(before) > 0 { // the rest would have taken precedence
			c.successors = append(c.successors, other)
		}
	}
	return c
}

// rematch returns the policies that apply to o after the change, given those that applied so far. It
// needs no lock.
func (c *policyChange) rematch(pair policyPair, o policyTarget) policyPair {
	one := &pair.user
	if c.operator {
		one = &pair.operator
	}
	switch had := c.before != nil && *one == c.before; {
	case had && c.sameSelection:
		*one = c.after
	case had:
		*one = c.successors.first(o)
	case c.after != nil && (*one == nil || c.after.compare(*one) < 0) && (policies{c.after}).first(o) != nil:
		*one = c.after
	}
	return pair
}

// compilePolicyPattern compiles the pattern of a policy, if the current feature level allows it.
// Otherwise it returns the reason for the refusal.
func (s *state) compilePolicyPattern(text string) (compiled *pattern.Pattern, reason string) {
	compiled, err := s.patterns.CompileAt(text, s.featureLevel)
	var malformed *pattern.SyntaxError
	switch {
	case errors.As(err, &malformed):
		return nil, "Validation failed: " + err.Error()
	case err != nil:
		return nil, err.Error()
	case compiled.Extended() && s.featureLevel < feature.Lookaround:
		return nil, fmt.Sprintf("pattern '%s' uses look-around or other syntax that needs feature "+
			"level %d, but the cluster is at level %d: finish upgrading every node and unset "+
			"--max-feature-level", text, feature.Lookaround, s.featureLevel)
	}
	return compiled, ""
}

// Limits on policies. They bound the cost of matching, which runs for each declared queue or
// exchange, and for all of a vhost's objects when a policy changes.
const (
	MaxPolicies         = 256              // per vhost and kind of policy, below feature level 10
	MaxPatternBytes     = pattern.MaxBytes // length of the regular expression, below feature level 10
	maxLargePolicies    = 16_384           // replaces MaxPolicies
	maxTotalPatternSize = 1 << 20          // per vhost and kind of policy; see patternSize
	maxPolicyPriority   = 1 << 31
)
