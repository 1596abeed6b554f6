package largebody

import (
	"strconv"
	"strings"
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

// A running total is refused as soon as it passes the limit, long before its final size is known.
func TestAdvisedBudgetSuffices(t *testing.T) {
	for _, c := range []struct {
		check          func(Limits, uint64) error
		refused, final uint64
	}{
		{Limits.CheckBody, 9 << 20, 9 << 20},
		{Limits.CheckRequest, 3 << 20, 3 << 20},
		{Limits.CheckTransaction, 3 << 20, fsm.MaxTransactionBytes},
		{Limits.checkUploads, 9 << 20, fsm.MaxUploadBytes},
	} {
		text := c.check(Limits{strings.Repeat("n", 64), 64 << 20}, c.refused).Error()
		_, advice, _ := strings.Cut(text, "raise --memory to ")
		mib, err := strconv.ParseUint(strings.TrimSuffix(advice, "MiB"), 10, 64)
		if err != nil || c.check(Limits{budget: mib << 20}, c.final) != nil || len(text) > 245 {
			t.Errorf("for %d bytes: %s", c.final, text)
		}
	}
}
