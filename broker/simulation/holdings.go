package simulation

import (
	"math"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/fsm"
)

// holdings lists every copy that accountedVhost stores. A copy that is delayed, scheduled or awaits
// dead-lettering counts as queued.
type holdings map[slot]heldCopy

// slot is a place in a queue, or in a part of an entry of the trash.
type slot struct{ number, sequence uint64 }

type heldCopy struct {
	queuedCopy
	trashed bool
}

func readHoldings(m *fsm.Machine) (holdings, error) {
	h := holdings{}
	v, _ := m.Vhost(accountedVhost)
	for _, q := range m.StoredQueues(v.Number) {
		for from := uint64(1); from != 0; {
			kept, next, err := m.ReadKept(q.Number, from, math.MaxInt64, 1024, math.MaxInt32)
			if err != nil {
				return nil, err
			}
			for i := range kept {
				h[slot{q.Number, kept[i].Sequence}] = heldCopy{queuedCopy{history.Read(kept[i].Body), q.Name}, q.Trashed}
			}
			from = next
		}
	}
	return h, nil
}

// queued returns the number of copies outside the trash.
func (h holdings) queued() (n int) {
	for _, c := range h {
		if !c.trashed {
			n++
		}
	}
	return n
}

// sample is what a node has read from its own files at a log index.
type sample struct {
	node string
	held holdings
}

// sampleHoldings records the holdings of each node that applies no entry meanwhile. The ledger replays the
// log in memory, and would not notice by itself what a node's snapshots lose.
func (n *Nemesis) sampleHoldings() {
	for _, i := range n.cluster.Up() {
		m, name := n.cluster.Server(i).Machine(), n.cluster.machines[i].name
		before, _ := m.Applied()
		held, err := readHoldings(m)
		switch index, _ := m.Applied(); {
		case index != before:
		case err == nil:
			n.samples[index] = append(n.samples[index], sample{name, held})
		case !n.cluster.corrupted:
			n.history.Violation("node %s cannot read the messages of vhost %s: %v", name, accountedVhost, err)
		}
	}
}
