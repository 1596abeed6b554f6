// Package realtime converts between the cluster clock, which measures durations, and real time, which
// clients see (rule 14). All values are in milliseconds. An offset is real time less the cluster clock.
package realtime

import (
	"slices"
	"sort"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
)

const (
	// Unknown is the magnitude of a bound on the offset that could not be measured.
	Unknown = 1 << 47
	// MaxPeriods bounds the history of offsets. Beyond it, the most similar neighbours are joined.
	MaxPeriods = 256
	// minCorrection is the smallest change within a leadership that shows the previous offset to have
	// been wrong. Smaller changes are drift, and leave earlier timestamps as they are.
	minCorrection = 60_000
)

// Period is a part of the cluster clock's range that has one offset. Its fields are frozen.
type Period struct {
	From, Offset int64
}

// Table is the replicated history of offsets. In the zero value, the cluster clock is real time. A
// copy is a snapshot, and the exported fields are its frozen encoding.
type Table struct {
	Periods  []Period // ascending; never modified. The offset is 0 before the first.
	Min, Max int64    // bounds on the current offset, provided that a majority's clocks are right
	// Stopped is set from when a restore turns the cluster clock back until the leader has noticed.
	Stopped bool

	sum uint64 // of Periods
}

// Sum returns the table's part of the state hash, which is 0 for the zero value.
func (t *Table) Sum() uint64 {
	if t.Min == 0 && t.Max == 0 && !t.Stopped {
		return t.sum
	}
	return digest.Bools(digest.Mix(digest.Mix(t.sum, uint64(t.Min)), uint64(t.Max)), t.Stopped)
}

// Load completes a decoded table, and reports whether it is valid at the given cluster time.
func (t *Table) Load(now int64) (ok bool) {
	t.sum, ok = 0, len(t.Periods) <= MaxPeriods && t.Min == clamp(t.Min) && t.Max == clamp(t.Max)
	previous := int64(-1)
	for _, p := range t.Periods {
		ok = ok && previous < p.From && p.From <= now && p.Offset == clamp(p.Offset)
		t.sum, previous = digest.Mix(digest.Mix(t.sum+1, uint64(p.From)), uint64(p.Offset)), p.From
	}
	return ok
}

func clamp(offset int64) int64 { return min(max(offset, -Unknown), Unknown) }

// Set records the offset and its bounds at the cluster time now. first marks a leadership's first record.
func (t *Table) Set(now, offset, lowest, highest int64, first bool) {
	offset, t.Min, t.Max = clamp(offset), clamp(lowest), clamp(highest)
	periods, change := slices.Clone(t.Periods), distance(offset, t.Offset(now))
	switch last := len(periods) - 1; {
	case last >= 0 && (periods[last].From == now || !first && change >= minCorrection):
		periods[last].Offset = offset
	case first || change > 0:
		periods = append(periods, Period{From: now, Offset: offset})
	}
	if len(periods) > MaxPeriods {
		step := func(i int) int64 { return distance(periods[i].Offset, periods[i-1].Offset) }
		at := 1
		for i := 2; i < len(periods)-1; i++ {
			if step(i) < step(at) {
				at = i
			}
		}
		periods[at-1].Offset = max(periods[at-1].Offset, periods[at].Offset) // so that a seek skips nothing
		periods = slices.Delete(periods, at, at+1)
	}
	t.Periods = periods
	t.Load(now)
}

func distance(a, b int64) int64 { return max(a-b, b-a) }

// Offset returns the offset that applies to a cluster time.
func (t *Table) Offset(at int64) int64 {
	if i := sort.Search(len(t.Periods), func(i int) bool { return t.Periods[i].From > at }); i > 0 {
		return t.Periods[i-1].Offset
	}
	return 0
}

// ClusterTime returns the first cluster time that is not before a real time. If wrong clocks have made
// periods overlap, it chooses the current period if possible, and otherwise the oldest.
func (t *Table) ClusterTime(real int64) int64 {
	real = min(max(real, -2*Unknown), 2*Unknown)
	if n := len(t.Periods); n > 0 && real-t.Periods[n-1].Offset >= t.Periods[n-1].From {
		return real - t.Periods[n-1].Offset
	}
	var p Period
	for _, next := range t.Periods {
		if real-p.Offset < next.From {
			break
		}
		p = next
	}
	return max(real-p.Offset, p.From)
}
