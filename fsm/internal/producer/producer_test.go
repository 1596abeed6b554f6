package producer

import (
	"fmt"
	"testing"
)

func TestRule5OutcomesOfAllProducersAreBounded(t *testing.T) {
	var all Table
	for i := range 3 {
		p := &Producer{stored: &stored{id: fmt.Sprint(i), outcomes: make([]outcome, maxOutcomeRuns/2)}}
		all.insert(p)
	}
	all.Flush()
	all.Record(nil, []byte("new"), 1, 1, 0)
	if all.runs > maxOutcomeRuns || all.byID["new"] == nil || all.byID["2"] == nil || all.byID["0"] != nil {
		t.Errorf("got %d runs of %d producers, want the oldest producers dropped", all.runs, len(all.byID))
	}
}
