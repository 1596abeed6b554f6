package config

const (
	// hugePageSize is the usual size of a transparent huge page. Aligning to it is harmless on
	// systems with smaller huge pages.
	hugePageSize = 2 << 20
	// By default, a quarter of the memory budget is backed by huge pages. Small budgets get none,
	// because a small, scattered heap would use several times its size in huge pages.
	hugeDivisor   = 4
	maxHugeBytes  = 1 << 30
	minHugeBudget = 256 << 20
)

// hugeBytes returns the number of heap bytes to back with huge pages.
func (s *Serve) hugeBytes() int64 {
	budget := int64(s.budget())
	switch {
	case !s.HugePages.Auto:
		return s.HugePages.Bytes
	case budget < minHugeBudget:
		return 0
	default:
		return min(budget/hugeDivisor, maxHugeBytes)
	}
}
