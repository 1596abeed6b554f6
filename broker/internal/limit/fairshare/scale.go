package fairshare

// The limits on the numbers of clients keep their base values up to baseBudget, and grow in proportion
// to a larger memory budget. Beyond maxBudget, a node's report of its sessions could exceed one message,
// and the replicated state what a restore accepts.
const (
	baseBudget = 4 << 30
	maxBudget  = 64 << 30
)

// ScaleAdvice says what raises a scaled limit.
const ScaleAdvice = "the limit grows with the smallest --memory of the nodes, from 4GiB to 64GiB"

// ScalePercent returns the percentage of their base values that the limits have with a memory budget in
// bytes, which is 0 if it is unknown.
func ScalePercent(budget uint64) uint16 {
	return uint16(min(max(budget, baseBudget), maxBudget) * 100 / baseBudget)
}

// Scale returns the limit that has the given base value.
func Scale(base int, budget uint64) int { return base * int(ScalePercent(budget)) / 100 }
