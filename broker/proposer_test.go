package broker

import (
	"context"
	"testing"

	"github.com/warrenmq/warren/fsm"
)

// A session that floods its queue does not keep another session's publish out of the next entry.
func TestQueuesAreServedRoundRobin(t *testing.T) {
	p := newProposer(&leadership{broker: New(Config{}), term: 1}, 0, &counters{})
	flood, calm := p.newLane(), p.newLane()
	publish := func(body int) submission {
		s := submission{publish: fsm.Publish{Vhost: 1, RoutingKey: "q", Body: make([]byte, body)}}
		s.size = fsm.Size(&s.publish)
		return s
	}
	for range 4000 {
		if err := flood.submit(context.Background(), false, publish(1000)); err != nil {
			t.Fatal(err)
		}
	}
	if err := calm.submit(context.Background(), false, publish(10)); err != nil {
		t.Fatal(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	f := &proposal{}
	cut := p.cut(nil, f)
	bytes, found := 0, false
	for i := range cut {
		bytes += cut[i].size
		found = found || f.waiters[i].queue == calm
	}
	if !found {
		t.Fatalf("the entry has %d commands of the flooding session and none of the other", len(cut))
	}
	if bytes > defaultEntryBytes {
		t.Fatalf("the entry has %d bytes, more than the limit", bytes)
	}
}

// 2,048 messages to 10,000 queues are 20 million copies, which every node makes while all clients
// wait.
func TestFanOutShrinksEntries(t *testing.T) {
	p := newProposer(&leadership{broker: New(Config{}), term: 1}, 0, &counters{})
	l := p.newLane()
	cut := func() int {
		for range 3000 {
			check(t, l.submit(context.Background(), false, submission{publish: fsm.Publish{RoutingKey: "q"}, size: 10}))
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		return len(p.cut(nil, &proposal{}))
	}
	if n := cut(); n != maxEntryCommands {
		t.Fatalf("the first entry has %d commands, want the maximum", n)
	}
	p.adaptCommandLimit(maxEntryCommands, maxEntryCommands*10_000)
	if n := cut(); n != 6 {
		t.Errorf("the entry after a fan-out has %d commands, want 6", n)
	}
	for range 20 {
		p.adaptCommandLimit(6, 6)
	}
	if n := cut(); n != maxEntryCommands {
		t.Errorf("a later entry has %d commands, want the maximum", n)
	}
}

func TestQueueIsBounded(t *testing.T) {
	p := newProposer(&leadership{broker: New(Config{}), term: 1}, 0, &counters{})
	l := p.newLane()
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	s := submission{publish: fsm.Publish{Body: make([]byte, 1<<20)}, size: 1 << 20}
	for range 4 {
		if err := l.submit(ctx, true, s); err != nil {
			t.Fatalf("a queue with capacity refused a command: %v", err)
		}
	}
	if err := l.submit(ctx, true, s); err == nil {
		t.Fatal("a full queue accepted a command")
	}
}

// The broker's own queue accepts commands even when clients have exhausted MaxInFlight.
func TestClientsDoNotBlockSystemQueue(t *testing.T) {
	l := newLeadership(New(Config{MaxInFlight: 1 << 20}), 1)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	large, small := submission{command: fsm.MemberBoots{}, size: 1 << 20}, submission{command: fsm.MemberBoots{}, size: 10}
	client := l.proposer.newLane()
	check(t, client.submit(ctx, true, large))
	if client.submit(ctx, true, small) == nil {
		t.Error("a client's queue accepted a command beyond MaxInFlight")
	}
	for range 2 {
		check(t, l.system.submit(ctx, true, small))
	}
}

// A queue that never runs empty, because its client publishes faster than entries commit, uses
// memory only for the waiting commands.
func TestBusyQueueReusesMemory(t *testing.T) {
	p := newProposer(&leadership{broker: New(Config{}), term: 1}, 0, &counters{})
	l := p.newLane()
	s := submission{publish: fsm.Publish{Vhost: 1, RoutingKey: "q", Body: make([]byte, 10_000)}}
	s.size = fsm.Size(&s.publish)
	submit := func(n int) {
		for range n {
			check(t, l.submit(t.Context(), true, s))
		}
	}
	submit(300)
	for range 2000 {
		p.mu.Lock()
		f := &proposal{}
		cut := len(p.cut(nil, f))
		p.mu.Unlock()
		p.release(f)
		submit(cut)
	}
	if waiting := len(l.items) - l.head; waiting != 300 || cap(l.items) > 5*waiting {
		t.Errorf("%d commands are waiting, and the queue's capacity is %d", waiting, cap(l.items))
	}
}

// Trim frees the capacity of a past burst even while single commands keep arriving.
func TestTrimReleasesBurstCapacity(t *testing.T) {
	p := newProposer(&leadership{broker: New(Config{}), term: 1}, 0, &counters{})
	l := p.newLane()
	round := func(commands int) (capacity int) {
		for range commands {
			check(t, l.submit(t.Context(), true, submission{command: fsm.MemberBoots{}, size: 10}))
		}
		for p.mu.Lock(); len(p.active) > 0; {
			f := &proposal{}
			p.cut(nil, f)
			p.mu.Unlock()
			p.release(f)
			p.mu.Lock()
		}
		p.mu.Unlock()
		l.trim()
		return cap(l.items)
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
}
