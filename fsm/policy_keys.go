package fsm

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/pattern"
	"github.com/warrenmq/warren/fsm/internal/table"
)

// Limits on policies. They bound the cost of matching, which runs for each declared queue or
// exchange, and for all of a vhost's objects when a policy changes.
const (
	MaxPolicies        = 256              // per vhost, for user and operator policies separately
	MaxPatternBytes    = pattern.MaxBytes // length of the regular expression
	maxDefinitionBytes = 16 << 10
	maxPolicyPriority  = 1 << 31
)

// policyKey describes a key that is allowed in a policy definition.
type policyKey struct {
	name        string
	operator    bool // also allowed in operator policies
	valid       func(f *table.Field) bool
	description string // completes the error text "... is not a valid <description>"
}

// policyKeys lists all supported policy keys.
var policyKeys = []policyKey{
	{"message-ttl", true, isIntegerIn(0, maxPeriod), "message TTL"},
	{"expires", true, isIntegerIn(1, maxPeriod), "queue expiry"},
	{"max-length", true, isIntegerIn(0, unlimited), "maximum length"},
	{"max-length-bytes", true, isIntegerIn(0, unlimited), "maximum length in bytes"},
	{"max-in-memory-length", true, isIntegerIn(0, unlimited), "maximum memory in messages"},
	{"max-in-memory-bytes", true, isIntegerIn(0, unlimited), "maximum memory in bytes"},
	{"delivery-limit", true, isIntegerIn(-unlimited, unlimited), "delivery limit"},
	{"consumer-timeout", true, isIntegerIn(0, unlimited), "consumer timeout"},
	{"consumer-disconnected-timeout", true, isIntegerIn(0, unlimited), "consumer disconnected timeout"},
	{"delayed-retry-min", false, isIntegerIn(0, unlimited), "delayed retry minimum"},
	{"delayed-retry-max", false, isIntegerIn(0, unlimited), "delayed retry maximum"},
	{"delayed-retry-multiplier", false, isIntegerIn(1, maxRetryMultiplier), "delayed retry multiplier"},
	{"delayed-retry-type", false, isOneOf("disabled", "all", "failed", "returned"), "delayed retry type"},
	{"overflow", true, isOneOf("drop-head", "reject-publish", "reject-publish-dlx"), "overflow value"},
	{"dead-letter-exchange", false, isText, "dead letter exchange name"},
	{"dead-letter-routing-key", false, isText, "dead letter routing key"},
	{"dead-letter-strategy", false, isOneOf("at-most-once", "at-least-once"), "dead letter strategy"},
	{"alternate-exchange", false, isText, "alternate exchange name"},
	{"deduplication-header", false, isHeader, "name of a header"},
	{"deduplication-window", false, isIntegerIn(0, maxPeriod), "deduplication window"},
	{"deduplication-size", false, isIntegerIn(1, maxDeduplicationSize), "deduplication size"},
	// The remaining keys are accepted for compatibility with RabbitMQ and have no effect.
	{"queue-leader-locator", false, isText, "queue leader locator"},
	{"queue-master-locator", false, isText, "queue master locator"},
	{"target-group-size", true, isIntegerIn(1, unlimited), "target quorum queue group size"},
	{"queue-mode", false, isOneOf("default", "lazy"), "queue mode"},
	{"queue-version", false, isIntegerIn(1, 2), "queue version"},
	{"ha-mode", true, anyValue, "ha-mode"},
	{"ha-params", true, anyValue, "ha-params"},
	{"ha-sync-mode", true, anyValue, "ha-sync-mode"},
	{"ha-sync-batch-size", true, anyValue, "ha-sync-batch-size"},
	{"ha-promote-on-shutdown", true, anyValue, "ha-promote-on-shutdown"},
	{"ha-promote-on-failure", true, anyValue, "ha-promote-on-failure"},
}

func isIntegerIn(low, high int64) func(*table.Field) bool {
	return func(f *table.Field) bool {
		x, ok := f.Integer()
		return ok && x >= low && x <= high
	}
}

func isOneOf(texts ...string) func(*table.Field) bool {
	return func(f *table.Field) bool { return f.Tag == 'S' && slices.Contains(texts, string(f.Value)) }
}

func isText(f *table.Field) bool { return f.Tag == 'S' && len(f.Value) <= MaxNameBytes }

func isHeader(f *table.Field) bool { return isText(f) && len(f.Value) > 0 }

func anyValue(*table.Field) bool { return true }

// checkDefinition validates the settings of a policy.
func checkDefinition(definition []byte, operator bool) Result {
	fields, ok := table.Parse(definition, nil)
	switch {
	case !ok:
		return refuse(PreconditionFailed, "the definition is not a field table")
	case len(definition) > maxDefinitionBytes:
		return refuse(PreconditionFailed, "a definition of %d bytes is longer than %d", len(definition), maxDefinitionBytes)
	case len(fields) == 0:
		return refuse(PreconditionFailed, "Validation failed: no policy provided: the definition is empty")
	}
	for i := range fields {
		f := &fields[i]
		at := slices.IndexFunc(policyKeys, func(k policyKey) bool { return k.name == f.Name })
		switch {
		case at < 0:
			return refuse(PreconditionFailed, "Validation failed: '%s' is not a recognised policy setting", f.Name)
		case operator && !policyKeys[at].operator:
			return refuse(PreconditionFailed, "Validation failed: '%s' is not a recognised operator policy setting", f.Name)
		case !policyKeys[at].valid(f):
			return refuse(PreconditionFailed, "Validation failed: '%s' is not a valid %s", f.Text(), policyKeys[at].description)
		}
		if table.Find(fields[:i], f.Name) != nil {
			return refuse(PreconditionFailed, "Validation failed: duplicate setting '%s'", f.Name)
		}
	}
	return Result{}
}
