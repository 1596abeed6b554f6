package fsm

import (
	"bytes"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
)

// modelPolicy is a policy in the model.
type modelPolicy struct {
	PutPolicy
	vhost      *modelVhost
	combinable bool // created from feature.CombinedPolicies on
}

// drawnWork holds the definitions that have only keys of work queues, and drawnMixed has another
// too.
var (
	drawnWork  = [][]byte{encodeTable("max-unacked", int32(1)), encodeTable("max-unacked", int32(2)), encodeTable("delivery-rate", "1/s")}
	drawnMixed = encodeTable("max-unacked", int32(3), "message-ttl", int64(20))
)

func isDrawnWork(definition []byte) bool {
	return slices.ContainsFunc(drawnWork, func(d []byte) bool { return bytes.Equal(d, definition) })
}

func (p *modelPolicy) forWorkQueues() bool { return p.combinable && isDrawnWork(p.Definition) }

func (p *modelPolicy) precedes(o *modelPolicy) bool {
	return p.Priority > o.Priority || p.Priority == o.Priority && p.Name < o.Name
}

// TestPoliciesEqualModel is TestMachineEqualsModel with histories that mostly change policies,
// before and after the level from which they combine.
func TestPoliciesEqualModel(t *testing.T) {
	draw := func(d drawer) Command {
		switch drawOf(d, "step", 0, 0, 0, 0, 0, 0, 1, 1, 2) {
		case 1:
			return &PutQueue{Vhost: 1, Name: d.queueName(), Durable: true, Arguments: d.queueArguments()}
		case 2:
			return d.raise()
		}
		c := d.policy()
		if put, ok := c.(*PutPolicy); ok && drawOf(d, "competing", true, true, false) {
			put.Vhost, put.Pattern, put.ApplyTo = 1, "", "all"
			if d.bool("work") {
				put.Definition = drawOf(d, "keys", drawnWork...)
			}
		}
		return c
	}
	setup := []Command{&PutQueue{Vhost: 1, Name: "q0", Durable: true}}
	for level := range uint16(feature.CombinedPolicies - 1) {
		setup = append(setup, &RaiseFeatureLevel{Level: level + 1})
	}
	for range scaled(1, 8) {
		rapid.Check(t, func(t *rapid.T) { playAgainstModel(t, new(counters), draw, setup...) })
		advanceSeed(t)
	}
}

type drawnPolicy struct {
	definition          []byte
	ttl, limit, expires int64
	dead, alternate     string
	operator            bool // valid as an operator policy
}

// drawnPolicies pairs policy definitions with their meaning. -1 and "" mean unset.
var drawnPolicies = []drawnPolicy{
	{encodeTable("message-ttl", int64(20)), 20, -1, -1, "", "", true},
	{encodeTable("message-ttl", int64(50), "expires", int64(30)), 50, -1, 30, "", "", true},
	{encodeTable("delivery-limit", int64(1)), -1, 1, -1, "", "", true},
	{encodeTable("delivery-limit", int64(-1), "expires", int32(60)), -1, -1, 60, "", "", true},
	{encodeTable("dead-letter-exchange", "amq.fanout", "message-ttl", int8(0)), 0, -1, -1, "amq.fanout", "", false},
	{encodeTable("alternate-exchange", "amq.fanout"), -1, -1, -1, "", "amq.fanout", false},
	{encodeTable("ha-mode", "all"), -1, -1, -1, "", "", true},
	{drawnFresh, -1, -1, -1, "", "", false},
	{drawnWork[0], -1, -1, -1, "", "", false},
	{drawnWork[1], -1, -1, -1, "", "", false},
	{drawnWork[2], -1, -1, -1, "", "", false},
	{drawnMixed, 20, -1, -1, "", "", false},
}

