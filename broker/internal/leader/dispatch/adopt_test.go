package dispatch

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// adoption collects the arguments of Adopt for a fixture's queue.
type adoption struct {
	*fixture
	consumers []*Consumer
	held      []Holding
}

func withAdoption(t *testing.T, arguments amqp091.Map, test func(a *adoption)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		test(&adoption{fixture: newFixtureOf(t, fsm.PutQueue{Arguments: amqptest.Table(t, arguments)}, nil)})
	})
}

// prepare adds a consumer to a window of its own.
func (f *fixture) prepare(c *Consumer) *testSink {
	sink := &testSink{}
	c.Sink, c.Dispatcher = sink, f.d
	NewWindow(new(sync.Mutex)).Add(c)
	return sink
}

// add lists a consumer that holds the given messages.
func (a *adoption) add(c *Consumer, held ...uint64) *testSink {
	sink := a.prepare(c)
	a.consumers = append(a.consumers, c)
	for _, sequence := range held {
		c.UseCredit()
		a.held = append(a.held, Holding{Sequence: sequence, Consumer: c, Window: c.window})
	}
	return sink
}

func (a *adoption) adopt() {
	a.d.Adopt(a.consumers, a.held)
	synctest.Wait()
}

// put publishes one message with a priority and the header "g".
func (f *fixture) put(priority uint8, group string) {
	p := amqp091.Properties{Priority: priority, Headers: amqp091.Map{"g": group}}
	f.call(&fsm.Publish{Vhost: 1, RoutingKey: "q", Properties: amqptest.Properties(f.t, p)})
	f.d.Wake()
}

func (f *fixture) settle(kind fsm.SettleKind, c *Consumer, sequences ...uint64) {
	f.d.Settle(f.client, kind, slices.Repeat([]*Consumer{c}, len(sequences)), sequences...)
	f.check(f.client.Wait(f.t.Context()))
	synctest.Wait()
}

func (f *fixture) wantClaims(runs ...fsm.Run) {
	f.t.Helper()
	synctest.Wait()
	f.check(f.d.Flush(f.t.Context()))
	f.check(f.env.System.Barrier(f.t.Context()))
	if got := f.env.Machine.ClaimedRuns(f.d.queue.Number); !slices.Equal(got, runs) {
		f.t.Fatalf("got claims %v, want %v", got, runs)
	}
}

func TestAdoptedDeliveriesUseCreditAndAreSkipped(t *testing.T) {
	withAdoption(t, nil, func(a *adoption) {
		a.publish(7, nil)
		c := &Consumer{Prefetch: 3}
		sink := a.add(c, 2, 5)
		a.adopt()
		a.want(sink, 1)
		a.settle(fsm.Return, c, 5) // the cursor has not reached 5
		a.want(sink, 1, 3)
		a.settle(fsm.Return, c, 2) // the cursor has passed 2
		a.want(sink, 1, 3, 2)
		a.settle(fsm.Acknowledge, c, 1, 2, 3)
		a.want(sink, 1, 3, 2, 4, 5, 6)
		a.settle(fsm.Acknowledge, c, 4, 5, 6)
		a.want(sink, 1, 3, 2, 4, 5, 6, 7)
	})
}

// Whatever is held, settled or rewound, the next delivery is the first ready message by priority
// and sequence.
func TestAdoptedQueueDeliversInOrder(t *testing.T) {
	for name, arguments := range map[string]amqp091.Map{
		"plain":              nil,
		"priorities":         {"x-max-priority": int32(2)},
		"limited":            {"x-max-length": int32(1000)},
		"limited priorities": {"x-max-length": int32(1000), "x-max-priority": int32(2)},
		"groups":             {"x-group-key": "g"},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(30) {
				withAdoption(t, arguments, func(a *adoption) { a.checkOrder(seed) })
			}
		})
	}
}

func (a *adoption) checkOrder(seed uint64) {
	const n = 40
	r := rand.New(rand.NewPCG(seed, 0))
	var priority [n + 1]int
	var ready, held []uint64
	for s := uint64(1); s <= n; s++ {
		if a.d.levels != nil {
			priority[s] = r.IntN(3)
		}
		a.put(uint8(priority[s]), "")
		switch r.IntN(5) {
		case 0:
			a.call(&fsm.Settle{Queue: a.d.queue.Number, Kind: fsm.Acknowledge, Runs: ToRuns([]uint64{s})})
		case 1, 2:
			held = append(held, s)
		default:
			ready = append(ready, s)
		}
	}
	c := &Consumer{Prefetch: uint32(len(held)) + 1}
	sink := a.add(c, held...)
	a.adopt()
	for want := []uint64(nil); len(ready)+len(held) > 0; {
		slices.SortFunc(ready, func(x, y uint64) int { return (priority[y]-priority[x])*n + int(x) - int(y) })
		if len(ready) > 0 {
			want, held, ready = append(want, ready[0]), append(held, ready[0]), ready[1:]
		}
		if !slices.Equal(sink.sequences, want) {
			a.t.Fatalf("seed %d: got deliveries %v, want %v", seed, sink.sequences, want)
		}
		if r.IntN(3) == 0 {
			a.d.Freeze() // rewinds
			a.d.Thaw()
		}
		at, kind := r.IntN(len(held)), fsm.Acknowledge
		if r.IntN(2) == 0 {
			kind, ready = fsm.Return, append(ready, held[at])
		}
		a.settle(kind, c, held[at])
		held = slices.Delete(held, at, at+1)
	}
	if unacked, _ := a.d.Counts(); unacked != 0 || c.unacked != 0 {
		a.t.Errorf("seed %d: got %d unacknowledged messages and %d used credits at the end", seed, unacked, c.unacked)
	}
}

