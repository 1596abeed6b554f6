package traffic

import (
	"testing"
	"time"
)

func TestSummariesAreBoundedAndOrdered(t *testing.T) {
	var h Summaries
	for n := range int64(1000) {
		h.Add(Summary{Timestamp: n + 1})
	}
	h.Add(Summary{})
	h.Add(Summary{Timestamp: 999, Backlog: 1})
	got := h.Between(time.UnixMilli(0), time.UnixMilli(2000))
	if len(got) != keptSamples-1 || got[len(got)-1].Backlog != 1 {
		t.Errorf("got %+v", got)
	}
}
