package fsm

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// policy applies settings to the queues and exchanges of a vhost whose names match a pattern. An
// operator policy overrides a user policy, except that the smaller of two numbers wins.
type policy struct {
	vhost      *vhost
	operator   bool
	name       string
	pattern    string // unanchored regular expression
	applyTo    string
	priority   int64
	definition []byte // field table of argument names without the "x-" prefix

	// Derived fields.
	matches *regexp.Regexp
	hash    uint64 // contribution to state.sum
}

func (p *policy) digest() uint64 {
	h := mixString(mixBools(mix(seedPolicy, p.vhost.number), p.operator), p.name)
	h = mixString(mixString(h, p.pattern), p.applyTo)
	return mixBytes(mix(h, uint64(p.priority)), p.definition)
}

// compare orders policies by precedence: highest priority first, then by name.
func (p *policy) before(o *policy) int {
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
func (v *vhost) kindOf(operator bool) *policies {
	if operator {
		return &v.operatorPolicies
	}
	return &v.policies
}

// insertPolicy adds p to its vhost and computes its derived fields. It does not update queues or
// exchanges.
func (s *state) insertPolicy(p *policy) {
	p.matches = regexp.MustCompile(p.pattern) // PutPolicy validated the pattern
	list := p.vhost.kindOf(p.operator)
	at, _ := slices.BinarySearchFunc(*list, p, (*policy).before)
	*list = slices.Insert(*list, at, p)
	p.hash = p.digest()
	s.sum += p.hash
}

func (s *state) removePolicy(p *policy) {
	list := p.vhost.kindOf(p.operator)
	*list = slices.DeleteFunc(*list, func(x *policy) bool { return x == p })
	s.sum -= p.hash
}

// effectivePolicy holds the policies that apply to a queue or an exchange. A nil pointer means that
// none applies.
type governing struct {
	user, operator *policy // either may be nil
	definition     []byte  // the merged definitions
}

func (g *governing) info() (i Governed) {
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
func (g *governing) fields() []field {
	if g == nil {
		return nil
	}
	fields, _ := parseTable(g.definition, nil)
	return fields
}

// policyTarget is the name and kind of a queue or an exchange, as matched against policies.
type governed struct {
	name string
	kind appliesTo
}

// targetKind is a bit set of the object kinds that a policy applies to.
type appliesTo uint8

const (
	toClassic appliesTo = 1 << iota
	toQuorum
	toStreams
	toExchanges
)

// applyToKinds maps each valid apply-to value to the object kinds it selects.
var applications = map[string]appliesTo{"all": toClassic | toQuorum | toStreams | toExchanges, "queues": toClassic | toQuorum | toStreams,
	"classic_queues": toClassic, "quorum_queues": toQuorum, "streams": toStreams, "exchanges": toExchanges}

func (p *policy) governs(o governed) bool {
	return applications[p.applyTo]&o.kind != 0 && p.matches.MatchString(o.name)
}

func (l policies) first(o governed) *policy {
	for _, p := range l {
		if p.governs(o) {
			return p
		}
	}
	return nil
}

// matchPolicies returns the effective policy of one of the vhost's queues or exchanges.
func (v *vhost) govern(o governed) *governing {
	if len(v.policies)+len(v.operatorPolicies) == 0 {
		return nil
	}
	return governedBy(v.policies.first(o), v.operatorPolicies.first(o))
}

func governedBy(user, operator *policy) *governing {
	if user == nil && operator == nil {
		return nil
	}
	g := &governing{user: user, operator: operator}
	switch {
	case operator == nil:
		g.definition = user.definition
	case user == nil:
		g.definition = operator.definition
	default:
		g.definition = capped(user.definition, operator.definition)
	}
	return g
}

// mergeDefinitions merges the definitions of a user policy and an operator policy.
func capped(user, operator []byte) (merged []byte) {
	fields, _ := parseTable(user, nil)
	caps, _ := parseTable(operator, nil)
	for i := range fields {
		f := &fields[i]
		if c := find(caps, f.name); c == nil || f.below(c) {
			merged = f.append(merged)
		}
	}
	for i := range caps {
		if f := find(fields, caps[i].name); f == nil || !f.below(&caps[i]) {
			merged = caps[i].append(merged)
		}
	}
	return sortedTable(merged)
}

// isStricter reports whether both fields are integers and f is the lower limit. A negative value
// means unlimited.
func (f *field) below(g *field) bool {
	x, ok := f.integer()
	y, also := g.integer()
	return ok && also && x >= 0 && (y < 0 || x < y)
}

// rematchPolicies updates the effective policy g after one policy changed from before to after,
// either of which is nil if absent. It returns g itself if the change does not affect the target.
func (v *vhost) regovern(g *governing, o governed, operator bool, before, after *policy) *governing {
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
		*one = v.kindOf(operator).first(o)
	case after != nil && (*one == nil || after.before(*one) < 0) && after.governs(o):
		*one = after
	default:
		return g
	}
	return governedBy(user, op)
}
