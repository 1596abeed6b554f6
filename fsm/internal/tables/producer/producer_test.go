package producer

import (
	"fmt"
	"runtime"
	"testing"
)

func TestRule5OutcomesOfAllProducersAreBounded(t *testing.T) {
	var all Table
	for i := range 3 {
		p := &Producer{stored: &stored{id: fmt.Sprint(i), outcomes: make([]outcome, maxOutcomeRuns/2)}}
		all.insert(p)
	}
	all.Flush()
	all.Record(History{}, Unscoped, []byte("new"), 1, 1, 0)
	if all.runs > maxOutcomeRuns || all.unscoped.byID["new"] == nil || all.unscoped.byID["2"] == nil || all.unscoped.byID["0"] != nil {
		t.Errorf("got %d runs of %d producers, want the oldest producers dropped", all.runs, all.Len())
	}
}

func record(t *Table, vhost uint64, id string, sequence uint64) {
	t.Record(t.Find(vhost, []byte(id)), vhost, []byte(id), sequence, 1, 0)
	t.Flush()
}

func TestLargestVhostLosesItsOldestProducer(t *testing.T) {
	for limit, all := range map[string]*Table{"producers": {count: Max - 10}, "runs": {runs: maxOutcomeRuns - 10}} {
		record(all, 1, "quiet", 1)
		for n := range uint64(100) {
			record(all, 2, "busy", n)
			record(all, 2, fmt.Sprint(n), 1)
		}
		record(all, 3, "late", 1)
		for _, c := range []struct {
			vhost uint64
			id    string
			kept  bool
		}{{1, "quiet", true}, {3, "late", true}, {2, "busy", true}, {2, "93", true}, {2, "92", false}} {
			if _, kept := all.Find(c.vhost, []byte(c.id)).Outcome(1); kept != c.kept {
				t.Errorf("at the limit of %s, producer %q is kept: %t, want %t", limit, c.id, kept, c.kept)
			}
		}
	}
}

func TestMemoryIsNearItsEstimate(t *testing.T) {
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	var all Table
	before := heap()
	for n := range 10_000 {
		id := fmt.Sprintf("%064d", n)
		for gaps := range uint64(50) {
			record(&all, 1, id, 2*gaps)
		}
		record(&all, 1, id, 2*Window) // outdates the other outcomes
	}
	if used := heap() - before; used > int64(all.Bytes(1)) {
		t.Errorf("the producers take %d bytes, but are estimated at %d", used, all.Bytes(1))
	}
}

func TestKnownProducerDoesNotAllocate(t *testing.T) {
	var all Table
	var sequence uint64
	if n := testing.AllocsPerRun(100, func() {
		sequence++
		record(&all, 1, "p", sequence)
		record(&all, 2, "p", sequence)
	}); n != 0 {
		t.Errorf("got %v allocations, want 0", n)
	}
}
