package dispatch

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/fsm"
)

func TestLargeSettlementTakesSeveralEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 4*maxSettled + 1
		f := newFixture(t)
		f.publish(n, nil)
		c := &Consumer{}
		sink, err := f.join(NewWindow(new(sync.Mutex)), c)
		f.check(err)
		sequences := make([]uint64, n)
		for i := range sequences {
			sequences[i] = uint64(i + 1)
		}
		f.want(sink, sequences...)
		consumers, before := slices.Repeat([]*Consumer{c}, n), f.index
		f.d.Settle(f.client, fsm.Return, consumers, sequences...)
		f.want(sink, slices.Concat(sequences, sequences)...)
		if f.index-before < 2 {
			t.Error("all deliveries were requeued in one entry")
		}
		before, calls := f.index, 0
		f.check(f.d.SettleAndNotify(f.client, fsm.Acknowledge, sequences, consumers, func(fsm.Result) {
			calls++
			if f.env.Machine.Totals().Messages > 0 {
				t.Error("the result preceded the last acknowledgement")
			}
		}))
		synctest.Wait()
		if calls != 1 || f.index-before != 5 || !c.idle() {
			t.Errorf("got %d results after %d entries, and %d deliveries keep their credit", calls, f.index-before, c.unacked)
		}
	})
}
