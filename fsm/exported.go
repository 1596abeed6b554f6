package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/base/pattern"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/rules/hops"
)

// This file connects public types to their counterparts in internal packages.

// These assertions check that the public FileSink and FileSource satisfy the interfaces that the
// message store looks for.
var (
	_ msgstore.FileSink   = FileSink(nil)
	_ msgstore.FileSource = FileSource(nil)
)

// DyingSet is a set of messages of one queue that await dead-lettering and that ReadDying should
// skip. A million consecutive sequences take about half a megabyte. The zero value is an empty set.
type DyingSet struct{ set msgstore.SequenceSet }

// Len returns the number of messages in the set.
func (d *DyingSet) Len() int { return d.set.Len() }

// Add adds a message to the set.
func (d *DyingSet) Add(sequence uint64) { d.set.Add(sequence) }

// Remove removes a message from the set.
func (d *DyingSet) Remove(sequence uint64) { d.set.Remove(sequence) }

// CheckProperties returns the refusal that a publish with these properties would get, or an OK
// result. A CC or BCC header must be an array. The check takes nanoseconds if neither is present.
func CheckProperties(properties []byte) Result {
	if f := table.InvalidCC(properties); f != nil {
		return refuse(PreconditionFailed, `invalid message: {unacceptable_type_in_header,"%s",%s}`, f.Name, f.TypeName())
	}
	return Result{}
}

// StripBCC returns the properties without the BCC header, which only the broker may see. It returns
// the same slice if there is no such header, and a copy otherwise. Read and Get already strip the
// header; callers must do so for a message that is returned to its publisher.
func StripBCC(properties []byte) []byte { return table.WithoutBCC(properties) }

// ValidExpiration reports whether the encoded properties have a valid expiration or none. An
// invalid expiration would be ignored and the message would never expire, so front ends refuse it.
func ValidExpiration(p []byte) bool { return table.HasValidExpiration(p) }

// QueueArgumentNames returns the names of the arguments that a queue's declaration recognizes.
func QueueArgumentNames() []string { return arguments.QueueArgumentNames() }

// ParseInterval returns the length in ms of a value of x-max-age: a positive whole number followed
// by Y, M, D, h, m or s. Intervals above 100 years count as 100 years.
func ParseInterval(text string) (ms int64, ok bool) { return arguments.ParseInterval(text) }

// IsWorkQueueKey reports whether a policy key belongs to work queues. A policy that has only such
// keys is merged with a queue's ordinary policy.
func IsWorkQueueKey(name string) bool { return arguments.IsWorkQueueKey(name) }

// PolicyWarnings returns one sentence for each key of a policy's definition that is accepted but has
// no effect. The definition is a field table without its length prefix.
func PolicyWarnings(definition []byte) (warnings []string) {
	return arguments.PolicyWarnings(definition)
}

// FederationKey returns the key with which a policy's definition selects upstreams, and its value. The
// key is "" if there is none, or if the definition has the problem that is returned.
func FederationKey(definition []byte) (key, value, problem string) {
	return arguments.FederationKey(definition)
}

// MayFederate reports whether an x-federation-upstream exchange with these arguments routes a message.
func MayFederate(properties []byte, maxHops int64, cluster, vhost string) bool {
	return hops.Limit{MaxHops: maxHops, Cluster: cluster, Vhost: vhost}.Allows(properties)
}

// Pattern is a compiled pattern of a policy or a permission.
type Pattern struct{ matcher *pattern.Pattern }

// CompilePattern compiles a regular expression in RE2 syntax, which may also contain look-ahead and
// look-behind assertions. It refuses a pattern with more than 40,000 bytes, 40,000 compiled
// instructions or 32 assertions. Storing one with more than MaxPatternBytes bytes or 1,000
// instructions needs feature level 10.
func CompilePattern(text string) (*Pattern, error) {
	matcher, err := pattern.Compile(text)
	if err != nil {
		return nil, err
	}
	return &Pattern{matcher}, nil
}

// MatchBounded is MatchString, but returns false instead of taking more than a few milliseconds for a
// name. The result does not depend on the clock.
func (p *Pattern) MatchBounded(name string) bool { return p.matcher.MatchBounded(name) }

// Steps bounds the work of matching a name of the given bytes, in steps of about 15 ns.
func (p *Pattern) Steps(bytes int) int { return p.matcher.Steps(bytes) }

// MatchString reports whether s contains a match of the pattern, in time proportional to the length
// of s. It is safe for concurrent use.
func (p *Pattern) MatchString(s string) bool { return p.matcher.MatchString(s) }

// RoutingKeysInHeaders returns the routing keys in a message's CC and BCC headers, sorted and
// without duplicates. It does not allocate if there are none.
func RoutingKeysInHeaders(properties []byte) []string {
	if !table.MayHaveCC(properties) {
		return nil
	}
	_, _, cc := table.Header(properties, "CC")
	_, _, bcc := table.Header(properties, "BCC")
	if !cc && !bcc {
		return nil
	}
	return table.AppendCC(nil, properties)
}
