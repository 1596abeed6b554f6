package fsm

import (
	"fmt"
	"strings"
	"testing"
)

func (w *harness) cursor(stream uint64, name string) CursorInfo {
	w.Helper()
	c, ok := w.Cursor(stream, name)
	w.is("the cursor exists", ok, true)
	return c
}

func TestCursorOnlyAdvancesUntilItIsReset(t *testing.T) {
	w, s := newStreamHarness(t)
	w.publish("s", "a", "b", "c")
	w.is("created", w.one(PutCursor{Queue: s, Name: "c", IfMissing: true}).Created, true)
	first := w.cursor(s, "c").Number
	for _, step := range []struct {
		command Command
		next    uint64
	}{
		{PutCursor{Queue: s, Name: "c", Next: 3, IfMissing: true}, 1},
		{AdvanceCursor{Queue: s, Name: "c", Number: first, Next: 3}, 3},
		{AdvanceCursor{Queue: s, Name: "c", Number: first, Next: 2}, 3},
		{AdvanceCursor{Queue: s, Name: "c", Number: first, Next: 99}, 4},
		{PutCursor{Queue: s, Name: "c", Next: 2}, 2},
		{AdvanceCursor{Queue: s, Name: "c", Number: first, Next: 4}, 2},
		{PutCursor{Queue: s, Name: "c", Next: 99}, 4},
	} {
		w.do(step.command)
		w.reload()
		w.is(fmt.Sprintf("after %+v", step.command), w.cursor(s, "c").Next, step.next)
	}
	w.is("deletion", w.one(DeleteCursor{Queue: s, Name: "c"}).Code, OK)
	w.do(AdvanceCursor{Queue: s, Name: "c", Number: first, Next: 4})
	w.is("second deletion", w.one(DeleteCursor{Queue: s, Name: "c"}).Code, NotFound)
}

func TestCursorAdvancesOnlyIfItsTransactionSucceeds(t *testing.T) {
	w, s := newStreamHarness(t)
	w.publish("s", "a")
	w.do(PutCursor{Queue: s, Name: "c"})
	advance := &AdvanceCursor{Queue: s, Name: "c", Number: w.cursor(s, "c").Number, Next: 2}
	w.is("failure", w.one(Transaction{Operations: []Command{advance, &Publish{Vhost: 1, Exchange: "none"}}}).Code, NotFound)
	w.is("after the failure", w.cursor(s, "c").Next, uint64(1))
	w.do(Transaction{Operations: []Command{advance, &Publish{Vhost: 1, RoutingKey: "s"}}})
	w.is("after the commit", w.cursor(s, "c").Next, uint64(2))
}

func TestCursorReportsLagAndMissedMessages(t *testing.T) {
	w, s := newStreamHarness(t, "x-max-length-bytes", int64(2*recordBytes))
	w.do(PutCursor{Queue: s, Name: "c"})
	for _, body := range []string{"a", "b", "c", "d", "e"} {
		w.now++
		w.publish("s", body)
	}
	w.is("cursors", w.Cursors(s), []CursorInfo{{Name: "c", Number: s + 1, Next: 1, Lag: 2, Missed: 3, Oldest: 1004, Updated: 1000}})
}

func TestInvalidCursorsAreRefused(t *testing.T) {
	w, s := newStreamHarness(t)
	for _, name := range []string{"", strings.Repeat("n", 256), "a\nb", "\xff", ".."} {
		w.wantRefusal(w.one(PutCursor{Queue: s, Name: name}), "a cursor's name")
	}
	w.is("cursor of a queue", w.one(PutCursor{Queue: w.queue("q"), Name: "c"}).Code, NotFound)
	var all []Command
	for n := range MaxCursors {
		all = append(all, PutCursor{Queue: s, Name: fmt.Sprint(n)})
	}
	w.do(all...)
	w.wantRefusal(w.one(PutCursor{Queue: s, Name: "more"}), "limit of 1024 cursors")
	w.is("reset at the limit", w.one(all[0]).Code, OK)
	w.do(DeleteQueue{Vhost: 1, Name: "s"})
	w.is("cursors of a new stream", len(w.Cursors(w.one(streamNamed("s")).Queue)), 0)
}

func TestRestoreKeepsOffsetsTimesAndCursors(t *testing.T) {
	source, s := newStreamHarness(t, "x-max-length-bytes", int64(2*recordBytes))
	for _, body := range []string{"a", "b", "c"} {
		source.now += 10
		source.publish("s", body)
	}
	source.do(PutCursor{Queue: s, Name: "c", Next: 3})
	w := newTarget(t)
	w.restoreFrom(source, FinishRestore{})
	restored := w.QueueNumbers()[0]
	w.is("stream", w.streamInfo(restored), source.streamInfo(s))
	w.is("seek", w.SeekStream(restored, 1021), uint64(3))
	c := w.cursor(restored, "c")
	w.is("cursor", []uint64{c.Next, c.Number}, []uint64{3, restored + 1})
}
