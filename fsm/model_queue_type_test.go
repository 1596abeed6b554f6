package fsm

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// modelType returns the x-queue-type among the arguments, or "".
func modelType(arguments []byte) string {
	fields, _ := table.Parse(arguments, nil)
	if f := table.Find(fields, "x-queue-type"); f != nil {
		return string(f.Value)
	}
	return ""
}

// withoutDefaultType removes the type that withDefaultType appends.
func withoutDefaultType(arguments []byte) []byte {
	return bytes.TrimSuffix(arguments, encodeTable("x-queue-type", modelType(arguments)))
}

// isQuorumOnly reports whether a classic queue refuses a drawn argument at every feature level.
func isQuorumOnly(f table.Field) bool {
	return f.Name == "x-delivery-limit" || f.Name == "x-dead-letter-strategy"
}

// withDefaultType returns the declaration with the type that it gets from its vhost, if any.
func (m *model) withDefaultType(v *modelVhost, c PutQueue) *PutQueue {
	fields, _ := table.Parse(c.Arguments, nil)
	switch q := m.queue(v, c.Name); {
	case v.defaultType == "" || modelType(c.Arguments) != "" || q != nil && !q.keepAll:
	case v.defaultType == "quorum" && c.Durable && !c.Exclusive && !c.AutoDelete:
		c.Arguments = slices.Concat(c.Arguments, encodeTable("x-queue-type", "quorum"))
	case !slices.ContainsFunc(fields, isQuorumOnly):
		c.Arguments = slices.Concat(c.Arguments, encodeTable("x-queue-type", "classic"))
	}
	return &c
}

// isEquivalent reports whether q may be redeclared with the drawn arguments.
func (m *model) isEquivalent(q *modelQueue, arguments []byte) bool {
	received, _ := table.Parse(arguments, nil)
	current, _ := table.Parse(q.arguments, nil)
	lenient, isClassic := m.featureLevel >= 3, modelType(q.arguments) == "classic"
	for _, f := range slices.Concat(received, current) {
		is, was := table.Find(received, f.Name), table.Find(current, f.Name)
		switch {
		case f.Name == "x-queue-type" || f.Name == "x-message-deduplication":
		case f.Name == "x-max-priority" && q.keepAll:
		case strings.HasPrefix(f.Name, "x-delayed-retry-") && (isClassic || lenient):
		case isQuorumOnly(f) && (isClassic || lenient && !q.keepAll && was == nil):
		case is == nil || was == nil || is.Text() != was.Text():
			return false
		}
	}
	return q.keepAll == (modelType(arguments) == "quorum")
}

// vhostSettings draws the settings that change what apply does.
func (d drawer) vhostSettings() *PutVhostSettings {
	return &PutVhostSettings{Vhost: 1, Settings: VhostSettings{DelayByExchange: drawOf(d, "on", true, true, false),
		DefaultQueueType: drawOf(d, "default type", "quorum", "classic", "")}}
}

// TestDefaultTypesEqualModel is TestMachineEqualsModel with histories that declare many queues
// while the vhost's default type changes.
func TestDefaultTypesEqualModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		playAgainstModel(t, new(counters), func(d drawer) Command {
			switch kind := drawOf(d, "command", "queue", "other", "setting", "other"); {
			case kind == "queue":
				return &PutQueue{Vhost: 1, Name: d.queueName(), Durable: drawOf(d, "durable", true, true, false),
					Arguments: d.queueArguments()}
			case d.m.featureLevel < 3:
				return d.raise()
			case kind == "setting":
				return d.vhostSettings()
			}
			return d.command()
		})
	})
}
