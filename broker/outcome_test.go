package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// slow is a node that keeps entries to itself and answers nothing.
type slow struct {
	Node
	entries chan func(error) // the answers that are due
}

func (s *slow) Propose(_ []byte, done func(error)) { s.entries <- done }

func (s *slow) ProposeTracked(entry []byte, accepted func(), done func(error)) {
	accepted()
	s.Propose(entry, done)
}

// TestRule06ResultsComeFromApply confirms what was applied, whatever becomes of Raft's own answers, and tells the rest
// apart: an entry on its way has an unknown outcome, a command that is in none was not written.
func TestRule06ResultsComeFromApply(t *testing.T) {
	node := &slow{entries: make(chan func(error), 2)}
	b := New(Config{})
	b.node, b.machine = node, fsm.New(fsm.Options{})
	l := newLeadership(b, 1)
	p := l.proposer
	ended := make(chan struct{}, 2)
	go func() { p.run(); ended <- struct{}{} }()
	go func() { p.finish(); ended <- struct{}{} }()
	lane := p.newLane()
	type outcome struct {
		token uint64
		code  fsm.Code
	}
	outcomes := make(chan outcome, 16)
	submit := func(token uint64) {
		s := submission{command: fsm.PutVhost{Name: fmt.Sprint(token)}, token: token, done: completer(func(token uint64, r fsm.Result) { outcomes <- outcome{token, r.Code} })}
		if err := lane.submit(context.Background(), true, s); err != nil {
			t.Fatal(err)
		}
	}
	submit(1)
	answer := <-node.entries
	submit(2)

	// Raft's answer alone confirms nothing, and one of another term is nobody's.
	answer(nil)
	p.applied(fsm.Applied{Term: 2, Number: 1, Results: []fsm.Result{{Code: fsm.OK}}})
	select {
	case o := <-outcomes:
		t.Fatalf("command %d was answered %v before it was applied", o.token, o.code)
	default:
	}
	p.applied(fsm.Applied{Term: 1, Number: 1, Results: []fsm.Result{{Code: fsm.OK}}})
	if o := <-outcomes; o.token != 1 || o.code != fsm.OK {
		t.Errorf("the command that was applied: %+v", o)
	}
	answer = <-node.entries // the second one leaves when the first has landed
	submit(3)

	answer(fmt.Errorf("%w (as if)", cluster.ErrOutcomeUnknown))
	select {
	case <-l.failed:
	default:
		t.Error("the leadership goes on after an entry whose outcome is unknown")
	}
	p.close()
	want := map[uint64]fsm.Code{2: LeadershipLost, 3: NotLeader}
	var order []uint64
	for range want {
		o := <-outcomes
		if order = append(order, o.token); o.code != want[o.token] {
			t.Errorf("command %d ended with %v, expected %v", o.token, o.code, want[o.token])
		}
	}
	if !slices.IsSorted(order) {
		t.Errorf("the commands ended in the order %v", order)
	}
	for range cap(ended) {
		<-ended
	}
	var e *Error
	if err := lane.submit(context.Background(), true, submission{size: 1}); !errors.As(err, &e) || e.Code != NotLeader {
		t.Errorf("after the end: %v", err)
	}
	if err := lane.wait(context.Background()); !errors.As(err, &e) || e.Code != LeadershipLost {
		t.Errorf("who waited for commands that were lost was told %v", err)
	}
}

// completer makes a function a Completer.
type completer func(token uint64, r fsm.Result)

func (c completer) Complete(token uint64, r fsm.Result) { c(token, r) }
