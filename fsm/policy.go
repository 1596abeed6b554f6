package fsm

import (
	"cmp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/digest"
	"github.com/warrenmq/warren/fsm/internal/pattern"
	"github.com/warrenmq/warren/fsm/internal/table"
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

	// Derived fields.
	matches *pattern.Pattern
	hash    uint64 // contribution to state.sum
}

func (p *policy) digest() uint64 {
	h := digest.String(digest.Bools(digest.Mix(digest.SeedPolicy, p.vhost.number), p.operator), p.name)
	h = digest.String(digest.String(h, p.pattern), p.applyTo)
	return digest.Bytes(digest.Mix(h, uint64(p.priority)), p.definition)
}

// compare orders policies by precedence: highest priority first, then by name.
func (p *policy) compare(o *policy) int {
	return cmp.Or(cmp.Compare(o.priority, p.priority), strings.Compare(p.name, o.name))
}

// policies holds a vhost's user policies or its operator policies, in order of precedence.
type policies []*policy

func (l policies) named(name string) *policy {
	if at := l.find(name); at >= 0 {
		return l[at]
	}
	return nil
}

func (l policies) find(name string) int {
	return slices.IndexFunc(l, func(p *policy) bool { return p.name == name })
}

// policyList returns the vhost's operator policies or its user policies.
func (v *vhost) policyList(operator bool) *policies {
	if operator {
		return &v.operatorPolicies
	}
	return &v.policies
}

// insertPolicy adds p to its vhost and computes its hash. It does not update queues or exchanges.
func (s *state) insertPolicy(p *policy) {
	list := p.vhost.policyList(p.operator)
	at, _ := slices.BinarySearchFunc(*list, p, (*policy).compare)
	*list = slices.Insert(*list, at, p)
	p.hash = p.digest()
	s.sum += p.hash
}

func (s *state) removePolicy(p *policy) {
	list := p.vhost.policyList(p.operator)
	*list = slices.DeleteFunc(*list, func(x *policy) bool { return x == p })
	s.sum -= p.hash
}

// effectivePolicy holds the policies that apply to a queue or an exchange. A nil pointer means that
// none applies.
type effectivePolicy struct {
	user, operator *policy // either may be nil
	definition     []byte  // the merged definitions
}

func (g *effectivePolicy) info() (i Governed) {
	if g == nil {
		return i
	}
	if i.Definition = g.definition; g.user != nil {
		i.Policy = g.user.name
	}
	if g.operator != nil {
		i.OperatorPolicy = g.operator.name
	}
	return i
}

// fields returns the effective settings.
func (g *effectivePolicy) fields() []table.Field {
	if g == nil {
		return nil
	}
	fields, _ := table.Parse(g.definition, nil)
	return fields
}

// policyTarget is the name and kind of a queue or an exchange, as matched against policies.
type policyTarget struct {
	name string
	kind targetKind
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
	return applyToKinds[p.applyTo]&o.kind != 0 && p.matches.MatchString(o.name)
}

func (l policies) first(o policyTarget) *policy {
	for _, p := range l {
		if p.selects(o) {
			return p
		}
	}
	return nil
}

// matchPolicies returns the effective policy of one of the vhost's queues or exchanges.
func (v *vhost) matchPolicies(o policyTarget) *effectivePolicy {
	if len(v.policies)+len(v.operatorPolicies) == 0 {
		return nil
	}
	return mergePolicies(v.policies.first(o), v.operatorPolicies.first(o))
}

func mergePolicies(user, operator *policy) *effectivePolicy {
	if user == nil && operator == nil {
		return nil
	}
	g := &effectivePolicy{user: user, operator: operator}
	switch {
	case operator == nil:
		g.definition = user.definition
	case user == nil:
		g.definition = operator.definition
	default:
		g.definition = mergeDefinitions(user.definition, operator.definition)
	}
	return g
}

// mergeDefinitions merges the definitions of a user policy and an operator policy.
func mergeDefinitions(user, operator []byte) (merged []byte) {
	fields, _ := table.Parse(user, nil)
	caps, _ := table.Parse(operator, nil)
	for i := range fields {
		f := &fields[i]
		if c := table.Find(caps, f.Name); c == nil || isStricter(f, c) {
			merged = f.Append(merged)
		}
	}
	for i := range caps {
		if f := table.Find(fields, caps[i].Name); f == nil || !isStricter(f, &caps[i]) {
			merged = caps[i].Append(merged)
		}
	}
	return table.Sorted(merged)
}

// rematchPolicies returns the policies that apply to o after one policy changed from before to
// after. before is nil for a new policy, and after is nil for a deleted one. g holds the policies
// that applied so far, and is returned as is if the change does not affect o.
func (v *vhost) rematchPolicies(g *effectivePolicy, o policyTarget, operator bool, before, after *policy) *effectivePolicy {
	var user, op *policy
	if g != nil {
		user, op = g.user, g.operator
	}
	one := &user
	if operator {
		one = &op
	}
	switch {
	case before != nil && *one == before:
		*one = v.policyList(operator).first(o)
	case after != nil && (*one == nil || after.compare(*one) < 0) && after.selects(o):
		*one = after
	default:
		return g
	}
	return mergePolicies(user, op)
}

// isStricter reports whether both fields are integers and f is the lower limit. A negative value
// means unlimited.
func isStricter(f, g *table.Field) bool {
	x, ok := f.Integer()
	y, also := g.Integer()
	return ok && also && x >= 0 && (y < 0 || x < y)
}
