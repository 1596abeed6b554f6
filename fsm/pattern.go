package fsm

import (
	"regexp"

	"github.com/warrenmq/warren/fsm/internal/table"
)

// Pattern is a compiled pattern of a policy or a permission.
type Pattern struct{ matcher *regexp.Regexp }

// CompilePattern compiles a regular expression of up to 1,024 bytes.
func CompilePattern(text string) (*Pattern, error) {
	matcher, err := regexp.Compile(text)
	if err != nil {
		return nil, err
	}
	return &Pattern{matcher}, nil
}

// MatchString reports whether s contains a match of the pattern. It is safe for concurrent use.
func (p *Pattern) MatchString(s string) bool { return p.matcher.MatchString(s) }

// RoutingKeysInHeaders returns the routing keys in a message's CC and BCC headers, sorted and
// without duplicates. It does not allocate if there are none.
func RoutingKeysInHeaders(properties []byte) []string {
	if !table.MayHaveCC(properties) {
		return nil
	}
	return table.AppendCC(nil, properties)
}
