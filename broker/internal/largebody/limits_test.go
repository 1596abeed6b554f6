package largebody

import (
	"testing"

	"github.com/warrenmq/warren/fsm"
)

func TestLimitsFollowTheBudget(t *testing.T) {
	for _, c := range []struct {
		name          string
		check         func(Limits, uint64) error
		budget, limit uint64
	}{
		{"body without a budget", Limits.CheckBody, 0, fsm.MaxBody},
		{"body", Limits.CheckBody, 256 << 20, 64 << 20},
		{"body near the base memory", Limits.CheckBody, 80 << 20, 16 << 20},
		{"transaction", Limits.CheckTransaction, 256 << 20, 16 << 20},
		{"transaction with a tiny budget", Limits.CheckTransaction, 1, fsm.MaxInlineBody},
		{"request", Limits.CheckRequest, 256 << 20, 16 << 20},
	} {
		l := Limits{budget: c.budget}
		if at, above := c.check(l, c.limit), c.check(l, c.limit+1); at != nil || above == nil {
			t.Errorf("%s: got %v at %d bytes and %v above, want an error only above", c.name, at, c.limit, above)
		}
	}
}
