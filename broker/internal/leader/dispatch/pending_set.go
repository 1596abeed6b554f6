package dispatch

import (
	"cmp"
	"slices"
)

// pendingSet is a set of sequences that are added in ascending order and removed in any. Operations
// take amortized logarithmic time, and memory is proportional to the members. The zero value is empty.
type pendingSet struct {
	list    []pendingEntry // ascending; the first is not removed
	removed int
}

type pendingEntry struct {
	sequence uint64
	removed  bool
}

// add adds a sequence above all earlier ones.
func (p *pendingSet) add(sequence uint64) { p.list = append(p.list, pendingEntry{sequence: sequence}) }

func (p *pendingSet) find(sequence uint64) (index int, member bool) {
	if len(p.list) > 0 && p.list[0].sequence == sequence {
		return 0, true
	}
	i, found := slices.BinarySearchFunc(p.list, sequence, func(e pendingEntry, s uint64) int { return cmp.Compare(e.sequence, s) })
	return i, found && !p.list[i].removed
}

func (p *pendingSet) has(sequence uint64) bool {
	_, member := p.find(sequence)
	return member
}

// remove removes a sequence if it is a member.
func (p *pendingSet) remove(sequence uint64) {
	i, member := p.find(sequence)
	if !member {
		return
	}
	p.list[i].removed = true
	for p.removed++; len(p.list) > 0 && p.list[0].removed; p.removed-- {
		p.list = p.list[1:]
	}
	if 2*p.removed > len(p.list) {
		p.list, p.removed = slices.DeleteFunc(p.list, func(e pendingEntry) bool { return e.removed }), 0
	}
}

// firstExcept returns the lowest member that is not in the sorted list.
func (p *pendingSet) firstExcept(sorted []uint64) (sequence uint64, ok bool) {
	for _, e := range p.list {
		if _, excluded := slices.BinarySearch(sorted, e.sequence); !e.removed && !excluded {
			return e.sequence, true
		}
	}
	return 0, false
}
