package fsm

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/table"
)

// policyFields returns the policy settings that apply to q. From feature level levelTypedPolicies
// on, it omits settings meant for quorum queues if q was declared as a classic queue.
func (s *state) policyFields(q *queue, arguments []table.Field) []table.Field {
	fields := q.policies.fields()
	if s.featureLevel < levelTypedPolicies || declaredTypes(arguments) != classic {
		return fields
	}
	return slices.DeleteFunc(fields, func(f table.Field) bool {
		switch f.Name {
		case "consumer-timeout": // RabbitMQ 3.12 to 4.2 apply this key to classic queues too
			return false
		case "dead-letter-strategy":
			if _, exempt := slices.BinarySearch(s.strategyExempt, q.number); exempt {
				return false
			}
		}
		return slices.ContainsFunc(queueArguments, func(a queueArgument) bool {
			return a.types&classic == 0 && a.name[len("x-"):] == f.Name
		})
	})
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

// setPolicyDefinition sets q.policyDefinition to the policy settings that apply to q. If all of
// them apply, the queue shares the policy's encoded definition instead of copying it.
func (s *state) setPolicyDefinition(q *queue) {
	q.policyDefinition = nil
	if q.policies == nil {
		return
	}
	arguments, _ := table.Parse(q.arguments, nil)
	fields := s.policyFields(q, arguments)
	if len(fields) == len(q.policies.fields()) {
		q.policyDefinition = q.policies.definition
		return
	}
	for i := range fields {
		q.policyDefinition = fields[i].Append(q.policyDefinition)
	}
}
