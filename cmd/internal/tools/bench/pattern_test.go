package bench

import "testing"

func TestGetAcceptsEachFilledMessageOnce(t *testing.T) {
	s := fetchedSet{first: 10}
	if !s.add(10) || !s.add(9+fillMessages) {
		t.Error("a filled message was rejected")
	}
	for name, number := range map[string]uint64{"repeated": 10, "earlier": 9, "later": 10 + fillMessages} {
		if s.add(number) {
			t.Errorf("the %s message was accepted", name)
		}
	}
}

func TestCompareCountsFsyncsInSeries(t *testing.T) {
	w, _ := Named("confirm")
	result := func(system string, median float64) Result {
		return Result{System: system, Workload: w.Name, Load: w.Load, FsyncDelayMS: 50,
			Operations: &Operations{LatencyMS: Percentiles{P50: median}}}
	}
	rows := Compare([]Result{{System: "a", Workload: "w1"}, result("a", 100), result("b", 300)}, []string{"a", "b"})
	if r := rows[len(rows)-1]; r.Figure != "fsyncs in series" || r.Median["a"] != 2 || r.Ratio["b"] != 3 {
		t.Errorf("got %+v, want 2 fsyncs and a ratio of 3", r)
	}
}
