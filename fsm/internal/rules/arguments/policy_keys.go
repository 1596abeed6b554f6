package arguments

import (
	"math"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
)

const maxDefinitionBytes = 16 << 10

// policyKey describes a key that is allowed in a policy definition.
type policyKey struct {
	name        string
	scope       keyScope
	valid       func(f *table.Field) bool
	description string // completes the error text "... is not a valid <description>"
	ignored     string // why the key has no effect; "" if it has one
}

// keyScope holds the feature levels from which user and operator policies may have a key.
type keyScope struct{ user, operator uint16 }

const neverAllowed = math.MaxUint16

var (
	inAnyPolicy     = keyScope{0, 0}
	inUserPolicy    = keyScope{0, neverAllowed}
	inOperatorLater = keyScope{0, feature.PluginKeys}
	inUserLater     = keyScope{feature.PluginKeys, neverAllowed}
	forWorkQueues   = keyScope{feature.WorkQueues, neverAllowed}
)

// policyKeys lists all accepted policy keys.
var policyKeys = []policyKey{
	{"message-ttl", inAnyPolicy, isIntegerIn(0, unlimited), "message TTL", ""},
	{"expires", inAnyPolicy, isIntegerIn(1, unlimited), "queue expiry", ""},
	{"max-length", inAnyPolicy, isIntegerIn(0, unlimited), "maximum length", ""},
	{"max-length-bytes", inAnyPolicy, isIntegerIn(0, unlimited), "maximum length in bytes", ""},
	{"delivery-limit", inAnyPolicy, isIntegerIn(-unlimited, unlimited), "delivery limit", ""},
	{"consumer-timeout", inAnyPolicy, isIntegerIn(0, unlimited), "consumer timeout", ""},
	{"delayed-retry-min", inUserPolicy, isIntegerIn(0, unlimited), "delayed retry minimum", ""},
	{"delayed-retry-max", inUserPolicy, isIntegerIn(0, unlimited), "delayed retry maximum", ""},
	{"delayed-retry-multiplier", inUserPolicy, isIntegerIn(1, maxRetryMultiplier), "delayed retry multiplier", ""},
	{"delayed-retry-type", inUserPolicy, isOneOf("disabled", "all", "failed", "returned"), "delayed retry type", ""},
	{"overflow", inAnyPolicy, isOneOf("drop-head", "reject-publish", "reject-publish-dlx"), "overflow value", ""},
	{"dead-letter-exchange", inUserPolicy, isText, "dead letter exchange name", ""},
	{"dead-letter-routing-key", inUserPolicy, isText, "dead letter routing key", ""},
	{"dead-letter-strategy", inUserPolicy, isOneOf("at-most-once", "at-least-once"), "dead letter strategy", ""},
	{"alternate-exchange", inUserPolicy, isText, "alternate exchange name", ""},
	{"deduplication-header", inUserPolicy, isHeader, "name of a header", ""},
	{"deduplication-window", inUserPolicy, isIntegerIn(0, MaxPeriod), "deduplication window", ""},
	{"deduplication-size", inUserPolicy, isIntegerIn(1, maxDeduplicationSize), "deduplication size", ""},
	{"x-message-deduplication", inUserLater, isBoolean, "boolean", ""},
	{"max-age", inUserLater, isInterval, "max age; use a number and one of Y, M, D, h, m and s", ""},
	{"delivery-rate", forWorkQueues, isRate, "delivery-rate; " + rateExample, ""},
	{"max-unacked", forWorkQueues, isIntegerIn(1, unlimited), "max-unacked; " + countExample, ""},
	{"fair-key", forWorkQueues, isHeader, "fair-key; use routing-key or a header's name, such as tenant", ""},
	{"delivery-rate-per-key", forWorkQueues, isRate, "delivery-rate-per-key; " + rateExample, ""},
	{"max-unacked-per-key", forWorkQueues, isIntegerIn(1, unlimited), "max-unacked-per-key; " + countExample, ""},
	{"deliver-at-header", forWorkQueues, isHeader, "deliver-at-header; use a header's name, such as eta", ""},
	// Stored policies may have any value for these; see FederationKey.
	{"federation-upstream", inUserLater, anyValue, "", ""},
	{"federation-upstream-set", inUserLater, anyValue, "", ""},
	{"federation-upstream-pattern", inUserLater, anyValue, "", ""},

	{"consumer-disconnected-timeout", inAnyPolicy, isIntegerIn(0, unlimited), "consumer disconnected timeout", noDisconnect},
	{"max-in-memory-length", inAnyPolicy, isIntegerIn(0, unlimited), "maximum memory in messages", noStorage},
	{"max-in-memory-bytes", inAnyPolicy, isIntegerIn(0, unlimited), "maximum memory in bytes", noStorage},
	{"queue-mode", inUserPolicy, isOneOf("default", "lazy"), "queue mode", noStorage},
	{"queue-version", inOperatorLater, isIntegerIn(1, 2), "queue version", noStorage},
	{"queue-leader-locator", inUserPolicy, isText, "queue leader locator", noPlacement},
	{"queue-master-locator", inOperatorLater, isText, "queue master locator", noPlacement},
	{"target-group-size", inAnyPolicy, isIntegerIn(1, unlimited), "target quorum queue group size", noPlacement},
	{"ha-mode", inAnyPolicy, anyValue, "", noPlacement},
	{"ha-params", inAnyPolicy, anyValue, "", noPlacement},
	{"ha-sync-mode", inAnyPolicy, anyValue, "", noPlacement},
	{"ha-sync-batch-size", inAnyPolicy, anyValue, "", noPlacement},
	{"ha-promote-on-shutdown", inAnyPolicy, anyValue, "", noPlacement},
	{"ha-promote-on-failure", inAnyPolicy, anyValue, "", noPlacement},
	{"stream-max-segment-size-bytes", inUserLater, anyValue, "", noSegments},
	{"stream-filter-size-bytes", inUserLater, anyValue, "", noBloomFilter},
	{"initial-cluster-size", inUserLater, anyValue, "", noPlacement},
	{"shards-per-node", inUserLater, anyValue, "", noSharding},
	{"routing-key", inUserLater, anyValue, "", noSharding},
}

