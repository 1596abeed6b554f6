// Package marks records which messages of a queue may have been delivered (rule 11).
package marks

import (
	"cmp"
	"slices"
	"sort"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
)

// MaxRuns bounds each list of a Set. Beyond it, the shortest gaps between runs are marked too.
const MaxRuns = 4096

// maxSequence is above any message's sequence, and keeps arithmetic on runs from overflowing.
const maxSequence = 1 << 63

type run = msgstore.Run

// Messages is what a Set needs to know of its queue.
type Messages interface {
	Next(from uint64) (sequence uint64, ok bool) // the first live message at or after from
	Last() uint64                                // the highest sequence assigned so far
}

// Set holds the marks of one queue as ascending, disjoint runs. It is immutable, so snapshots share
// it. A nil *Set is empty.
type Set struct {
	current []run // what this term's leader may deliver, including future messages
	earlier []run // what earlier leaders may have delivered
	hash    uint64
}

func newSet(current, earlier []run) *Set {
	if len(current)+len(earlier) == 0 {
		return nil
	}
	s := &Set{current: current, earlier: earlier, hash: uint64(len(current))}
	for _, runs := range [...][]run{current, earlier} {
		for _, r := range runs {
			s.hash = digest.Mix(digest.Mix(s.hash, r.From), r.To)
		}
	}
	return s
}

// Mix adds the set to a hash. An empty set leaves it unchanged.
func (s *Set) Mix(h uint64) uint64 {
	if s == nil {
		return h
	}
	return digest.Mix(h, s.hash)
}

// Redelivered reports whether an earlier leader may have delivered a message.
func (s *Set) Redelivered(sequence uint64) bool {
	if s == nil {
		return false
	}
	i := sort.Search(len(s.earlier), func(i int) bool { return s.earlier[i].To >= sequence })
	return i < len(s.earlier) && s.earlier[i].From <= sequence
}

// Update returns the set without this term's marks on remove, and with marks on add. The runs of
// remove must be ascending and disjoint.
func (s *Set) Update(add, remove []run, m Messages) *Set {
	if s == nil {
		s = new(Set)
	}
	return newSet(compact(merge(subtract(s.current, remove), add), maxSequence, m), compact(s.earlier, maxSequence, m))
}

// EndTerm returns the set in which every marked message that exists counts as delivered.
func (s *Set) EndTerm(m Messages) *Set {
	if s == nil {
		return nil
	}
	return newSet(nil, compact(slices.Concat(s.current, s.earlier), m.Last(), m))
}

// merge returns the runs of both lists. They ascend if each list does, which saves compact a sort.
func merge(a, b []run) []run {
	out := make([]run, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		if b[0].From < a[0].From {
			a, b = b, a
		}
		out, a = append(out, a[0]), a[1:]
	}
	return append(append(out, a...), b...)
}

// subtract returns a new list of the parts of runs that are outside remove.
func subtract(runs, remove []run) (out []run) {
	for _, r := range runs {
		for ; len(remove) > 0 && remove[0].From <= r.To; remove = remove[1:] {
			if remove[0].From > r.From {
				out = append(out, run{From: r.From, To: remove[0].From - 1})
			}
			if r.From = max(r.From, min(remove[0].To, r.To)+1); r.From > r.To {
				break
			}
		}
		if r.From <= r.To {
			out = append(out, r)
		}
	}
	return out
}

// compact returns the fewest runs that cover the same live and future messages up to limit.
func compact(runs []run, limit uint64, m Messages) (out []run) {
	next := func(from uint64) uint64 {
		if sequence, ok := m.Next(from); ok {
			return sequence
		}
		return max(from, m.Last()+1)
	}
	for _, r := range msgstore.NormalizeRuns(runs) {
		r.From, r.To = next(r.From), min(r.To, limit)
		switch n := len(out); {
		case r.From > r.To:
		case n > 0 && next(out[n-1].To+1) == r.From:
			out[n-1].To = r.To
		default:
			out = append(out, r)
		}
	}
	if len(out) > MaxRuns {
		return closeGaps(out)
	}
	return out
}

// closeGaps joins runs across the shortest gaps, the oldest first, until MaxRuns remain.
func closeGaps(runs []run) []run {
	gaps := make([]run, len(runs)-1)
	for i := range gaps {
		gaps[i] = run{From: runs[i].To, To: runs[i+1].From} // overlaps both neighbours
	}
	slices.SortFunc(gaps, func(a, b run) int { return cmp.Or(cmp.Compare(a.To-a.From, b.To-b.From), cmp.Compare(a.From, b.From)) })
	return slices.Clone(msgstore.NormalizeRuns(append(gaps[:len(runs)-MaxRuns], runs...)))
}

// Image is the encoding of one queue's Set in a snapshot. Its fields are frozen.
type Image struct {
	Queue            uint64
	Current, Earlier [][2]uint64
}

// Image returns the encoding of a set that is not nil.
func (s *Set) Image(queue uint64) Image {
	pairs := func(runs []run) (out [][2]uint64) {
		for _, r := range runs {
			out = append(out, [2]uint64{r.From, r.To})
		}
		return out
	}
	return Image{Queue: queue, Current: pairs(s.current), Earlier: pairs(s.earlier)}
}

// Load is the inverse of Set.Image. ok is false if the image is malformed.
func (i Image) Load() (s *Set, ok bool) {
	ok = true
	runs := func(pairs [][2]uint64) (out []run) {
		for n, p := range pairs {
			ok = ok && n < MaxRuns && p[0] <= p[1] && p[1] <= maxSequence && (n == 0 || pairs[n-1][1] < p[0])
			out = append(out, run{From: p[0], To: p[1]})
		}
		return out
	}
	s = newSet(runs(i.Current), runs(i.Earlier))
	return s, ok && s != nil
}
