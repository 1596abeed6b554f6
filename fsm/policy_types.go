package fsm

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// policySettingsFor returns the policy settings that apply to q. From feature level
// feature.TypedPolicies on, it omits settings meant for quorum queues if q was declared as a classic
// queue. A stream gets only its own settings.
func (s *state) policySettingsFor(q *queue, arguments []table.Field) policySettings {
	if q.stream != nil {
		return q.policies.settings().forStream()
	}
	if q.policies == nil || s.featureLevel < feature.TypedPolicies || declaredTypes(arguments) != classic {
		return q.policies.settings()
	}
	if s.isStrategyExempt(q) {
		return q.policies.forClassicQueue(true)
	}
	return q.policies.classic
}

func (s *state) isStrategyExempt(q *queue) bool {
	_, exempt := slices.BinarySearch(s.strategyExempt, q.number)
	return exempt
}

// forClassicQueue returns the settings without those that are meant for quorum queues. It keeps
// dead-letter-strategy if the queue is exempt; see migrateToTypedPolicies.
func (all policySettings) forClassicQueue(exempt bool) (kept policySettings) {
	for _, f := range all.fields {
		// RabbitMQ 3.12 to 4.2 apply consumer-timeout to classic queues too.
		if f.Name == "consumer-timeout" || f.Name == "dead-letter-strategy" && exempt ||
			!slices.ContainsFunc(queueArguments, func(a queueArgument) bool {
				return a.types&classic == 0 && a.name[len("x-"):] == f.Name
			}) {
			kept.definition, kept.fields = f.Append(kept.definition), append(kept.fields, f)
		}
	}
	return kept
}

// migrateToTypedPolicies makes existing classic queues ignore policy keys meant for quorum queues.
// A queue that is currently retaining dead letters keeps following dead-letter-strategy, because
// ignoring that key would discard them.
func (s *state) migrateToTypedPolicies() {
	for _, q := range sortedQueues(s.queues) {
		arguments, _ := table.Parse(q.arguments, nil)
		if q.policies == nil || declaredTypes(arguments) != classic {
			continue
		}
		if q.rules.retainDeadLetters && q.messages.DyingLen() > 0 {
			s.strategyExempt = append(s.strategyExempt, q.number)
		}
		s.setRules(q)
	}
}

// policyInfo describes the policies of q, with only the settings that act on it.
func (q *queue) policyInfo() Governed {
	info := q.policies.info()
	info.Definition = q.policyDefinition
	return info
}
