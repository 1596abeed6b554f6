package chaos

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/history"
)

// streamScenario is a stream with the six confirmed messages p.0 to p.5.
type streamScenario struct{ *streamLedger }

func newStreamScenario(keeps int64) streamScenario {
	s := streamScenario{newStreamLedger("s", keeps, history.New())}
	for number := range 6 {
		s.confirmed(s.publishing("p", number))
	}
	return s
}

// read starts a subscription that receives the right message at each of the offsets.
func (s streamScenario) read(start streamStart, reconnects bool, offsets ...int64) *streamSubscription {
	sub := s.subscribing("reader", start, 0, reconnects)
	sub.started()
	receive(sub, offsets...)
	return sub
}

func receive(sub *streamSubscription, offsets ...int64) {
	for _, offset := range offsets {
		sub.delivered(offset, fmt.Sprint("p.", offset), false)
	}
}

// acknowledge sends acknowledgements, and learns that they were applied.
func acknowledge(sub *streamSubscription, offsets ...int64) {
	for _, offset := range offsets {
		sub.settling(offset, false)
		sub.settled(offset)
	}
}

func TestStreamLedgerDetectsViolations(t *testing.T) {
	for name, c := range map[string]struct {
		keeps int64 // 0 for all
		play  func(s streamScenario)
		want  string // a part of the only violation; empty for none
	}{
		"complete read": {play: func(s streamScenario) { s.read(atOffset, false, 0, 1, 2, 3, 4, 5); s.finish() }},
		"readers disagree": {want: "where it had p.0 before", play: func(s streamScenario) {
			s.read(atOffset, false, 0)
			s.read(atOffset, false).delivered(0, "p.1", false)
		}},
		"message stored twice": {want: "at both offsets 0 and 1", play: func(s streamScenario) { s.read(atOffset, false, 0).delivered(1, "p.0", false) }},
		"foreign message":      {want: "never published", play: func(s streamScenario) { s.read(atOffset, false).delivered(0, "q.0", false) }},
		"no offset":            {want: "the offset -1", play: func(s streamScenario) { s.read(atOffset, false, -1) }},
		"impossible offset":    {want: "after only 6 publishes", play: func(s streamScenario) { s.read(atTail, false, 6) }},
		"gap":                  {want: "skipped the offsets 1 to 2", play: func(s streamScenario) { s.read(atOffset, true, 0, 3, 4) }},
		"late start":           {want: "skipped the offsets 0 to 0", play: func(s streamScenario) { s.read(atOffset, false, 1) }},
		"repetition":           {want: "went back from offset 2 to 1", play: func(s streamScenario) { s.read(atOffset, true, 0, 1, 1, 2) }},
		"gap by retention":     {keeps: 3, play: func(s streamScenario) { s.read(atOffset, false, 0, 3, 4, 5); s.finish() }},
		"gap beyond retention": {keeps: 3, want: "skipped the offsets 1 to 3", play: func(s streamScenario) { s.read(atOffset, false, 0, 4) }},
		"tail":                 {play: func(s streamScenario) { s.read(atTail, false, 4, 5) }},
		"tail misses a later publish": {want: "skipped the offsets 6 to 6", play: func(s streamScenario) {
			sub := s.read(atTail, false)
			s.publishing("p", 6)
			s.publishing("p", 7)
			receive(sub, 7)
		}},
		"lost message": {want: "lacks 1 confirmed messages, such as p.5", play: func(s streamScenario) { s.read(atOffset, false, 0, 1, 2, 3, 4); s.finish() }},
		"lost message besides retention": {keeps: 3, want: "lacks 3 confirmed", play: func(s streamScenario) {
			s.read(atOffset, false, 2, 3, 4)
			s.finish()
		}},
		"lost unconfirmed message": {play: func(s streamScenario) {
			s.publishing("p", 6)
			s.read(atOffset, false, 0, 1, 2, 3, 4, 5)
			s.finish()
		}},
		"reordered messages": {want: "after the later message p.5", play: func(s streamScenario) {
			sub := s.read(atOffset, false, 0, 1, 2, 3)
			sub.delivered(4, "p.5", false)
			sub.delivered(5, "p.4", false)
			s.finish()
		}},
		"cursor resumes": {play: func(s streamScenario) {
			acknowledge(s.read(atCursor, false, 0, 1, 2), 0, 2)
			s.read(atCursor, false, 1, 2, 3)
		}},
		"cursor skips": {want: "passed the unacknowledged offset 1", play: func(s streamScenario) {
			acknowledge(s.read(atCursor, false, 0, 1, 2), 0, 2)
			s.read(atCursor, false, 3)
		}},
		"cursor skips a requeued message": {want: "passed the unacknowledged offset 0", play: func(s streamScenario) {
			s.read(atCursor, false, 0).settling(0, true)
			s.read(atCursor, false, 1)
		}},
		"cursor follows a reader without it": {want: "passed the unacknowledged offset 0", play: func(s streamScenario) {
			acknowledge(s.read(atOffset, false, 0), 0)
			s.read(atCursor, false, 1)
		}},
		"gap at the cursor":   {want: "passed the unacknowledged offset 1", play: func(s streamScenario) { s.read(atCursor, false, 0, 2) }},
		"cursor is overtaken": {keeps: 3, play: func(s streamScenario) { s.read(atCursor, false, 3) }},
		"cursor loses an unconfirmed acknowledgement": {play: func(s streamScenario) {
			s.read(atCursor, false, 0).settling(0, false)
			s.read(atCursor, false, 0)
		}},
		"cursor goes back": {want: "cursor of stream s went back from offset 2 to 1", play: func(s streamScenario) {
			acknowledge(s.read(atCursor, false, 0, 1), 1, 0)
			s.read(atCursor, false, 1)
		}},
		"repetition at the cursor":   {want: "went back from offset 2 to 0", play: func(s streamScenario) { s.read(atCursor, false, 0, 1, 0) }},
		"reconnection at the cursor": {play: func(s streamScenario) { s.read(atCursor, true, 0, 1, 0, 1) }},
		"requeue takes effect twice": {want: "had not requeued it", play: func(s streamScenario) {
			sub := s.read(atCursor, false, 0, 1)
			sub.settling(0, true)
			sub.delivered(0, "p.0", true)
			receive(sub, 2)
			sub.delivered(0, "p.0", true)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStreamScenario(cmp.Or(c.keeps, 100))
			c.play(s)
			found, _ := s.history.Finish(nil)
			if len(found) != min(len(c.want), 1) || !strings.Contains(strings.Join(found, ""), c.want) {
				t.Errorf("got the violations %q, want %q", found, c.want)
			}
		})
	}
}

func TestStreamLedgerAwaitsEveryReader(t *testing.T) {
	s := newStreamScenario(100)
	expect := func(want string) {
		t.Helper()
		if got := fmt.Sprint(s.awaited("p.2")); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	reader := s.read(atOffset, false, 0)
	expect("no reader has received")
	worker := s.read(atCursor, false, 0, 1, 2)
	expect("reader waits for offset 1 of 2")
	receive(reader, 1, 2)
	acknowledge(worker, 0, 2)
	expect("the cursor's consumers wait for offset 1 of 2")
	acknowledge(worker, 1)
	expect("<nil>")
	want := StreamCounts{Name: "s", Published: 6, Confirmed: 6, Offsets: 3, Delivered: 6, Subscriptions: 2, AtCursor: 1}
	if got := s.summary(); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
