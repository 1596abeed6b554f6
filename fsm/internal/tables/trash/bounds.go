package trash

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/heap"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
)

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

// Excess divides entries into those that must go for the rest to fit a bound, and the rest. The entries
// of requested removals may use all of the bound, and the others get what is left. Of each kind, it takes
// any entry that alone is too large, and then the oldest of the vhost and reason that use the most.
func Excess(entries []*Entry, bound uint64, size func(*Entry) uint64) (excess, rest []*Entry) {
	for _, kind := range byKind(entries) {
		u := usage{}
		for _, e := range kind {
			if n := size(e); n > bound {
				excess = append(excess, e)
			} else {
				u.add(e, n, e.ID)
			}
		}
		for u.total > bound {
			excess = append(excess, u.evict())
		}
		bound -= u.total
	}
	gone := make(map[*Entry]bool, len(excess))
	for _, e := range excess {
		gone[e] = true
	}
	return excess, slices.DeleteFunc(slices.Clone(entries), func(e *Entry) bool { return gone[e] })
}

// byKind returns the entries of requested removals, and the others.
func byKind(entries []*Entry) (kinds [2][]*Entry) {
	for _, e := range entries {
		if e.Reason.Requested() {
			kinds[0] = append(kinds[0], e)
		} else {
			kinds[1] = append(kinds[1], e)
		}
	}
	return kinds
}

// tooMany returns the entries that exceed MaxEntries. Of the vhost and reason that have the most, the
// entry that has received the fewest messages goes first, and of those the oldest.
func tooMany(entries []*Entry, level uint16) (excess []*Entry) {
	if len(entries) <= MaxEntries {
		return nil
	}
	if level < feature.FullTrash {
		return tooManyTogether(slices.Clone(entries))
	}
	for _, kind := range byKind(entries) {
		if len(kind) <= MaxEntries {
			continue
		}
		u := usage{}
		for _, e := range kind {
			u.add(e, 1, e.Received)
		}
		for u.total > MaxEntries {
			excess = append(excess, u.evict())
		}
	}
	return excess
}

// tooManyTogether is tooMany below feature.FullTrash, where each reason of a vhost competes on its own.
func tooManyTogether(entries []*Entry) (excess []*Entry) {
	counts := map[groupKey]int{}
	for _, e := range entries {
		counts[e.group()]++
	}
	for len(entries) > MaxEntries {
		least := slices.MinFunc(entries, func(a, b *Entry) int {
			return cmp.Or(cmp.Compare(counts[b.group()], counts[a.group()]), cmp.Compare(a.Received, b.Received))
		})
		counts[least.group()]--
		excess, entries = append(excess, least), slices.DeleteFunc(entries, func(e *Entry) bool { return e == least })
	}
	return excess
}

type groupKey struct {
	vhost  uint64
	reason removal.Reason
}

func (e *Entry) group() groupKey { return groupKey{e.Vhost, e.Reason} }

// usage ranks entries by how much of one resource their vhosts and reasons use. The zero value is empty.
type usage struct {
	total  uint64
	vhosts map[uint64]uint64
	groups map[groupKey]*group
}

type group struct {
	used       uint64
	candidates heap.Heap[candidate]
}

// candidate is an entry with its size. The lowest worth of a group goes first.
type candidate struct {
	entry       *Entry
	size, worth uint64
}

func (a candidate) Before(b candidate) bool {
	return cmp.Or(cmp.Compare(a.worth, b.worth), cmp.Compare(a.entry.ID, b.entry.ID)) < 0
}
func (candidate) SetPosition(int) {}

func (u *usage) add(e *Entry, size, worth uint64) {
	if u.groups == nil {
		u.vhosts, u.groups = map[uint64]uint64{}, map[groupKey]*group{}
	}
	g := u.groups[e.group()]
	if g == nil {
		g = new(group)
		u.groups[e.group()] = g
	}
	g.candidates.Push(candidate{e, size, worth})
	g.used, u.vhosts[e.Vhost], u.total = g.used+size, u.vhosts[e.Vhost]+size, u.total+size
}

// evict removes and returns an entry of the vhost that uses the most, and there of the reason that does.
func (u *usage) evict() *Entry {
	var top *group
	for key, g := range u.groups {
		if top == nil {
			top = g
		} else if order := cmp.Or(cmp.Compare(u.vhosts[key.vhost], u.vhosts[top.candidates[0].entry.Vhost]),
			cmp.Compare(g.used, top.used)); order > 0 || order == 0 && g.candidates[0].Before(top.candidates[0]) {
			top = g
		}
	}
	c := top.candidates[0]
	top.candidates.Remove(1)
	top.used, u.vhosts[c.entry.Vhost], u.total = top.used-c.size, u.vhosts[c.entry.Vhost]-c.size, u.total-c.size
	if len(top.candidates) == 0 {
		delete(u.groups, c.entry.group())
	}
	return c.entry
}
