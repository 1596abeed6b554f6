package proposer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/fsm"
)

// manualNode is a Node that accepts entries and leaves it to the test to complete them.
type manualNode struct {
	entries chan func(error) // the done callback of each proposed entry
}

func (s *manualNode) Propose(_ []byte, done func(error)) { s.entries <- done }

func (s *manualNode) ProposeTracked(entry []byte, accepted func(), done func(error)) {
	accepted()
	s.Propose(entry, done)
}

// Results come from the state machine, whatever Raft reports. When the proposer closes, an entry in
// flight has an unknown outcome, and a command that is still queued is reported as not written.
func TestRule06ResultsComeFromApply(t *testing.T) {
	node := &manualNode{entries: make(chan func(error), 2)}
	p := newTestProposer(Options{Node: node})
	ended := make(chan struct{}, 2)
	go func() { p.Run(); ended <- struct{}{} }()
	go func() { p.DeliverResults(); ended <- struct{}{} }()
	q := p.NewQueue()
	type outcome struct {
		token uint64
		code  fsm.Code
	}
	outcomes := make(chan outcome, 16)
	submit := func(token uint64) {
		s := Submission{Command: fsm.PutVhost{Name: fmt.Sprint(token)}, Token: token,
			Done: tokenCompleter(func(token uint64, r fsm.Result) { outcomes <- outcome{token, r.Code} })}
		check(t, q.Submit(context.Background(), true, s))
	}
	submit(1)
	answer := <-node.entries
	submit(2)

	// Neither Raft's callback nor an entry of another term completes the command.
	answer(nil)
	p.Applied(fsm.Applied{Term: 2, Number: 1, Results: []fsm.Result{{Code: fsm.OK}}})
	select {
	case o := <-outcomes:
		t.Fatalf("command %d got result %v before it was applied", o.token, o.code)
	default:
	}
	p.Applied(fsm.Applied{Term: 1, Number: 1, Results: []fsm.Result{{Code: fsm.OK}}})
	if o := <-outcomes; o.token != 1 || o.code != fsm.OK {
		t.Errorf("got %+v, want command 1 to succeed", o)
	}
	answer = <-node.entries // proposed once the first entry is applied
	submit(3)

	answer(errors.New("outcome unknown"))
	select {
	case <-p.options.Failed:
	default:
		t.Error("Fail was not called for an entry with an unknown outcome")
	}
	p.Close()
	want := map[uint64]fsm.Code{2: LeadershipLost, 3: NotLeader}
	var order []uint64
	for range want {
		o := <-outcomes
		if order = append(order, o.token); o.code != want[o.token] {
			t.Errorf("command %d got %v, want %v", o.token, o.code, want[o.token])
		}
	}
	if !slices.IsSorted(order) {
		t.Errorf("the commands completed out of order: %v", order)
	}
	for range cap(ended) {
		<-ended
	}
	var e *failure.Error
	if err := q.Submit(context.Background(), true, Submission{Size: 1}); !errors.As(err, &e) || e.Code != NotLeader {
		t.Errorf("Submit after Close: got %v, want NotLeader", err)
	}
	if err := q.Wait(context.Background()); !errors.As(err, &e) || e.Code != LeadershipLost {
		t.Errorf("Wait for lost commands: got %v, want LeadershipLost", err)
	}
}

// tokenCompleter adapts a function that needs the token to the Completer interface.
type tokenCompleter func(token uint64, r fsm.Result)

func (c tokenCompleter) Complete(token uint64, r fsm.Result) { c(token, r) }
