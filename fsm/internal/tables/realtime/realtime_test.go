package realtime

import "testing"

const hour = 3_600_000

func TestConversions(t *testing.T) {
	var table Table
	table.Set(10*hour, -6*hour, 0, 0, true) // a start with a wrong clock
	table.Set(11*hour, hour, 0, 0, false)   // its correction
	table.Set(12*hour, hour+500, 0, 0, false)
	for at, want := range map[int64]int64{9 * hour: 0, 10 * hour: hour, 12*hour - 1: hour, 13 * hour: hour + 500} {
		if got := table.Offset(at); got != want || table.ClusterTime(at+want) != at {
			t.Errorf("at %d: got the offset %d, want %d; seeking finds %d", at, got, want, table.ClusterTime(at+want))
		}
	}
	if got := table.ClusterTime(10*hour + 5); got != 10*hour {
		t.Errorf("seeking into uncounted downtime finds %d, want its end", got)
	}
}

func TestSeekSkipsNothingBeforeAWrongPeriod(t *testing.T) {
	var table Table
	table.Set(10*hour, -6*hour, 0, 0, true)
	table.Set(11*hour, 0, 0, 0, true)
	if got := table.ClusterTime(9 * hour); got != 9*hour {
		t.Errorf("got %d, want %d", got, 9*hour)
	}
}

func TestHistoryIsBoundedAndKeepsLargeSteps(t *testing.T) {
	var table Table
	offset := func(i int64) int64 { return i + i/100*hour }
	for i := range int64(4 * MaxPeriods) {
		table.Set(i*hour, offset(i), 0, 0, true)
	}
	if !table.Load(4*MaxPeriods*hour) || table.Load(hour) {
		t.Errorf("a table of %d periods must be valid only after the last has begun", len(table.Periods))
	}
	for i := range int64(4 * MaxPeriods) {
		if late := table.Offset(i*hour) - offset(i); late < 0 || late > 100 {
			t.Fatalf("the timestamps of period %d are %d ms late", i, late)
		}
	}
}
