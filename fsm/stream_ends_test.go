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

func TestNewStreamContinuesAKeptEnd(t *testing.T) {
	w, s := newStreamHarness(t)
	w.do(appendOf(s, "", 0, "a"), KeepStreamEnd{Queue: s}, appendOf(s, "", 0, "b"))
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

	w.now += streamend.TTL - 1000
	w.is("the next replacement", w.streamInfo(w.replaceStream()).First, uint64(4))
	w.now += 1000
	w.is("after the TTL", w.streamInfo(w.replaceStream()).First, uint64(1))
}

func TestKeptEndsAreBoundedAndDeleted(t *testing.T) {
	w, s := newStreamHarness(t)
	kept := func() int { return len(stateOf(w.Machine).streamEnds.View().Values()) }
	var declare, keep []Command
	for i := range streamend.Max {
		declare = append(declare, streamNamed(fmt.Sprint(i)))
	}
	for _, r := range w.do(declare...) {
		keep = append(keep, KeepStreamEnd{Queue: r.Queue})
	}
	w.do(keep...)
	w.now++
	w.do(appendOf(s, "", 0, "a"), KeepStreamEnd{Queue: s})
	w.is("ends at the limit", kept(), streamend.Max)
	w.is("the newest", w.streamInfo(w.replaceStream()).First, uint64(2))

	w.now += streamend.TTL
	w.do(keep[0])
	w.is("ends after two have expired", kept(), streamend.Max-1)
	w.is("deletion", w.one(DeleteVhost{Name: "/"}).Message, "")
	w.is("ends without their vhost", kept(), 0)
}
