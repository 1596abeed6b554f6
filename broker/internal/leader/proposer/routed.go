package proposer

import (
	"sync/atomic"

	"github.com/warrenmq/warren/fsm"
)

// countRouted updates Owner.Routed for the publishes and transactions of an entry. Consecutive
// commands with the same counter cost one atomic addition.
func countRouted(pr *proposal) {
	var counter *atomic.Uint64
	var n uint64
	flush := func() {
		if counter != nil && n > 0 {
			counter.Add(n)
		}
		n = 0
	}
	for i := range min(len(pr.waiters), len(pr.applied.Results)) {
		w, r := &pr.waiters[i], &pr.applied.Results[i]
		if next := w.queue.owner.Routed; next != counter {
			flush()
			counter = next
		}
		if w.publish || w.appended > 0 {
			n += newCopies(r)
		} else if w.commit { // a move has parts too
			for j := range r.Parts {
				n += newCopies(&r.Parts[j])
			}
		}
	}
	flush()
}

func newCopies(r *fsm.Result) uint64 {
	if r.Duplicate {
		return 0
	}
	return uint64(r.Routed)
}
