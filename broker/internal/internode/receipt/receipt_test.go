package receipt

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
)

var alice, bob = fsm.Session{Term: 1, Number: 1}, fsm.Session{Term: 1, Number: 2}

// entry returns a log entry that holds consecutive operations of one session.
func entry(index uint64, s fsm.Session, first uint64, results ...fsm.Result) *fsm.Applied {
	return &fsm.Applied{Index: index, Results: results,
		Steps: []fsm.Step{{Session: s, First: first, Count: uint32(len(results))}}}
}

func (l *Log) find(s fsm.Session, after uint64) (receipts []link.Receipt, complete bool) {
	receipts, complete = l.Find(map[fsm.Session]uint64{s: after})[s]
	return receipts, complete
}

func TestFindReturnsASessionsLaterReceipts(t *testing.T) {
	var l Log
	routed, full := fsm.Result{Routed: 1}, fsm.Result{Code: fsm.QueueFull, Message: "full"}
	l.Add(entry(5, alice, 1, routed))
	l.Add(entry(6, bob, 1, routed))
	l.Add(entry(7, alice, 2, routed, routed, fsm.Result{}, full, routed))
	l.Add(entry(8, alice, 9, fsm.Result{Parts: []fsm.Result{routed, {}}}, fsm.Result{Queue: 3, Messages: 4}))
	want := []link.Receipt{
		{First: 2, Count: 2, Outcome: link.Outcome{Routed: 1}},
		{First: 4, Count: 1},
		{First: 5, Count: 1, Outcome: link.Outcome{Code: fsm.QueueFull, Message: "full"}},
		{First: 6, Count: 1, Outcome: link.Outcome{Routed: 1}},
		{First: 9, Count: 1, Parts: []link.Outcome{{Routed: 1}, {}}},
		{First: 10, Count: 1, Queue: 3, Messages: 4},
	}
	if got, complete := l.find(alice, 5); !complete || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, complete %v; want %+v", got, complete, want)
	}
	if got, complete := l.find(bob, 6); !complete || len(got) > 0 {
		t.Errorf("got %+v, complete %v; want no receipts and complete", got, complete)
	}
}

func TestEntriesThatWereNotAppliedMakeReceiptsIncomplete(t *testing.T) {
	var l Log
	expect := func(after uint64, want bool) {
		t.Helper()
		if _, complete := l.find(alice, after); complete != want {
			t.Errorf("after index %d: complete is %v, want %v", after, complete, want)
		}
	}
	expect(1, false)
	l.Add(entry(10, alice, 1, fsm.Result{}))
	expect(8, false)
	expect(9, true)
	l.Add(&fsm.Applied{Index: 10, Replaced: true}) // a repair skips no entry
	expect(9, true)
	l.Add(&fsm.Applied{Index: 20, Replaced: true})
	expect(19, false)
	expect(20, true)
}

// However much the log forgets, an answer that it calls complete lacks no operation.
func TestCompleteAnswersSurviveForgetting(t *testing.T) {
	var l Log
	random, next := rand.New(rand.NewPCG(1, 2)), uint64(1)
	firstIn := map[uint64]uint64{}
	const entries = 700
	for index := uint64(1); index <= entries; index++ {
		results := make([]fsm.Result, 1+random.IntN(2048))
		for i := range results {
			results[i].Routed = uint32(random.IntN(2))
		}
		l.Add(entry(index, alice, next, results...))
		firstIn[index], next = next, next+uint64(len(results))
	}
	if l.weight > capacity || l.from == 0 {
		t.Fatalf("the log weighs %d and begins after index %d", l.weight, l.from)
	}
	if _, complete := l.find(alice, l.from-1); complete {
		t.Error("forgotten receipts are reported as complete")
	}
	for _, after := range []uint64{l.from, l.from + 1, entries - 1} {
		receipts, complete := l.find(alice, after)
		want := firstIn[after+1]
		for _, r := range receipts {
			if r.First != want {
				t.Fatalf("after index %d: a receipt starts at operation %d, want %d", after, r.First, want)
			}
			want += uint64(r.Count)
		}
		if !complete || want != next {
			t.Errorf("after index %d: complete is %v, and the receipts end at %d instead of %d", after, complete, want, next)
		}
	}
}
