package fsm

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
)

// policySettingsFor returns the policy settings that apply to q. From feature level
// feature.TypedPolicies on, it omits settings meant for quorum queues if q was declared as a classic
// queue. A stream gets only its own settings.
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