func TestAdoptRestoresTheSingleActiveConsumer(t *testing.T) {
	single := amqp091.Map{"x-single-active-consumer": true}
	withAdoption(t, single, func(a *adoption) {
		a.publish(2, nil)
		first, holder := a.add(&Consumer{}), a.add(&Consumer{}, 1)
		a.adopt()
		a.want(first)
		a.want(holder, 2)
	})
	withAdoption(t, single, func(a *adoption) {
		a.publish(2, nil)
		low := &Consumer{}
		holder, high := a.add(low, 1), a.add(&Consumer{Priority: 1})
		a.adopt()
		a.want(high)
		a.settle(fsm.Acknowledge, low, 1)
		a.want(holder)
		a.want(high, 2)
	})
	withAdoption(t, single, func(a *adoption) {
		a.publish(2, nil)
		gone := &Consumer{}
		removed, second, third := a.add(gone, 1), a.add(&Consumer{}), a.add(&Consumer{})
		gone.window.Remove(gone)
		a.adopt()
		a.settle(fsm.Return, gone, 1)
		a.d.Leave(gone, a.client)
		a.want(second, 1, 2)
		a.want(removed)
		a.want(third)
	})
}

func TestLeavingActiveConsumerIsRequeuedBeforeAHandover(t *testing.T) {
	withAdoption(t, amqp091.Map{"x-single-active-consumer": true}, func(a *adoption) {
		a.publish(2, nil)
		leaving := &Consumer{}
		a.add(leaving, 1)
		high := a.add(&Consumer{Priority: 1})
		leaving.window.Remove(leaving)
		a.adopt()
		a.want(high)
		a.d.Settle(a.client, fsm.Return, []*Consumer{leaving}, 1)
		a.d.Leave(leaving, a.client)
		a.want(high, 1, 2)
	})
}

func TestAdoptRestoresGroups(t *testing.T) {
	withAdoption(t, amqp091.Map{"x-group-key": "g"}, func(a *adoption) {
		for _, group := range []string{"a", "b", "get", "b", "a", "get", "free"} {
			a.put(0, group)
		}
		busy := &Consumer{Prefetch: 1}
		one, two := a.add(busy, 1), a.add(&Consumer{AutoAck: true, RemoteAck: true}, 2)
		a.held = append(a.held, Holding{Sequence: 3, Window: NewWindow(new(sync.Mutex))})
		a.adopt()
		a.want(one)
		a.want(two, 4, 7)
		a.d.Settle(a.client, fsm.Return, nil, 3)
		a.want(two, 4, 7, 3, 6)
	})
}

// fileSink makes a snapshot write message files, and discards the rest.
type fileSink struct{ raft.DiscardSnapshotSink }

func (*fileSink) Refer(string, [][2]int64) error { return nil }

// The first message is only on disk, and cannot be read. The second is in memory.
func TestUnreadableAdoptedMessageSuspendsOnlyQueuesWithGroups(t *testing.T) {
	for _, arguments := range []amqp091.Map{nil, {"x-group-key": "g"}} {
		synctest.Test(t, func(t *testing.T) {
			var broken atomic.Bool
			files := vfs.Hook(vfs.NewMem(), func(op vfs.Op, _ string, size int, call func(int) error) error {
				if op == vfs.OpRead && broken.Load() {
					return errors.New("injected read error")
				}
				return call(size)
			})
			a := &adoption{fixture: newFixtureOf(t, fsm.PutQueue{Arguments: amqptest.Table(t, arguments)}, files)}
			a.env.Logger, a.env.ReportCorruption = slog.New(slog.DiscardHandler), func() {}
			a.put(0, "a")
			snapshot, err := a.env.Machine.FSM().Snapshot()
			a.check(err)
			a.check(snapshot.Persist(&fileSink{}))
			snapshot.Release()
			a.put(0, "a")
			broken.Store(true)
			other, holder := a.add(&Consumer{}), a.add(&Consumer{}, 1)
			a.adopt()
			if arguments == nil {
				a.want(other, 2)
				return
			}
			a.want(other)
			a.want(holder)
			broken.Store(false)
			time.Sleep(corruptionRetry)
			a.want(holder, 2)
			a.want(other)
		})
	}
}

