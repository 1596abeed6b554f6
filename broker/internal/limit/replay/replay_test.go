package replay

import (
	"runtime"
	"testing"
)

func TestManyReplaysEachReadLess(t *testing.T) {
	var limits Limits
	sizes := &Sizes{Count: 256, Bytes: 256 << 10, MessageBytes: 256}
	paces := make([]Pace, totalBytes/minBytes)
	for i := range paces {
		paces[i].Sizes = sizes
		plan := paces[i].Plan(&limits, 1, 1000, 0, 0)
		if plan.Count == 0 || plan.Bytes*(i+1) > totalBytes || i == 0 && plan.Bytes != sizes.Bytes {
			t.Fatalf("replay %d has the plan %+v", i+1, plan)
		}
	}
	for i := range paces {
		paces[i].Count(&limits, false)
	}
	if plan := paces[0].Plan(&limits, 1, 1000, 0, 0); plan.Bytes != sizes.Bytes || plan.Count != sizes.Count {
		t.Errorf("the only replay has the plan %+v", plan)
	}
	if want := RatePerCPU * int64(runtime.GOMAXPROCS(0)); limits.Rate != want {
		t.Errorf("the rate is %d, want %d", limits.Rate, want)
	}
}
