package fsm

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/tables/streamend"
)

// replaceStream deletes the stream "s", declares it again, and returns the new one.
func (w *harness) replaceStream() uint64 {
	v, _ := w.Vhost("/")
	c := streamNamed("s")
	c.Vhost = v.Number
	return w.do(DeleteQueue{Vhost: v.Number, Name: "s"}, c)[1].Queue
}

// firstOfNewStream declares a stream, and returns the sequence of its first message.
func (w *harness) firstOfNewStream(vhost, name string) uint64 {
	v, _ := w.Vhost(vhost)
	c := streamNamed(name)
	c.Vhost = v.Number
	return w.streamInfo(w.one(c).Queue).First
}

func TestNewStreamContinuesAKeptEnd(t *testing.T) {
	w, s := newStreamHarness(t)
	w.do(appendOf(s, "", 0, "a"), CountSubscription{Queue: s}, appendOf(s, "", 0, "b"))
	w.reload()
	s = w.replaceStream()
	w.reload()
	w.is("the first sequence while it is empty", w.streamInfo(s).First, uint64(3))
	w.do(appendOf(s, "", 0, "c"))
	w.reload()
	w.is("bodies", w.bodies(s), "c")
	w.is("the first sequence", w.streamInfo(s).First, uint64(3))

	restored := newTarget(t)
	restored.restoreFrom(w, FinishRestore{})
	w.is("after a restore", restored.streamInfo(restored.replaceStream()).First, uint64(4))

	w.now += 365 * 24 * 3600_000
	w.is("the next replacement, a year later", w.streamInfo(w.replaceStream()).First, uint64(4))
}

func TestEndIsKeptUnlessEverySubscriptionHasEnded(t *testing.T) {
	for name, tc := range map[string]struct {
		begun, ended int
		present      bool
		first        uint64
	}{
		"only other consumers":       {present: true, first: 1},
		"all have ended":             {begun: 2, ended: 2, first: 1},
		"one was disconnected":       {begun: 2, ended: 1, first: 2},
		"an end without a beginning": {ended: 1, first: 1},
	} {
		w, s := newStreamHarness(t)
		w.do(appendOf(s, "", 0, "a"), ConsumerPresence{Queue: s, Present: tc.present})
		for i := range tc.begun + tc.ended {
			w.do(CountSubscription{Queue: s, Ended: i >= tc.begun})
		}
		w.reload()
		w.is(name, w.streamInfo(w.replaceStream()).First, tc.first)
	}
}

func TestRestoredStreamKeepsItsSubscriptions(t *testing.T) {
	w, s := newStreamHarness(t)
	w.do(appendOf(s, "", 0, "a"), CountSubscription{Queue: s})
	restored := newTarget(t)
	restored.restoreFrom(w, FinishRestore{})
	w.is("the first sequence", restored.streamInfo(restored.replaceStream()).First, uint64(2))
}

func TestEndOutlastsItsVhost(t *testing.T) {
	w, s := newStreamHarness(t)
	w.do(appendOf(s, "", 0, "a"), CountSubscription{Queue: s})
	w.is("deletion", w.one(DeleteVhost{Name: "/"}).Message, "")
	w.reload()
	w.do(PutVhost{Name: "/"}, PutVhost{Name: "other"})
	w.is("another name", w.firstOfNewStream("/", "t"), uint64(1))
	w.is("another vhost", w.firstOfNewStream("other", "s"), uint64(1))
	w.is("the same names", w.firstOfNewStream("/", "s"), uint64(2))
}

func TestEvictedEndIsStillContinued(t *testing.T) {
	w, s := newStreamHarness(t)
	w.do(appendOf(s, "", 0, "a"), CountSubscription{Queue: s}, DeleteQueue{Vhost: 1, Name: "s"}, PutVhost{Name: "other"})
	w.now++
	var declare, keep []Command
	for i := range streamend.Max + 1 {
		declare = append(declare, streamNamed(fmt.Sprint(i)))
	}
	for i, r := range w.do(declare...) {
		keep = append(keep, CountSubscription{Queue: r.Queue}, DeleteQueue{Vhost: 1, Name: fmt.Sprint(i)})
	}
	w.do(keep...)
	w.reload()
	w.is("the evicted end", w.firstOfNewStream("/", "s"), uint64(2))
	w.is("its next replacement", w.streamInfo(w.replaceStream()).First, uint64(2))
	w.is("another vhost", w.firstOfNewStream("other", "s"), uint64(1))
	w.is("ends and the floor", len(stateOf(w.Machine).streamEnds.View().Values()), streamend.Max+1)
}