func (d drawer) policy() Command {
	name, operator := drawOf(d, "policy", "p0", "p1", "p2"), drawOf(d, "operator", false, false, true)
	if drawOf(d, "what", 0, 0, 1) == 1 {
		return &DeletePolicy{Vhost: d.vhost(), Operator: operator, Name: name}
	}
	c := &PutPolicy{Vhost: d.vhost(), Operator: operator, Name: name, Pattern: drawOf(d, "pattern", "", "^q", "0$", "[01]", "a", "^amq\\.", "none", "["),
		ApplyTo:  drawOf(d, "apply", "all", "all", "queues", "exchanges", "quorum_queues", "classic_queues", "streams", "odd"),
		Priority: drawOf[int64](d, "priority", -1, 0, 0, 5)}
	if c.Definition = drawOf(d, "definition", drawnPolicies...).definition; drawOf(d, "wrong", 0, 0, 0, 0, 1) == 1 {
		c.Definition = drawOf(d, "wrong one", nil, encodeTable("message-ttl", "text"), encodeTable("max-priority", int32(1)), encodeTable("expires", int32(0)))
	}
	return c
}

func (m *model) putPolicy(c *PutPolicy) Result {
	v := m.vhost(c.Vhost)
	if v == nil {
		return Result{Code: NotFound}
	}
	at := slices.IndexFunc(drawnPolicies, func(p drawnPolicy) bool { return string(p.definition) == string(c.Definition) })
	if at < 0 || c.Operator && !drawnPolicies[at].operator || c.Pattern == "[" || c.ApplyTo == "odd" {
		return Result{Code: PreconditionFailed}
	}
	if m.featureLevel < feature.WorkQueues && (isDrawnWork(c.Definition) || bytes.Equal(c.Definition, drawnMixed)) {
		return Result{Code: PreconditionFailed}
	}
	combinable := m.featureLevel >= feature.CombinedPolicies
	for _, p := range m.policies {
		if p.vhost == v && p.Operator == c.Operator && p.Name == c.Name {
			combinable = p.combinable
		}
	}
	before := len(m.policies)
	m.removePolicy(v, c.Operator, c.Name)
	r := Result{Created: len(m.policies) == before}
	m.policies = append(m.policies, &modelPolicy{*c, v, combinable})
	m.applyPolicies()
	return r
}

func (m *model) removePolicy(v *modelVhost, operator bool, name string) {
	m.policies = slices.DeleteFunc(m.policies, func(p *modelPolicy) bool { return p.vhost == v && p.Operator == operator && p.Name == name })
}

func (m *model) deletePolicy(c *DeletePolicy) Result {
	v, before := m.vhost(c.Vhost), len(m.policies)
	if v == nil {
		return Result{Code: NotFound}
	}
	m.removePolicy(v, c.Operator, c.Name)
	if len(m.policies) == before {
		return Result{Code: NotFound}
	}
	m.applyPolicies()
	return Result{}
}

// matchPolicy returns the ordinary or operator policy that applies to a name, or nil.
func (m *model) matchPolicy(v *modelVhost, operator bool, name string, kinds ...string) *modelPolicy {
	return m.matchAmong(func(p *modelPolicy) bool { return p.Operator == operator && !p.forWorkQueues() }, v, name, kinds...)
}

func (m *model) matchAmong(competes func(*modelPolicy) bool, v *modelVhost, name string, kinds ...string) (best *modelPolicy) {
	for _, p := range m.policies {
		if p.vhost != v || !competes(p) || !slices.Contains(kinds, p.ApplyTo) || !regexp.MustCompile(p.Pattern).MatchString(name) {
			continue
		}
		if best == nil || p.precedes(best) {
			best = p
		}
	}
	return best
}

// applyPolicies reconfigures all queues and exchanges from the current policies.
func (m *model) applyPolicies() {
	for _, q := range slices.Concat(m.queues, m.draining) {
		m.configureQueue(q)
	}
	for _, e := range m.exchanges {
		m.configureExchange(e)
	}
}

func smaller(a, b int64) int64 {
	if a < 0 || b >= 0 && b < a {
		return b
	}
	return a
}

