// Package policy holds the policies of each vhost, and finds those that apply to a queue or an
// exchange. Package arguments defines what their keys mean.
package policy

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/pattern"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/rules/footprint"
)

// Limits on policies. They bound the cost of matching, which runs for each declared queue or
// exchange, and for all of a vhost's objects when a policy changes.
const (
	MaxPolicies         = 256     // per vhost and kind of policy, below feature level 10
	maxLargePolicies    = 16_384  // replaces MaxPolicies
	maxTotalPatternSize = 1 << 20 // per vhost and kind of policy; see patternSize
	maxPriority         = 1 << 31
)

// Policy applies settings to the queues and exchanges of a vhost whose names match a pattern. An
// operator policy overrides a user policy, except that the smaller value wins if both set the same
// numeric limit.
type Policy struct {
	set        *Set
	operator   bool
	name       string
	pattern    string // unanchored regular expression
	applyTo    string
	priority   int64
	definition []byte // field table of argument names without the "x-" prefix

	keptStreams []uint64 // sorted queue numbers; see KeepStream
	// combinable marks a user policy that was created from feature.CombinedPolicies on. An older
	// one stays ordinary whatever its keys, because a policy that it displaces could remove a
	// backlog.
	combinable bool

	// Derived fields.
	class        class
	matches      *pattern.Pattern
	kinds        Kind // see selectedKinds
	limitsLength bool
	hash         uint64 // contribution to Table.sum
}

// Info describes a policy.
type Info struct {
	Vhost, Name, Pattern string
	ApplyTo              string // all, queues, classic_queues, quorum_queues, streams or exchanges
	Priority             int64
	Definition           []byte // a field table without its length prefix, sorted by name
}

// IsOperator reports whether p is an operator policy.
func (p *Policy) IsOperator() bool { return p.operator }

// Info describes the policy.
func (p *Policy) Info() Info {
	return Info{Vhost: p.set.name, Name: p.name, Pattern: p.pattern, ApplyTo: p.applyTo,
		Priority: p.priority, Definition: p.definition}
}

func (p *Policy) digest() uint64 {
	h := digest.String(digest.Bools(digest.Mix(digest.SeedPolicy, p.set.number), p.operator), p.name)
	h = digest.String(digest.String(h, p.pattern), p.applyTo)
	for _, number := range p.keptStreams {
		h = digest.Mix(h, number)
	}
	if p.combinable {
		h = digest.Bools(h, true)
	}
	return digest.Bytes(digest.Mix(h, uint64(p.priority)), p.definition)
}

// Equal reports whether two policies of the same name are the same.
func (p *Policy) Equal(o *Policy) bool {
	return p.pattern == o.pattern && p.applyTo == o.applyTo && p.priority == o.priority &&
		bytes.Equal(p.definition, o.definition)
}

// compare orders policies by precedence: highest priority first, then by name.
func (p *Policy) compare(o *Policy) int {
	return cmp.Or(cmp.Compare(o.priority, p.priority), strings.Compare(p.name, o.name))
}

func (p *Policy) patternSize() int { return max(len(p.pattern), p.matches.Instructions()) }

// Size returns what the policy adds to the topology of its vhost.
func (p *Policy) Size() footprint.Size {
	if p.matches.Large() {
		return footprint.LargePolicy(p.name, p.pattern, p.patternSize(), p.definition)
	}
	return footprint.Policy(p.name, p.pattern, p.matches.Instructions(), p.definition)
}

// derive sets the fields that follow from p's definition.
func (p *Policy) derive(level uint16) {
	fields, _ := table.Parse(p.definition, nil)
	limits := (&arguments.Settings{Policy: fields}).Limits(false)
	p.kinds, p.limitsLength = p.selectedKinds(level), limits.Limited()
	switch {
	case p.operator:
		p.class = operatorClass
	case p.combinable && arguments.OnlyForWorkQueues(fields):
		p.class, p.kinds = workQueueClass, p.kinds&(ToClassic|ToQuorum)
	}
}

// queueOnlyKeys lists the policy keys that streams do not support, besides delayed-retry-*.
var queueOnlyKeys = []string{"message-ttl", "expires", "max-length", "overflow", "delivery-limit",
	"dead-letter-exchange", "dead-letter-routing-key", "dead-letter-strategy", "max-in-memory-length",
	"max-in-memory-bytes", "queue-mode", "queue-master-locator", "target-group-size", "ha-mode", "ha-params",
	"ha-sync-mode", "ha-promote-on-shutdown", "ha-promote-on-failure"}

// selectedKinds returns the kinds of object that p applies to at a feature level.
func (p *Policy) selectedKinds(level uint16) Kind {
	fields, _ := table.Parse(p.definition, nil)
	if level >= feature.StreamPolicies && slices.ContainsFunc(fields, func(f table.Field) bool {
		return slices.Contains(queueOnlyKeys, f.Name) || strings.HasPrefix(f.Name, "delayed-retry-")
	}) {
		return applyToKinds[p.applyTo] &^ ToStreams
	}
	return applyToKinds[p.applyTo]
}

// Target is the name and kind of a queue or an exchange, as matched against policies.
type Target struct {
	Name   string
	Kind   Kind
	Stream uint64 // the number of a stream; 0 for other objects
	// proceed, if not nil, is called before each pattern runs. After false, the result is meaningless.
	proceed func(steps int) bool
}

// Kind is a bit set of the object kinds that a policy applies to.
type Kind uint8

// The kinds of object.
const (
	ToClassic Kind = 1 << iota
	ToQuorum
	ToStreams
	ToExchanges
)

// applyToKinds maps each valid apply-to value to the object kinds it selects.
var applyToKinds = map[string]Kind{"all": ToClassic | ToQuorum | ToStreams | ToExchanges,
	"queues":         ToClassic | ToQuorum | ToStreams,
	"classic_queues": ToClassic, "quorum_queues": ToQuorum, "streams": ToStreams, "exchanges": ToExchanges}

func (p *Policy) selects(o Target) bool {
	return (p.kinds&o.Kind != 0 || o.Stream != 0 && p.keeps(o.Stream)) &&
		(o.proceed == nil || o.proceed(p.matches.Steps(len(o.Name)))) && p.matches.MatchString(o.Name)
}

// keeps reports whether p still applies to a stream that would otherwise pass it over.
func (p *Policy) keeps(stream uint64) bool {
	_, found := slices.BinarySearch(p.keptStreams, stream)
	return found && applyToKinds[p.applyTo]&ToStreams != 0
}

// list holds policies in order of precedence.
type list []*Policy

// position returns the index of one of the policies plus one, or 0 for nil.
func (l list) position(p *Policy) uint64 {
	if p == nil {
		return 0
	}
	at, _ := slices.BinarySearchFunc(l, p, (*Policy).compare)
	return uint64(at + 1)
}

// at is the inverse of position.
func (l list) at(position uint64) *Policy {
	if position == 0 || position > uint64(len(l)) {
		return nil
	}
	return l[position-1]
}

func (l *list) insert(p *Policy) {
	at, _ := slices.BinarySearchFunc(*l, p, (*Policy).compare)
	*l = slices.Insert(*l, at, p)
}

func (l *list) remove(p *Policy) {
	*l = slices.DeleteFunc(*l, func(x *Policy) bool { return x == p })
}

// first returns the first policy that selects o, or nil.
func (l list) first(o Target) *Policy {
	if len(l) == 0 {
		return nil
	}
	pairs := pattern.PairsOf(o.Name)
	for _, p := range l {
		if p.matches.MayMatch(&pairs) && p.selects(o) {
			return p
		}
	}
	return nil
}
