package nodeinfo

import (
	"testing"
	"time"
)

func TestRecentForgetsAfterAMinute(t *testing.T) {
	var r Recent
	for _, step := range []struct {
		second       int64
		totals, want Delays
	}{
		{0, Delays{10, 5, 2}, Delays{10, 5, 2}},
		{59, Delays{30, 6, 2}, Delays{30, 6, 2}},
		{60, Delays{30, 6, 2}, Delays{20, 1, 0}},
		{120, Delays{30, 6, 2}, Delays{}},
		{420, Delays{30, 6, 302}, Delays{0, 0, 300}}, // a pause that is longer than the span
		{425, Delays{30, 6, 302}, Delays{0, 0, 300}},
	} {
		if got := r.Observe(time.Unix(step.second, 0), step.totals); got != step.want {
			t.Errorf("after %d s: got %+v, want %+v", step.second, got, step.want)
		}
	}
}
