package fsm

import "testing"

func TestRule11MarksOfChosenMessages(t *testing.T) {
	w := newHarness(t)
	q := w.queue("q")
	w.publish("q", "a", "b", "c", "d")
	w.do(Mark{Queue: q, Upto: 2})
	for level := w.FeatureLevel() + 1; level <= LevelMarkRuns; level++ {
		w.do(RaiseFeatureLevel{Level: level})
	}
	w.do(MarkRuns{Queue: q, Remove: []Run{{From: 2, To: 2}}, Add: []Run{{From: 4, To: 6}}})
	w.publish("q", "e")
	w.is("same term", w.bodies(q), "a b c d e")
	w.reload()
	w.term++
	w.do(LeaderStarted{Leader: "n2"})
	w.publish("q", "f")
	w.is("next term", w.bodies(q), "a! b c d! e! f")
	w.do(MarkRuns{Queue: q, Remove: []Run{{From: 1, To: 9}}, Add: []Run{{From: 2, To: 2}}})
	w.reload()
	w.term++
	w.do(LeaderStarted{Leader: "n3"})
	w.is("an earlier leader's marks stay", w.bodies(q), "a! b! c d! e! f")
}
