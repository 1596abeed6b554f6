package broker

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/warrenmq/warren/broker/internal/leader/term"
	"github.com/warrenmq/warren/fsm"
)

func TestLargeVhostIsDeletedInSteps(t *testing.T) {
	const queues, exchanges = 3000, 21_000
	a := startNode(t, Config{})
	s := a.connect().session
	for level := range fsm.MaxFeatureLevel() {
		_, err := s.submissions.Call(testContext(t), fsm.RaiseFeatureLevel{Level: level + 1})
		check(t, err)
	}
	check(t, s.PutVhostSettings(testContext(t), "/", fsm.VhostSettings{Protected: true}))
	for i := range exchanges {
		name := fmt.Sprint(i)
		s.submissions.Post(fsm.PutExchange{Vhost: 1, Name: name, Type: "fanout"})
		if i < queues {
			s.submissions.Post(fsm.PutQueue{Vhost: 1, Name: name, Exclusive: i%2 == 0, Owner: s.ID})
			s.submissions.Post(fsm.PutBinding{Vhost: 1, Source: name, Destination: name, Session: s.ID})
		}
	}
	check(t, s.Settled(testContext(t)))
	wantError(t, s.DeleteVhost(testContext(t), "/", nil), fsm.PreconditionFailed,
		"PRECONDITION_FAILED - virtual host '/' is protected from deletion")
	if n := a.machine.Totals().Queues; n != queues {
		t.Fatalf("a protected vhost has %d of %d queues left", n, queues)
	}
	check(t, s.PutVhostSettings(testContext(t), "/", fsm.VhostSettings{}))

	ctx, cancel := context.WithCancel(testContext(t))
	defer cancel()
	largest := a.watchDeletions(func() { cancel(); s.submissions.Seal() }) // the deletion goes on without its client
	check(t, s.DeleteVhost(ctx, "/", func() {
		if _, found := a.machine.Vhost("/"); found || largest.Load() > queues/2 {
			t.Errorf("vhost exists: %t; one entry deleted %d queues", found, largest.Load())
		}
	}))
}

func TestLargeExchangeIsDeletedInSteps(t *testing.T) {
	const bindings = 25_000
	a := startNode(t, Config{})
	s, owner := a.connect().session, a.connect().session
	s.submissions.Post(fsm.PutExchange{Vhost: 1, Name: "x", Type: "direct", AutoDelete: true})
	s.submissions.Post(fsm.PutQueue{Vhost: 1, Name: "q", Exclusive: true, Owner: owner.ID})
	for i := range bindings {
		s.submissions.Post(fsm.PutBinding{Vhost: 1, Source: "x", Destination: "q", Key: fmt.Sprint(i), Session: owner.ID})
	}
	check(t, s.Settled(testContext(t)))
	wantError(t, s.DeleteExchange(testContext(t), "x", true), fsm.PreconditionFailed,
		"PRECONDITION_FAILED - exchange 'x' in vhost '/' in use")

	a.gate.Lock()
	sizes := []int{a.machine.Totals().Bindings}
	a.applied = func() { sizes = append(sizes, a.machine.Totals().Bindings) }
	a.gate.Unlock()
	const earlier = 5000 // more than one entry holds
	for range earlier {
		s.submissions.Post(&fsm.Publish{Vhost: 1, Exchange: "x", RoutingKey: fmt.Sprint(bindings - 1)})
	}
	check(t, s.DeleteExchange(testContext(t), "x", false))

	a.gate.Lock()
	defer a.gate.Unlock()
	if sizes = slices.Compact(sizes); sizes[len(sizes)-1] != 0 || sizes[len(sizes)-2] > 20_000 || sizes[1] < bindings-2000 {
		t.Errorf("the entries left %v bindings", sizes)
	}
	if q, _ := a.machine.Queue(1, "q"); q.Messages != earlier {
		t.Errorf("%d of %d earlier publishes were routed", q.Messages, earlier)
	}
}

// watchDeletions calls deleted after each entry that deletes queues, and records the most that one
// entry has deleted.
func (a *testNode) watchDeletions(deleted func()) (largest *atomic.Int64) {
	a.gate.Lock()
	defer a.gate.Unlock()
	left, largest := a.machine.Totals().Queues, new(atomic.Int64)
	a.applied = func() {
		if n := a.machine.Totals().Queues; n < left {
			largest.Store(max(largest.Load(), int64(left-n)))
			left = n
			deleted()
		}
	}
	return largest
}

func TestManyExclusiveQueuesAreDeletedInSteps(t *testing.T) {
	const queues = 5000
	a := startNode(t, Config{})
	w := a.connect()
	s := w.session
	for i := range queues - 1 {
		s.submissions.Post(fsm.PutQueue{Vhost: 1, Name: fmt.Sprint(i), Exclusive: true, Owner: s.ID})
	}
	w.declare(Queue{Exclusive: true})
	largest := a.watchDeletions(func() {})
	s.Close()
	check(t, s.Settled(testContext(t)))
	if left := a.machine.Totals().Queues; left > 0 || largest.Load() > term.DropStep {
		t.Errorf("%d queues are left, and one entry deleted %d", left, largest.Load())
	}
}

func TestPolicySuspendsOnlyQueuesThatItMayLimit(t *testing.T) {
	w := startNode(t, Config{}).connect()
	for i, name := range []string{"limited", "other"} {
		w.declare(Queue{Name: name})
		w.consume(w.channel(uint32(i+1)), Consumer{Queue: name, Tag: name})
	}
	for _, p := range []fsm.PutPolicy{
		{Name: "ttl", ApplyTo: "all", Priority: 1, Definition: []byte("\x0bmessage-ttlb\x64")},
		{Name: "limit", Pattern: "limited", ApplyTo: "all", Definition: []byte("\x0amax-lengthb\x01")},
	} {
		_, err := w.session.PutPolicy(testContext(t), p)
		check(t, err)
	}
	check(t, w.session.DeletePolicy(testContext(t), false, "ttl")) // which uncovers the limit
	for name, want := range map[string]int{"limited": 2, "other": 0} {
		_, d, err := w.session.findQueue(testContext(t), name)
		check(t, err)
		eventually(t, fmt.Sprintf("%d suspensions of queue %s", want, name), func() bool { return d.Thaws() == want })
	}
}

func TestClosedSessionsAndChannelsLeaveNoUsage(t *testing.T) {
	a := startNode(t, Config{})
	s := a.connect().session
	u := s.leadership.usage
	wantUsage := func(connections, channels int64) {
		t.Helper()
		inVhost, byUser := u.Connections(s.Vhost.Number, s.Client.User)
		got := [3]int64{inVhost, byUser, u.Channels(s.Client.User)}
		if got != [3]int64{connections, connections, channels} {
			t.Errorf("got the counts %v, want %d connections and %d channels", got, connections, channels)
		}
	}
	operator, err := a.broker.Operate(s.Client, "/")
	check(t, err)
	for _, session := range []*Session{s, operator} {
		for id := range uint32(3) {
			ch, err := session.Channel(id)
			check(t, err)
			if id == 0 {
				ch.Close()
			}
		}
	}
	wantUsage(1, 2)
	operator.Close()
	s.Close()
	s.Close()
	wantUsage(0, 0)
}
