package config

const (
	// hugePage is how large one is on the machines that have the setting; more does no harm.
	hugePage = 2 << 20
	// Unless it is set, a part of the budget is backed with them, and nothing of a small one: a heap of a few megabytes that
	// lies here and there would take several times as much.
	hugePart    = 4
	mostHuge    = 1 << 30
	leastBudget = 256 << 20
)

// hugeBytes is how much of the heap is to be backed with huge pages.
func (s *Serve) hugeBytes() int64 {
	budget := int64(s.budget())
	switch {
	case !s.HugePages.Auto:
		return s.HugePages.Bytes
	case budget < leastBudget:
		return 0
	default:
		return min(budget/hugePart, mostHuge)
	}
}
