package fsm

import (
	"bytes"
	"errors"
	"reflect"
	"testing"
)

// entryLog applies the entries of one term to several machines and checks that they agree.
type entryLog struct {
	t        testing.TB
	index    uint64
	machines []*Machine
}

func (l *entryLog) apply(commands ...Command) []Result {
	l.t.Helper()
	l.index++
	var b Batch
	b.Begin(1, l.index, int64(l.index)*10, 0)
	for _, c := range commands {
		b.Append(c)
	}
	entry := b.Finish()
	var results []Result
	var hash uint64
	for i, m := range l.machines {
		got, err := m.Apply(l.index, 1, entry)
		must(l.t, err)
		_, h := m.Hash()
		if i == 0 {
			results, hash = got, h
		}
		if h != hash || !reflect.DeepEqual(got, results) {
			l.t.Fatalf("entry %d: machine %d has hash %x and results %+v, want %x and %+v", l.index, i, h, got, hash, results)
		}
	}
	checkHash(l.t, l.machines[0])
	return results
}

// addRestored adds a machine restored from an export of the first machine. The two may route in
// different orders, because a restore sorts the bindings.
func (l *entryLog) addRestored() *Machine {
	l.t.Helper()
	var b bytes.Buffer
	if _, err := l.machines[0].Export(&b); err != nil {
		l.t.Fatal(err)
	}
	m := New(Options{})
	must(l.t, m.Replace(&b))
	l.machines = append(l.machines, m)
	return m
}

// checkHash recomputes the state's hash sum and message totals from scratch, and compares them with
// the incrementally maintained values.
func checkHash(t fataler, m *Machine) {
	t.Helper()
	s := stateOf(m)
	var sum, count, bytes, waiting uint64
	for _, v := range s.vhosts {
		sum += v.digest()
		for _, e := range v.exchanges {
			sum += e.digest()
		}
		for _, b := range v.bindings {
			sum += b.digest()
		}
		for exchange, n := range v.delayedByExchange {
			sum += n * v.delayedDigest(exchange)
		}
		for q := range v.allDelayQueues {
			sum += q.digest()
			waiting += q.messages.Len()
			if err := q.messages.VerifySchedule(); err != nil {
				t.Fatalf("vhost %s: %v", v.name, err)
			}
		}
		var bodies uint64
		for _, q := range v.queues {
			sum += q.digest()
			count += q.messages.Len()
			bytes += q.messages.Bytes()
			bodies += q.messages.Bytes() + q.messages.DyingBytes()
		}
		for q := range v.allDelayQueues {
			bodies += q.messages.Bytes()
		}
		for _, q := range s.dying {
			if q.draining && q.vhost == v {
				bodies += q.messages.DyingBytes()
			}
		}
		if bodies != v.usage.messages.Bodies+v.usage.qos0.Bodies {
			t.Fatalf("vhost %s has %d body bytes, but tracks %d", v.name, bodies, v.usage.messages.Bodies)
		}
	}
	for _, q := range s.dying {
		if q.draining {
			sum += q.digest()
		}
	}
	for _, q := range s.trashHolders {
		sum += q.digest()
	}
	if err := verifyTrash(s); err != nil {
		t.Fatalf("%v", err)
	}
	if err := verifyUsage(s); err != nil {
		t.Fatalf("%v", err)
	}
	if err := s.tables.verify(); err != nil {
		t.Fatalf("%v", err)
	}
	for _, v := range s.vhosts {
		sum += v.settingsDigest()
	}
	for user, limits := range s.userLimits {
		sum += userDigest(user, limits)
	}
	for _, r := range s.records.byID {
		sum += r.digest()
	}
	for _, q := range s.streams {
		for _, c := range q.stream.cursors {
			sum += c.digest(q.number)
		}
	}
	if sum != s.sum+s.records.sum || count != s.messages || waiting != s.delayedMessages || bytes != s.bytes {
		t.Fatalf("got sums %x, %d, %d; want %x, %d, %d", s.sum, s.messages, s.bytes, sum, count, bytes)
	}
}

func TestDeclareBindPublishSettle(t *testing.T) {
	m := New(Options{})
	l := &entryLog{t: t, machines: []*Machine{m, New(Options{})}}
	r := l.apply(PutExchange{Vhost: 1, Name: "orders", Type: "topic", AutoDelete: true}, PutQueue{Vhost: 1, Name: "q", Durable: true},
		PutBinding{Vhost: 1, Source: "orders", Destination: "q", Key: "a.#"},
		&Publish{Vhost: 1, Exchange: "orders", RoutingKey: "a.b", Body: []byte("one"), Producer: []byte("p"), Sequence: 1},
		&Publish{Vhost: 1, Exchange: "orders", RoutingKey: "a.b", Body: []byte("one"), Producer: []byte("p"), Sequence: 1},
		&Publish{Vhost: 1, RoutingKey: "q", Body: []byte("two")}, &Publish{Vhost: 1, Exchange: "none"})
	if r[3].Duplicate || r[3].Routed != 1 || !r[4].Duplicate || r[4].Routed != 1 || r[5].Routed != 1 {
		t.Fatalf("unexpected results %+v", r)
	}
	if r[6].Message != "NOT_FOUND - no exchange 'none' in vhost '/'" {
		t.Fatalf("unexpected error text %q", r[6].Message)
	}
	q := r[1].Queue
	out, _, err := m.Read(q, 1, 10, 1000, nil)
	if err != nil || len(out) != 2 || string(out[0].Body) != "one" || string(out[1].Body) != "two" {
		t.Fatalf("read %+v, %v", out, err)
	}
	r = l.apply(&Settle{Queue: q, Kind: Return, Runs: []Run{{From: 2, To: 2}}}, &Settle{Queue: q, Runs: []Run{{From: 1, To: 1}}})
	if msg, ok, _ := m.Get(q, 2); !ok || msg.DeliveryCount != 1 || r[1].Messages != 1 {
		t.Fatalf("got message %+v and results %+v", msg, r)
	}
	l.apply(&Transaction{Operations: []Command{&Publish{Vhost: 1, RoutingKey: "q"}, &Publish{Vhost: 1, Exchange: "none"}}})
	if m.Totals().Messages != 1 {
		t.Fatal("a refused transaction had an effect")
	}
	l.apply(DeleteQueue{Vhost: 1, Name: "q"})
	if _, ok := m.Exchange(1, "orders"); ok {
		t.Fatal("the auto-delete exchange outlived its last binding")
	}
	_, a := m.Hash()
	if _, b := l.machines[1].Hash(); a != b {
		t.Fatal("the machines have different hashes")
	}
}

func TestRule1BatchFromAnotherTermIsRefused(t *testing.T) {
	m := New(Options{})
	var b Batch
	b.Begin(1, 1, 5, 0)
	b.Append(PutQueue{Vhost: 1, Name: "q"})
	r, err := m.Apply(1, 2, b.Finish())
	if err != nil || r[0].Code != StaleTerm || m.Totals().Queues != 0 {
		t.Fatalf("%+v, %v", r, err)
	}
}

// verify recomputes the hashes and indexes of the tables.
func (t *tables) verify() error {
	return errors.Join(t.access.Verify(), t.parameters.Verify(), t.policies.Verify(), t.dedup.Verify(),
		t.uploads.Verify(), t.producers.Verify())
}
