package trash

import "slices"

// Estimates of the memory that an entry, and a deleted queue that only the trash needs, use in bytes.
const (
	entryBytes  = 256
	holderBytes = 2 << 10
)

// Memory estimates the memory of an entry on this node, in bytes. contents includes the messages that
// are not in a file yet.
func (e *Entry) Memory(contents bool) uint64 {
	bytes := entryBytes + uint64(len(e.Name)+len(e.Arguments)+len(e.Parts)*holderBytes)
	for _, p := range e.Parts {
		index, unwritten := p.Messages.Memory()
		bytes += index
		if contents {
			bytes += unwritten
		}
	}
	return bytes
}

// Excess divides entries into those that must go for the rest to fit a bound, and the rest. It takes
// any entry that alone exceeds the bound, and then the oldest of the group that uses the most.
func Excess(entries []*Entry, bound uint64, size func(*Entry) uint64) (excess, rest []*Entry) {
	total, used, sizes := uint64(0), map[group]uint64{}, make(map[*Entry]uint64, len(entries))
	for _, e := range entries {
		if sizes[e] = size(e); sizes[e] > bound {
			excess = append(excess, e)
		} else {
			rest, total = append(rest, e), total+sizes[e]
			used[e.group()] += sizes[e]
		}
	}
	for total > bound {
		at := 0
		for i, e := range rest {
			if used[e.group()] > used[rest[at].group()] {
				at = i
			}
		}
		e := rest[at]
		excess, rest, total = append(excess, e), slices.Delete(rest, at, at+1), total-sizes[e]
		used[e.group()] -= sizes[e]
	}
	return excess, rest
}
