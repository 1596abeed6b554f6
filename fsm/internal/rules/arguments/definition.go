package arguments

import (
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// Definition is the definition of a policy and its parsed form.
type Definition struct {
	Encoded []byte
	Fields  []table.Field
}

// ForClassicQueue returns the settings without those that are meant for quorum queues. It keeps
// dead-letter-strategy if the queue is exempt.
func (all Definition) ForClassicQueue(exempt bool) (kept Definition) {
	for _, f := range all.Fields {
		// RabbitMQ 3.12 to 4.2 apply consumer-timeout to classic queues too.
		if f.Name == "consumer-timeout" || f.Name == "dead-letter-strategy" && exempt ||
			!slices.ContainsFunc(queueArguments, func(a queueArgument) bool {
				return a.types&Classic == 0 && a.name[len("x-"):] == f.Name
			}) {
			kept.Encoded, kept.Fields = f.Append(kept.Encoded), append(kept.Fields, f)
		}
	}
	return kept
}

// ForStream returns the policy settings that are meant for streams.
func (all Definition) ForStream() (kept Definition) {
	for _, f := range all.Fields {
		if slices.Contains([]string{"max-age", "max-length-bytes", "consumer-timeout", "initial-cluster-size",
			"queue-leader-locator"}, f.Name) || strings.HasPrefix(f.Name, "stream-") || strings.Contains(f.Name, "deduplication") {
			kept.Encoded, kept.Fields = f.Append(kept.Encoded), append(kept.Fields, f)
		}
	}
	return kept
}

// IsWorkQueueKey reports whether a policy key belongs to work queues.
func IsWorkQueueKey(name string) bool {
	k := findPolicyKey(name)
	return k != nil && k.scope == forWorkQueues
}

// OnlyForWorkQueues reports whether all of a policy's settings belong to work queues.
func OnlyForWorkQueues(fields []table.Field) bool {
	return !slices.ContainsFunc(fields, func(f table.Field) bool { return !IsWorkQueueKey(f.Name) })
}

// CombineDefinitions merges the definitions of two user policies. first decides a key that both
// set.
func CombineDefinitions(first, second []byte) []byte {
	preferred, _ := table.Parse(first, nil)
	others, _ := table.Parse(second, nil)
	combined := slices.Clone(first)
	for i := range others {
		if table.Find(preferred, others[i].Name) == nil {
			combined = others[i].Append(combined)
		}
	}
	return table.Sorted(combined)
}

// MergeDefinitions merges the definitions of a user policy and an operator policy.
func MergeDefinitions(user, operator []byte) (merged []byte) {
	fields, _ := table.Parse(user, nil)
	caps, _ := table.Parse(operator, nil)
	for i := range fields {
		f := &fields[i]
		if c := table.Find(caps, f.Name); c == nil || isStricter(f, c) {
			merged = f.Append(merged)
		}
	}
	for i := range caps {
		if f := table.Find(fields, caps[i].Name); f == nil || !isStricter(f, &caps[i]) {
			merged = caps[i].Append(merged)
		}
	}
	return table.Sorted(merged)
}

// isStricter reports whether both fields are integers and f is the lower limit. A negative value
// means unlimited.
func isStricter(f, g *table.Field) bool {
	x, ok := f.Integer()
	y, also := g.Integer()
	return ok && also && x >= 0 && (y < 0 || x < y)
}

// IsFederationKey reports whether a policy setting selects federation upstreams.
func IsFederationKey(f table.Field) bool { return strings.HasPrefix(f.Name, "federation-upstream") }

// FederationKey returns the key with which a policy's definition selects upstreams, and its value. The
// key is "" if there is none, or if the definition has the problem that is returned.
func FederationKey(definition []byte) (key, value, problem string) {
	fields, _ := table.Parse(definition, nil)
	switch fields = slices.DeleteFunc(fields, func(f table.Field) bool { return !IsFederationKey(f) }); {
	case len(fields) == 0:
		return "", "", ""
	case len(fields) > 1:
		return "", "", fields[0].Name + " has no effect: it cannot be combined with " + fields[1].Name
	case fields[0].Tag != 'S':
		return "", "", fields[0].Name + " has no effect: its value must be a string"
	}
	return fields[0].Name, string(fields[0].Value), ""
}

// Reasons why a policy key has no effect.
const (
	noSegments    = "retention keeps no segments, except in a cluster with RabbitMQ's defaults"
	noBloomFilter = "Warren filters a stream's messages exactly"
	noSharding    = "Warren does not shard queues; use an x-consistent-hash exchange"
	noPlacement   = "Warren replicates every queue to all nodes"
	noStorage     = "Warren decides by itself how messages are stored"
	noDisconnect  = "Warren requeues a consumer's messages when its connection ends"
)

// PolicyWarnings returns one sentence for each key of a policy's definition that is accepted but has
// no effect. The definition is a field table without its length prefix.
func PolicyWarnings(definition []byte) (warnings []string) {
	fields, _ := table.Parse(definition, nil)
	for i := range fields {
		if k := findPolicyKey(fields[i].Name); k != nil && k.ignored != "" {
			warnings = append(warnings, fmt.Sprintf("%s has no effect: %s", k.name, k.ignored))
		} else if f := &fields[i]; (f.Name == "fair-key" || f.Name == "deliver-at-header") && isMistyped(string(f.Value)) {
			warnings = append(warnings, fmt.Sprintf("%s has no effect unless messages have a header that is named "+
				"exactly %q", f.Name, f.Value))
		} else if fields[i].Name == "max-age" && !isInterval(&fields[i]) { // accepted below LevelStreams
			warnings = append(warnings, "max-age has no effect: it is not a number followed by Y, M, D, h, m or s")
		}
	}
	if _, _, problem := FederationKey(definition); problem != "" {
		warnings = append(warnings, problem)
	}
	return warnings
}