func findPolicyKey(name string) *policyKey {
	if at := slices.IndexFunc(policyKeys, func(k policyKey) bool { return k.name == name }); at >= 0 {
		return &policyKeys[at]
	}
	return nil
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

func isText(f *table.Field) bool { return f.Tag == 'S' && len(f.Value) <= command.MaxNameBytes }

func isHeader(f *table.Field) bool { return isText(f) && len(f.Value) > 0 }

func isBoolean(f *table.Field) bool { return f.Tag == 't' }

func anyValue(*table.Field) bool { return true }

// CheckDefinition validates the settings of a policy.
func CheckDefinition(definition []byte, operator bool, level uint16) command.Result {
	fields, ok := table.Parse(definition, nil)
	switch {
	case !ok:
		return command.Invalid("the definition is not a field table")
	case len(definition) > maxDefinitionBytes:
		return command.Invalid("a definition of %d bytes is longer than %d", len(definition), maxDefinitionBytes)
	case len(fields) == 0:
		return command.Invalid("Validation failed: no policy provided: the definition is empty")
	}
	for i := range fields {
		f := &fields[i]
		if r := checkPolicySetting(f, operator, level); r.Code != command.OK {
			return r
		}
		if table.Find(fields[:i], f.Name) != nil {
			return command.Invalid("Validation failed: duplicate setting '%s'", f.Name)
		}
	}
	return checkFairKey(fields)
}

func checkPolicySetting(f *table.Field, operator bool, level uint16) command.Result {
	k := findPolicyKey(f.Name)
	if k == nil {
		return command.Invalid("Validation failed: '%s' is not a recognised policy setting%s", f.Name,
			suggestPolicyKey(f.Name))
	}
	required := k.scope.user
	if operator {
		required = k.scope.operator
	}
	ms, _ := f.Integer()
	longPeriod := ms > MaxPeriod && (f.Name == "message-ttl" || f.Name == "expires")
	switch {
	case required == neverAllowed:
		return command.Invalid("Validation failed: '%s' is not a recognised operator policy setting", f.Name)
	case required > level:
		return command.Invalid("Validation failed: the setting '%s' needs feature level %d, but the "+
			"cluster is at level %d: upgrade every node and unset --max-feature-level", f.Name, required, level)
	case f.Name == "max-age" && level < feature.Streams: // earlier levels accept any value
	case !k.valid(f) || longPeriod && level < feature.PluginKeys:
		return command.Invalid("Validation failed: '%s' is not a valid %s%s", f.Text(), k.description,
			k.suggestUnquoting(f))
	}
	return command.Result{}
}
