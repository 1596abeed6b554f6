package fsm

import (
	"errors"
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/pattern"
)

// compilePolicyPattern compiles the pattern of a policy, if the current feature level allows it.
// Otherwise it returns the reason for the refusal.
func (s *state) compilePolicyPattern(text string) (compiled *pattern.Pattern, reason string) {
	compiled, err := pattern.Compile(text)
	var malformed *pattern.SyntaxError
	switch {
	case errors.As(err, &malformed):
		return nil, "Validation failed: " + err.Error()
	case err != nil:
		return nil, err.Error()
	case compiled.Extended() && s.featureLevel < levelLookaround:
		return nil, fmt.Sprintf("pattern '%s' uses look-around or other syntax that needs feature "+
			"level %d, but the cluster is at level %d: finish upgrading every node and unset "+
			"--max-feature-level", text, levelLookaround, s.featureLevel)
	}
	return compiled, ""
}
