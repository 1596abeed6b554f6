package traffic

import (
	"cmp"
	"math"
	"slices"
	"time"
)

const (
	// PeriodLength is the time that a complete Period covers.
	PeriodLength = time.Minute

	// The most rows of a Period. A row takes 40 bytes.
	MaxQueueRows = 8000
	MaxVhostRows = 200
)

// Period is what one leader measured in up to PeriodLength. It is immutable once it is in a History.
// Nodes exchange it, so its fields must keep their names and meaning.
type Period struct {
	// Term and ID identify a period, and order it without a clock. A period that is still open is
	// recorded again after each sample, with a higher Version. Versions rise throughout a term.
	Term, ID, Version uint64

	End    int64 // Unix ms on the leader's wall clock
	Length time.Duration

	Total          Row
	Vhosts, Queues Rows
}

// Rows lists the objects that had messages or traffic, in ascending order of number.
type Rows struct {
	List    []Row
	Partial bool // some were left out, so nothing is known about an absent one
}

// Row describes one object in a Period. Its fields are frozen.
type Row struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Number         uint64
	Ready, Unacked uint32 // the highest sample
	AgeSeconds     uint32 // of a queue's oldest ready message, at the end

	Published, Delivered, Acked, Redelivered, Unroutable uint32
}

// IsIdle reports whether the object had neither messages nor traffic.
func (r *Row) IsIdle() bool { return *r == Row{Number: r.Number} }

// busiestFirst orders rows by their traffic, and then by their backlog.
func busiestFirst(a, b Row) int {
	moved := func(r *Row) uint64 { return uint64(r.Published) + uint64(r.Delivered) + uint64(r.Acked) }
	return cmp.Or(cmp.Compare(moved(&b), moved(&a)), cmp.Compare(b.Ready, a.Ready), cmp.Compare(a.Number, b.Number))
}

// busiest moves the n busiest of more than n rows to the front, and returns them. It never sorts more
// than 2n rows, so its cost is linear in their number.
func busiest(rows []Row, n int) []Row {
	if n == 0 {
		return nil
	}
	kept, sorted := rows[:0], false
	for _, row := range rows {
		if sorted && busiestFirst(row, kept[n-1]) > 0 {
			continue
		}
		if kept = append(kept, row); len(kept) == 2*n {
			slices.SortFunc(kept, busiestFirst)
			kept, sorted = kept[:n], true
		}
	}
	slices.SortFunc(kept, busiestFirst)
	return kept[:n]
}

// SelectRows returns up to limit rows. Each group gets an equal share for its busiest rows, and what it
// does not need goes to the others. The groups are overwritten.
func SelectRows(limit int, groups ...[]Row) (rows Rows) {
	slices.SortStableFunc(groups, func(a, b []Row) int { return cmp.Compare(len(a), len(b)) })
	left := limit
	for i, group := range groups {
		if share := left / (len(groups) - i); len(group) > share {
			groups[i], rows.Partial = busiest(group, share), true
		}
		left -= len(groups[i])
	}
	rows.List = slices.Concat(groups...)
	slices.SortFunc(rows.List, func(a, b Row) int { return cmp.Compare(a.Number, b.Number) })
	return rows
}

// find returns an object's row, which is zero if it was idle. known is false if it may be left out.
func (r *Rows) find(number uint64) (row Row, known bool) {
	i, found := slices.BinarySearchFunc(r.List, number, func(r Row, n uint64) int { return cmp.Compare(r.Number, n) })
	if found {
		return r.List[i], true
	}
	return row, !r.Partial
}

// Row summarizes an object's last intervals, of which the Recorder must still have the samples.
func (r *Recorder) Row(key Key, intervals int) Row {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.series[key]
	if s == nil {
		return Row{Number: key.Number}
	}
	var change Values
	var ready, unacked int64 // the highest values, relative to the start
	for b := s.changesAfter(r.next - 1 - intervals); len(b) > 0; {
		var difference Values
		_, difference, b = cutChange(b)
		change.Add(&difference)
		ready, unacked = max(ready, change[Ready]), max(unacked, change[Unacked])
	}
	last, _ := cutValues([]byte(s.last))
	count := func(n int64) uint32 { return uint32(min(max(n, 0), math.MaxUint32)) }
	return Row{Number: key.Number,
		Ready: count(last[Ready] - change[Ready] + ready), Unacked: count(last[Unacked] - change[Unacked] + unacked),
		Published: count(change[Publish]), Delivered: count(change.Sum(Deliver, DeliverNoAck, Get, GetNoAck)),
		Acked: count(change[Ack]), Redelivered: count(change[Redeliver]),
		Unroutable: count(change.Sum(ReturnUnroutable, DropUnroutable))}
}

// add adds a row of the period to s.
func (p *Period) add(s *Summary, r Row) {
	rate := func(n uint32) float32 { return float32(math.Round(float64(n)/p.Length.Seconds()*100) / 100) }
	s.Backlog += int64(r.Ready)
	s.Unacked += int64(r.Unacked)
	s.Published += rate(r.Published)
	s.Delivered += rate(r.Delivered)
	s.Acked += rate(r.Acked)
	s.Redelivered += rate(r.Redelivered)
	s.Unroutable += rate(r.Unroutable)
	s.OldestReadyAgeSeconds = r.AgeSeconds
}