// configureQueue derives a queue's settings from its arguments and policies.
func (m *model) configureQueue(q *modelQueue) {
	before := q.expires
	q.ttl, q.limit, q.expires = -1, -1, -1
	q.dead, q.policy, q.operator = strings.Contains(string(q.arguments), "x-dead-letter-exchange"), "", ""
	if strings.Contains(string(q.arguments), "x-message-ttl") {
		q.ttl, q.limit = 30, 0
	}
	if strings.Contains(string(q.arguments), "x-expires") {
		q.expires = 40
	}
	kind := "classic_queues"
	if q.keepAll {
		kind = "quorum_queues"
	}
	for _, operator := range []bool{false, true} {
		p := m.matchPolicy(q.vhost, operator, q.name, "all", "queues", kind)
		if p == nil {
			continue
		}
		if operator {
			q.operator = p.Name
		}
		for _, d := range drawnPolicies {
			if string(d.definition) == string(p.Definition) {
				if m.featureLevel > 0 && strings.Contains(string(q.arguments), "classic") {
					d.limit = -1
				}
				q.ttl, q.limit, q.expires = smaller(q.ttl, d.ttl), smaller(q.limit, d.limit), smaller(q.expires, d.expires)
				q.dead = q.dead || d.dead != ""
			}
		}
	}
	q.combine(m.matchPolicy(q.vhost, false, q.name, "all", "queues", kind),
		m.matchAmong((*modelPolicy).forWorkQueues, q.vhost, q.name, "all", "queues", kind))
	for i := range q.live {
		if m.featureLevel < feature.EarlierTTL {
			q.live[i].ttl = q.ttl
		}
	}
	q.window.configure(q.arguments, m.matchPolicy(q.vhost, false, q.name, "all", "queues", kind))
	q.keep = q.dead && strings.Contains(string(q.arguments), "at-least-once") && q.overflow == "reject-publish"
	if q.expires > 0 && q.expires != before && !q.inUse {
		q.since = m.clock
	}
}

// combine names a queue's user policies, either of which may be nil, and derives its delivery
// rules.
func (q *modelQueue) combine(ordinary, work *modelPolicy) {
	both := slices.DeleteFunc([]*modelPolicy{ordinary, work}, func(p *modelPolicy) bool { return p == nil })
	if len(both) == 2 && ordinary.precedes(work) {
		slices.Reverse(both)
	}
	q.policy, q.secondPolicy, q.delivery = "", "", DeliveryRules{}
	for _, p := range both { // the last one takes precedence
		q.policy, q.secondPolicy = p.Name, q.policy
		fields, _ := table.Parse(p.Definition, nil)
		if f := table.Find(fields, "max-unacked"); f != nil {
			n, _ := f.Integer()
			q.delivery.MaxUnacked = int(n)
		}
		if table.Find(fields, "delivery-rate") != nil {
			q.delivery.Interval = 1e9
		}
	}
}

func (m *model) configureExchange(e *modelExchange) {
	e.alternate, e.policy, e.operator = e.declaredAlternate, "", ""
	if e.name == "" || e.name == EventExchange {
		return
	}
	if p := m.matchPolicy(e.vhost, true, e.name, "all", "exchanges"); p != nil {
		e.operator = p.Name
	}
	p := m.matchPolicy(e.vhost, false, e.name, "all", "exchanges")
	e.window.configure(withoutDelayedType(e.arguments), p)
	if p != nil {
		e.policy = p.Name
		if e.alternate == "" && strings.Contains(string(p.Definition), "alternate-exchange") {
			e.alternate = "amq.fanout"
		}
	}
}

// checkRules recomputes the policies of all queues and exchanges, and the rules of all queues, and
// compares them with the stored values. It also checks the indexes of the background tasks.
func checkRules(t *rapid.T, s *state) {
	must(t, checkBackgroundIndexes(s))
	for _, q := range s.queues {
		g := q.vhost.policies.Match(q.policyTarget())
		set := &arguments.Settings{}
		set.Arguments, _ = table.Parse(q.arguments, nil)
		set.Policy = s.policySettingsFor(q, set.Arguments).Fields
		if !reflect.DeepEqual(q.policies, g) || !reflect.DeepEqual(q.rules, set.Rules()) || (s.expiring[q.number] == q) != (q.rules.Expires > 0) {
			t.Fatalf("queue %s has %+v, %+v; want %+v, %+v", q.name, q.policies, q.rules, g, set.Rules())
		}
	}
	for _, v := range s.vhosts {
		for _, e := range v.exchanges {
			if g := v.policies.Match(e.policyTarget()); !reflect.DeepEqual(e.policies, g) {
				t.Fatalf("exchange %s has %+v, want %+v", e.name, e.policies, g)
			}
		}
	}
}
