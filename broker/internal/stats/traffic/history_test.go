package traffic

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"
	"unsafe"
)

func numbered(from, n int) []Row {
	rows := make([]Row, n)
	for i := range rows {
		rows[i] = Row{Number: uint64(from + i), Published: uint32(i + 1)}
	}
	return rows
}

func TestHistoryIsBounded(t *testing.T) {
	vhosts, queues := Rows{List: numbered(1, MaxVhostRows)}, Rows{List: numbered(1, MaxQueueRows)}
	for _, length := range []time.Duration{PeriodLength, Interval} { // short periods follow leader changes
		var h History
		now := epoch
		for range 3000 {
			now = now.Add(length)
			h.Record(Period{Term: 1, End: now.UnixMilli(), Length: length, Vhosts: vhosts, Queues: queues})
		}
		size := cap(h.periods) * int(unsafe.Sizeof(Period{}))
		for _, p := range h.periods {
			size += (len(p.Vhosts.List) + len(p.Queues.List)) * int(unsafe.Sizeof(Row{}))
		}
		if size > 31<<20 {
			t.Errorf("periods of %v: the history takes %d bytes", length, size)
		}
		day, hour := len(h.Summaries(epoch, now, Vhost, 1)), len(h.Summaries(epoch, now, Queue, 1))
		if length == PeriodLength && (day != 24*60 || hour != 60) {
			t.Errorf("got %d samples of a vhost and %d of a queue, want a day and an hour", day, hour)
		}
	}
}

func TestHistoriesConvergeDespiteAWrongClock(t *testing.T) {
	var first, second History
	fetch := func(to, from *History) (n int) {
		for _, p := range from.After(to.Versions()) {
			to.Merge(p)
			n++
		}
		return n
	}
	period := func(term, id uint64, end time.Duration, published uint32) Period {
		return Period{Term: term, ID: id, End: epoch.Add(end).UnixMilli(), Length: time.Second, Total: Row{Published: published}}
	}
	open := first.Record(period(1, 0, time.Second, 1))
	fetch(&second, &first)
	stale := first.After(nil)[0]
	first.Record(period(1, open, 2*time.Second, 2))
	second.Record(period(2, 0, 1000*time.Hour, 3))
	second.Record(period(3, 0, time.Minute, 4))
	if got := [...]int{fetch(&second, &first), fetch(&first, &second), fetch(&second, &first)}; got != [...]int{1, 2, 0} {
		t.Errorf("copied %v periods, want only the missing ones", got)
	}
	second.Merge(stale)
	want := []Summary{{Timestamp: epoch.UnixMilli() + 2000, Seconds: 1, Published: 2},
		{Timestamp: epoch.UnixMilli() + 60_000, Seconds: 1, Published: 4}}
	for _, h := range []*History{&first, &second} {
		if got := h.Summaries(epoch, epoch.Add(time.Minute), Total); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestLargeVhostDisplacesNoRowsOfASmallOne(t *testing.T) {
	rows := SelectRows(5, numbered(100, 50), nil, numbered(1, 2))
	var got []uint64
	for _, r := range rows.List {
		got = append(got, r.Number)
	}
	if want := []uint64{1, 2, 147, 148, 149}; !reflect.DeepEqual(got, want) {
		t.Errorf("got the rows %v, want %v", got, want)
	}
	if _, known := rows.find(100); known {
		t.Error("a row that was left out counts as idle")
	}
}

func TestRowHasThePeakAndTheTrafficOfItsIntervals(t *testing.T) {
	var r Recorder
	key := Key{Kind: Queue, Number: 7}
	for i, v := range []Values{{Publish: 1000, Ready: 900}, {Publish: 1001, Ready: 5}, {Publish: 1301, Ready: 300, Unacked: 2},
		{Publish: 1301, Ready: 300, Unacked: 2}, {Publish: 1302, Deliver: 200, Get: 3, Ack: 201, Ready: 1}} {
		r.Sample(epoch.Add(time.Duration(i)*Interval), func(record func(Key, *Values)) { record(key, &v) })
	}
	want := Row{Number: 7, Ready: 300, Unacked: 2, Published: 301, Delivered: 203, Acked: 201}
	if got := r.Row(key, 3); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestBusiestAgreesWithSorting(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for n := range 40 {
		rows := numbered(1, 41)
		random.Shuffle(len(rows), func(i, j int) { rows[i], rows[j] = rows[j], rows[i] })
		want := slices.SortedFunc(slices.Values(rows), busiestFirst)[:n]
		if got := busiest(rows, n); !slices.Equal(got, want) {
			t.Errorf("the %d busiest: got %v, want %v", n, got, want)
		}
	}
}