func TestAdoptTakesOverClaims(t *testing.T) {
	limited := amqp091.Map{"x-max-length": int32(10)}
	stale := func(a *adoption) {
		a.publish(6, []byte("ab"))
		a.call(&fsm.Claim{Queue: a.d.queue.Number, Runs: []fsm.Run{{From: 2, To: 5}}})
	}
	withAdoption(t, limited, func(a *adoption) {
		stale(a)
		c := &Consumer{Prefetch: 2}
		sink := a.add(c, 1, 2)
		a.adopt()
		a.wantClaims(fsm.Run{From: 1, To: 2})
		if got := a.d.claims.unackedBytes; got != 4 {
			t.Errorf("got %d unacknowledged bytes, want 4", got)
		}
		a.settle(fsm.Acknowledge, c, 1)
		a.want(sink, 3)
		a.wantClaims(fsm.Run{From: 2, To: 3})
	})
	for _, arguments := range []amqp091.Map{limited, nil} {
		withAdoption(t, arguments, func(a *adoption) {
			stale(a)
			a.adopt()
			a.wantClaims()
		})
	}
}

func TestAdoptKeepsClaimsThatConsumersHaveCreditFor(t *testing.T) {
	withAdoption(t, amqp091.Map{"x-max-length": int32(1)}, func(a *adoption) {
		a.call(&fsm.Claim{Queue: a.d.queue.Number, More: 3})
		a.publish(4, nil)
		sink := a.add(&Consumer{Prefetch: 3}, 1)
		a.adopt()
		a.want(sink, 2, 3)
	})
}

func TestRemoteAckLeavesDeliveriesOutstanding(t *testing.T) {
	withAdoption(t, nil, func(a *adoption) {
		a.publish(3, nil)
		c := &Consumer{AutoAck: true, RemoteAck: true, Prefetch: 1}
		sink := a.add(c, 1)
		a.adopt()
		a.want(sink, 2, 3)
		a.settle(fsm.Acknowledge, c, 1, 2)
		if live := a.env.Machine.Occupancy(a.d.queue.Number).Messages; live != 1 || c.window.used != 0 {
			t.Errorf("got %d messages and %d used credits, want 1 and 0", live, c.window.used)
		}
		a.settle(fsm.Return, c, 3)
		a.want(sink, 2, 3, 3)
	})
}

func TestRemovedConsumerIsNotExclusiveAndTriggersAutoDelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := &adoption{fixture: newFixtureOf(t, fsm.PutQueue{AutoDelete: true}, nil)}
		a.publish(1, nil)
		gone, late := &Consumer{Exclusive: true}, &Consumer{}
		removed := a.add(gone)
		gone.window.Remove(gone)
		a.adopt()
		sink := a.prepare(late)
		a.check(a.d.Rejoin(late))
		a.want(sink, 1)
		a.want(removed)
		a.d.Leave(gone, a.client)
		deleted, _ := a.d.Leave(late, a.client)
		a.check(a.client.WaitFor(t.Context(), deleted))
		if _, exists := a.env.Machine.QueueByNumber(a.d.queue.Number); exists || a.env.Consumers.Load() != 0 {
			t.Errorf("got exists = %v and %d consumers, want false and 0", exists, a.env.Consumers.Load())
		}
	})
}

func TestRejoinErrors(t *testing.T) {
	rejoin := func(a *adoption, c *Consumer, want error) {
		a.t.Helper()
		a.prepare(c)
		if err := a.d.Rejoin(c); !errors.Is(err, want) {
			a.t.Errorf("got %v, want %v", err, want)
		}
	}
	withAdoption(t, nil, func(a *adoption) {
		a.add(&Consumer{Exclusive: true})
		a.adopt()
		rejoin(a, &Consumer{}, ErrExclusive)
		a.d.Close(true)
		rejoin(a, &Consumer{}, ErrClosed)
	})
	withAdoption(t, nil, func(a *adoption) {
		unblock, _ := a.d.BlockJoins()
		rejoin(a, &Consumer{}, ErrClosed)
		unblock()
		rejoin(a, &Consumer{}, nil)
		rejoin(a, &Consumer{Exclusive: true}, ErrExclusive)
	})
}

func TestSettlingAMissingMessageReleasesCredit(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		withAdoption(t, nil, func(a *adoption) {
			if deleted {
				a.d = New(a.env, fsm.QueueInfo{Number: 99})
				a.d.Close(false)
			}
			c := &Consumer{}
			sink := a.add(c, 1, 2, 3)
			a.held = nil
			a.adopt()
			for i, kind := range []fsm.SettleKind{fsm.Acknowledge, fsm.Reject, fsm.Return} {
				a.settle(kind, c, uint64(i+1))
			}
			a.want(sink)
			if c.unacked != 0 || sink.deleted != deleted {
				t.Errorf("deleted %v: got %d used credits and deleted = %v", deleted, c.unacked, sink.deleted)
			}
		})
	}
}
