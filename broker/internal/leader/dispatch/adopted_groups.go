package dispatch

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm"
)

// sortAdopted prepares the deliveries of an earlier leadership for assignAdopted. Their group keys
// are read before the next delivery, so that a disk read delays only this queue.
func (gs *groups) sortAdopted() {
	slices.SortFunc(gs.adopted, func(a, b Holding) int { return cmp.Compare(a.Sequence, b.Sequence) })
}

// assignAdopted ties the groups of adopted messages to their recipients. It returns false after a
// read error. Nothing may be delivered then, because any group may have a holder.
func (gs *groups) assignAdopted() bool {
	d := gs.dispatcher
	var list []fsm.Message
	for len(gs.adopted) > 0 {
		held, n := gs.adopted, 1
		first := held[0].Sequence
		if !d.unacked.has(first) {
			gs.adopted = held[1:]
			continue
		}
		for n < min(len(held), ReadAheadCount) && held[n].Sequence == first+uint64(n) {
			n++
		}
		var err error
		list, _, err = d.env.Machine.Read(d.queue.Number, first, n, ReadAheadBytes, list[:0])
		if err != nil && d.env.Unrepairable.Skippable(err) == nil {
			d.readFailed(err)
			return false
		}
		done := 1
		for i := range list {
			if at := list[i].Sequence - first; at < uint64(n) {
				gs.assignHeld(held[at], &list[i])
				done = int(at) + 1
			}
		}
		gs.adopted = held[done:]
	}
	gs.adopted = nil
	return true
}

// assignHeld records the recipient of the adopted message m, unless it was settled meanwhile.
func (gs *groups) assignHeld(h Holding, m *fsm.Message) {
	d := gs.dispatcher
	if !d.unacked.has(h.Sequence) {
		return
	}
	var to holder = h.Window
	if h.Consumer != nil {
		to = h.Consumer
	}
	gs.assign(gs.groupOf(m), to, h.Sequence)
	if d.requeuing.has(h.Sequence) {
		gs.trackRequeue(h.Sequence, 1)
	}
}
