package broker

import (
	"context"
	"math"
	"slices"

	"github.com/warrenmq/warren/fsm"
)

// Bounds of one settle command that others join.
const (
	maxJoined      = 1024 // deliveries
	joinedRunBytes = 20   // at most so many does one delivery more add to the command
)

// settling is a settle command of a lane that is not cut yet: what the session settles next of the same queue in the
// same way joins it, so that a client which acknowledges one by one costs a command for each entry and not for each
// message. Guarded by the proposer's mu until it is cut; from then on nobody joins.
type settling struct {
	view      *view
	kind      fsm.SettleKind
	sequences []uint64
	counted   int         // of them, see count
	consumers []*consumer // who have their credit back once it is applied, one for each delivery of theirs
}

// submitSettle puts the end of deliveries into the lane; nobody hears of it but the view and the consumers whose credit
// waits for it. It does not wait for room: what is delivered bounds what can be settled.
func (l *lane) submitSettle(v *view, kind fsm.SettleKind, consumers []*consumer, sequences ...uint64) {
	v.returning(kind, sequences, 1)
	p := l.proposer
	p.mu.Lock()
	if o := l.open; o != nil && o.view == v && o.kind == kind && len(o.sequences) < maxJoined {
		counted := l.count(o.sequences[len(o.sequences)-1], sequences)
		o.sequences = append(o.sequences, sequences...)
		o.counted += counted
		o.consumers = append(o.consumers, consumers...)
		l.bytes += joinedRunBytes * counted
		p.bytes += joinedRunBytes * counted
		p.uncut += joinedRunBytes * counted
		p.mu.Unlock()
		return
	}
	p.mu.Unlock()
	s := &settling{view: v, kind: kind, sequences: append(make([]uint64, 0, max(8, len(sequences))), sequences...),
		counted: l.count(math.MaxUint64, sequences), consumers: append([]*consumer(nil), consumers...)}
	_ = l.submit(context.Background(), false, submission{settling: s, done: s, prepare: s.command}) // refused only when the leadership is over
}

// size is what the command takes in an entry. The caller holds the proposer's mu.
func (s *settling) size() int { return 32 + joinedRunBytes*s.counted }

// count is for how many deliveries the ends of some count that come behind another one's. In the broker's own lane, which has those that need no
// acknowledgement, a run of them is one: beside many busy publishers they would fill it, and new consumers wait for room there.
func (l *lane) count(last uint64, sequences []uint64) (n int) {
	if l.share != nil {
		return len(sequences)
	}
	for _, sequence := range sequences {
		if sequence != last+1 {
			n++
		}
		last = sequence
	}
	return n
}

func (s *settling) command() fsm.Command {
	return &fsm.Settle{Queue: s.view.queue.Number, Kind: s.kind, Runs: toRuns(s.sequences)}
}

// Complete lets go of the messages, or has them back (Completer).
func (s *settling) Complete(_ uint64, r fsm.Result) {
	s.view.ended(r, s.kind, s.sequences, s.consumers)
}

// returning notes that messages are on their way back, once more (by 1) or once less (by -1).
func (v *view) returning(kind fsm.SettleKind, sequences []uint64, by int) {
	if kind != fsm.Return {
		return
	}
	note := func() {
		for _, sequence := range sequences {
			if by > 0 {
				v.back.add(sequence)
			} else {
				v.back.remove(sequence)
			}
			if v.groups != nil {
				v.groups.returning(sequence, by)
			}
		}
	}
	if by < 0 { // called when that is applied: somebody may have waited for them
		sequences = slices.Clone(sequences) // the caller's room, and this may have to wait
		v.mu.Do(func() { note(); v.wake() })
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	note()
	v.balance()
}
