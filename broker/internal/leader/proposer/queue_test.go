package proposer

import (
	"context"
	"errors"
	"testing"

	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/fsm"
)

// A session that floods its queue does not keep another session's publish out of the next entry.
func TestQueuesAreServedRoundRobin(t *testing.T) {
	p := newTestProposer(Options{})
	flood, calm := p.NewQueue(), p.NewQueue()
	publish := func(body int) Submission {
		s := Submission{Publish: fsm.Publish{Vhost: 1, RoutingKey: "q", Body: make([]byte, body)}}
		s.Size = fsm.Size(&s.Publish)
		return s
	}
	for range 4000 {
		check(t, flood.Submit(context.Background(), false, publish(1000)))
	}
	check(t, calm.Submit(context.Background(), false, publish(10)))
	p.mu.Lock()
	defer p.mu.Unlock()
	f := &proposal{}
	cut := p.cut(nil, f)
	bytes, found := 0, false
	for i := range cut {
		bytes += cut[i].Size
		found = found || f.waiters[i].queue == calm
	}
	if !found {
		t.Fatalf("the entry has %d commands of the flooding session and none of the other", len(cut))
	}
	if bytes > defaultEntryBytes {
		t.Fatalf("the entry has %d bytes, more than the limit", bytes)
	}
}

func TestQueueIsBounded(t *testing.T) {
	p := newTestProposer(Options{})
	q := p.NewQueue()
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	s := Submission{Publish: fsm.Publish{Body: make([]byte, 1<<20)}, Size: 1 << 20}
	for range 4 {
		if err := q.Submit(ctx, true, s); err != nil {
			t.Fatalf("a queue with capacity refused a command: %v", err)
		}
	}
	if err := q.Submit(ctx, true, s); err == nil {
		t.Fatal("a full queue accepted a command")
	}
}

// The broker's own queue accepts commands even when clients have exhausted MaxInFlight.
func TestClientsDoNotBlockSystemQueue(t *testing.T) {
	p := newTestProposer(Options{MaxInFlight: 1 << 20})
	system := p.NewSystemQueue()
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	large, small := Submission{Command: fsm.MemberBoots{},
		Size: 1 << 20}, Submission{Command: fsm.MemberBoots{}, Size: 10}
	client := p.NewQueue()
	check(t, client.Submit(ctx, true, large))
	if client.Submit(ctx, true, small) == nil {
		t.Error("a client's queue accepted a command beyond MaxInFlight")
	}
	for range 2 {
		check(t, system.Submit(ctx, true, small))
	}
}

// A queue that never runs empty, because its client publishes faster than entries commit, uses
// memory only for the waiting commands.
func TestBusyQueueReusesMemory(t *testing.T) {
	p := newTestProposer(Options{})
	q := p.NewQueue()
	s := Submission{Publish: fsm.Publish{Vhost: 1, RoutingKey: "q", Body: make([]byte, 10_000)}}
	s.Size = fsm.Size(&s.Publish)
	submit := func(n int) {
		for range n {
			check(t, q.Submit(t.Context(), true, s))
		}
	}
	submit(300)
	for range 2000 {
		p.mu.Lock()
		f := &proposal{}
		cut := len(p.cut(nil, f))
		p.mu.Unlock()
		p.release(f, nil)
		submit(cut)
	}
	if waiting := len(q.items) - q.head; waiting != 300 || cap(q.items) > 5*waiting {
		t.Errorf("%d commands are waiting, and the queue's capacity is %d", waiting, cap(q.items))
	}
}

// Trim frees the capacity of a past burst even while single commands keep arriving.
func TestTrimReleasesBurstCapacity(t *testing.T) {
	p := newTestProposer(Options{})
	q := p.NewQueue()
	round := func(commands int) (capacity int) {
		for range commands {
			check(t, q.Submit(t.Context(), true, Submission{Command: fsm.MemberBoots{}, Size: 10}))
		}
		for p.mu.Lock(); len(p.active) > 0; {
			f := &proposal{}
			p.cut(nil, f)
			p.mu.Unlock()
			p.release(f, nil)
			p.mu.Lock()
		}
		p.mu.Unlock()
		q.Trim()
		return cap(q.items)
	}
	for range 3 {
		if capacity := round(20_000); capacity < 20_000 {
			t.Errorf("got capacity %d during bursts of 20,000 commands", capacity)
		}
	}
	round(1)
	if capacity := round(1); capacity > 4*spareCommands {
		t.Errorf("got capacity %d after the bursts ended", capacity)
	}
	if capacity := round(0); capacity != 0 {
		t.Errorf("got capacity %d in an idle queue, want 0", capacity)
	}
}

func TestCommandAboveTheFeatureLevelIsNotProposed(t *testing.T) {
	q := newTestProposer(Options{}).NewSystemQueue()
	raise := func(level uint16) Submission { return Submission{Command: fsm.RaiseFeatureLevel{Level: level}} }
	for i, subs := range [][]Submission{{raise(2)}, {raise(2), raise(3)}, {raise(1), raise(3)}} {
		var e *failure.Error
		err := q.Submit(t.Context(), true, subs...)
		if !errors.As(err, &e) || e.Code != fsm.PreconditionFailed || q.Position() != 0 {
			t.Fatalf("case %d: got error %v and %d queued commands, want 406 and none", i, err, q.Position())
		}
	}
}

func TestMergeStopsAtATransactionAndAtTheCut(t *testing.T) {
	p := newTestProposer(Options{})
	q := p.NewQueue()
	settle := Submission{Settlement: &fixedSettlement{}, Command: &fsm.Settle{}}
	merge := func() bool { return q.Merge(func(Mergeable) (int, bool) { return 0, true }) }
	check(t, q.Submit(t.Context(), true, settle))
	if !merge() {
		t.Error("Merge failed right after a settlement")
	}
	q.Post(&fsm.Transaction{})
	if merge() {
		t.Error("Merge succeeded across a transaction")
	}
	check(t, q.Submit(t.Context(), true, settle))
	p.mu.Lock()
	p.cut(nil, &proposal{})
	p.mu.Unlock()
	if merge() {
		t.Error("Merge succeeded after the cut")
	}
}
