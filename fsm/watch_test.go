package fsm

import (
	"maps"
	"slices"

	"pgregory.net/rapid"
)

// stepLedger derives the live messages of a machine from its reported steps alone.
type stepLedger map[[2]uint64]bool // by queue and sequence

// watch returns the Watch for an entry. Only the vhost "/" gets reasons.
func (l stepLedger) watch(t *rapid.T, term uint64) *Watch {
	return &Watch{Term: term, Vhosts: map[uint64][]string{1: nil}, Selects: func([]byte) bool { return true },
		Report: func(_ uint64, steps []MessageStep) {
			for _, s := range steps {
				n := uint64(0)
				for at := range l {
					if at[0] == s.Place.Queue && inRuns(s.Runs, at[1]) && !inRuns(s.Kept, at[1]) {
						n++
						if s.Event != MessageRequeued {
							delete(l, at)
						}
					}
				}
				if n != s.Count && s.Event != MessageDeadLettered || (s.Message == nil) != (s.Outcomes == nil) {
					t.Errorf("%+v concerns %d messages", s, n)
				}
				for _, o := range s.Outcomes {
					if o.Sequence != 0 && !o.Place.Stream {
						l[[2]uint64{o.Place.Queue, o.Sequence}] = true
					}
				}
			}
		}}
}

// check fails unless every arrival and removal was reported.
func (l stepLedger) check(t *rapid.T, m *Machine) {
	want := stepLedger{}
	for _, q := range stateOf(m).queues {
		for at, ok := q.messages.Next(0); ok && q.stream == nil; at, ok = q.messages.Next(at + 1) {
			want[[2]uint64{q.number, at}] = true
		}
	}
	if !maps.Equal(l, want) {
		t.Fatalf("the steps leave the messages %v, want %v", slices.Collect(maps.Keys(l)), slices.Collect(maps.Keys(want)))
	}
}
