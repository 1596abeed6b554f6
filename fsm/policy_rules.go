package fsm

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/tables/policy"
)

// resolvedRules is what follows from a queue's arguments and policies.
type resolvedRules struct {
	rules            arguments.Rules
	policyDefinition []byte
	deduplication    arguments.Deduplication
}

func (s *state) resolveRules(q *queue) (r resolvedRules) {
	var set arguments.Settings
	set.Arguments, _ = table.Parse(q.arguments, make([]table.Field, 0, 8))
	policy := s.policySettingsFor(q, set.Arguments)
	set.Policy, r.policyDefinition = policy.Fields, policy.Encoded
	if q.draining { // a deleted queue uses only its dead-letter settings
		foreign := func(f table.Field) bool {
			name := strings.TrimPrefix(f.Name, "x-")
			return name != "dead-letter-exchange" && name != "dead-letter-routing-key"
		}
		set.Arguments = slices.DeleteFunc(set.Arguments, foreign)
		set.Policy = slices.DeleteFunc(slices.Clone(set.Policy), foreign)
	}
	if r.rules = set.Rules(); q.stream == nil {
		r.rules.TTL, r.rules.Expires = min(r.rules.TTL, table.MaxExpiration), min(r.rules.Expires, table.MaxExpiration)
	}
	r.deduplication = set.QueueDeduplication()
	return r
}

// maxCachedRules bounds a rulesCache, because every queue may have different arguments.
const maxCachedRules = 1024

// rulesCache resolves the rules once for all queues that have the same arguments and policies. It
// lasts for one command, and does not serve draining queues.
type rulesCache struct {
	known    map[rulesKey]*resolvedRules
	uncached resolvedRules
}

type rulesKey struct {
	arguments string
	policies  *policy.Effective
	exempt    bool // see state.strategyExempt
}

// lookup returns the rules of q. The result is valid until the next call.
func (c *rulesCache) lookup(s *state, q *queue) *resolvedRules {
	exempt := s.isStrategyExempt(q)
	if r := c.known[rulesKey{string(q.arguments), q.policies, exempt}]; r != nil {
		return r
	}
	if c.uncached = s.resolveRules(q); len(c.known) < maxCachedRules {
		c.known[rulesKey{string(q.arguments), q.policies, exempt}] = new(c.uncached)
	}
	return &c.uncached
}

// setRules recomputes a queue's rules from its arguments and policies.
func (s *state) setRules(q *queue) {
	r := s.resolveRules(q)
	s.installRules(q, &r)
}

// installRules gives a queue new rules, and updates the indexes that depend on them.
func (s *state) installRules(q *queue, r *resolvedRules) {
	existed, before, expires := q.inAll != nil, q.rules.Limits, q.rules.Expires
	if !existed {
		before = arguments.Limits{Length: -1, Bytes: -1}
	}
	delivery, deliverAt, retention := q.deliveryRules(), q.rules.DeliverAtHeader, q.retention()
	q.rules, q.policyDefinition = r.rules, r.policyDefinition
	if q.mqtt != nil {
		q.restrictMQTTRules()
	}
	if s.entry.rulesChanged != nil {
		s.entry.rulesChanged(q)
	}
	s.dueHeaders.replace(deliverAt, q.rules.DeliverAtHeader)
	if existed && q.rules.Expires > 0 && q.rules.Expires != expires { // the new x-expires period starts now
		s.renewLease(q)
	}
	q.window = s.dedup.Configure(q.window, q.vhost.windowOwner(q.number, &q.messages), r.deduplication)
	if existed && q.stream == nil && s.featureLevel >= feature.EarlierTTL {
		q.messages.KeepLongerTTL(q.rules.TTL)
	}
	if q.messages.SetTTL(q.rules.TTL) && existed { // no expiry times of a new queue have been read
		s.ttlChanged = true
		s.touch(q)
	}
	if q.deferral != nil { // its messages may fit now
		s.touch(q.deferral)
	}
	for _, part := range q.scheduled.all() { // likewise
		s.touch(part)
	}
	if q.rules.Limits != before && (q.rules.Limited() || before.Limited()) {
		s.limitsChanged(q)
	} else if existed && (q.deliveryRules() != delivery || q.rules.DeliverAtHeader != deliverAt) {
		s.entry.limited = append(s.entry.limited, q.number)
	}
	if q.stream != nil {
		if q.messages.KeepSegment(s.keptSegment(q)) && existed { // its next expiry may have changed
			s.touch(q)
		}
		if existed && q.retention().isShorterThan(retention) {
			s.trashBeyondRetention(q)
		}
		s.noteStreamSize(q)
	}
	if q.rules.Expires > 0 {
		s.expiring[q.number] = q
	} else {
		delete(s.expiring, q.number)
	}
}

// settings returns the arguments of a queue that is not draining, and the policy settings that act
// on it.
func (q *queue) settings() (set arguments.Settings) {
	set.Arguments, _ = table.Parse(q.arguments, nil)
	set.Policy, _ = table.Parse(q.policyDefinition, nil)
	return set
}

// policySettingsFor returns the policy settings that apply to q. From feature level
// feature.TypedPolicies on, it omits settings meant for quorum queues if q was declared as a
// classic queue. A stream gets only its own settings.
func (s *state) policySettingsFor(q *queue, fields []table.Field) arguments.Definition {
	if q.stream != nil {
		return q.policies.Settings().ForStream()
	}
	if q.policies == nil || s.featureLevel < feature.TypedPolicies || arguments.DeclaredTypes(fields) != arguments.Classic {
		return q.policies.Settings()
	}
	if s.isStrategyExempt(q) {
		return q.policies.ForClassicQueue(true)
	}
	return q.policies.Classic
}

func (s *state) isStrategyExempt(q *queue) bool {
	_, exempt := slices.BinarySearch(s.strategyExempt, q.number)
	return exempt
}

// migrateToTypedPolicies makes existing classic queues ignore policy keys meant for quorum queues.
// A queue that is currently retaining dead letters keeps following dead-letter-strategy, because
// ignoring that key would discard them.
func (s *state) migrateToTypedPolicies() {
	for _, q := range sortedQueues(s.queues) {
		fields, _ := table.Parse(q.arguments, nil)
		if q.policies == nil || arguments.DeclaredTypes(fields) != arguments.Classic {
			continue
		}
		if q.rules.RetainDeadLetters && q.messages.DyingLen() > 0 {
			s.strategyExempt = append(s.strategyExempt, q.number)
		}
		s.setRules(q)
	}
}

// migrateToStreamPolicies matches the streams anew. One whose retention would become shorter keeps
// its policies until they are deleted, so that raising the level removes no message.
func (s *state) migrateToStreamPolicies() {
	s.policies.Refresh(s.featureLevel)
	shorter := func(after, before int64) bool { return after >= 0 && (before < 0 || after < before) }
	for _, q := range sortedQueues(s.streams) {
		before := q.policies
		if q.policies = q.vhost.policies.Match(q.policyTarget()); q.policies == before {
			continue
		}
		r := s.resolveRules(q)
		if !shorter(r.rules.TTL, q.rules.TTL) && !shorter(r.rules.RetainBytes, q.rules.RetainBytes) {
			s.installRules(q, &r)
			continue
		}
		q.policies = before
		before.KeepStream(q.number)
	}
	s.policies.Refresh(s.featureLevel)
}
