package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/base/pattern"
	"github.com/warrenmq/warren/fsm/internal/base/table"
)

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
