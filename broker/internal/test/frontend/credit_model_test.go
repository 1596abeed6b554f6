package frontend_test

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/testenv"
	"github.com/warrenmq/warren/fsm"
)

// modelReceiver is a receiver and what the model knows of it.
type modelReceiver struct {
	*receiver
	autoAck bool
	limit   int
	bound   int // on its deliveries: the highest limit since the last AwaitLimit
	settled int // the deliveries up to this tag
}

// creditModel checks that no consumer exceeds its limit, that each message is acknowledged once,
// and that drains leave nothing behind.
type creditModel struct {
	receivers []*modelReceiver
	published int
	acked     map[int]bool
}

func TestCreditModel(t *testing.T) {
	for seed := range testenv.Scaled[uint64](1, 3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withEachKind(t, func(t *testing.T, c creditCluster, k queueKind) {
				m, random := creditModel{acked: map[int]bool{}}, rand.New(rand.NewPCG(seed, 0))
				for i, n := range c.Nodes {
					r := &modelReceiver{receiver: c.receiver(n), autoAck: i == int(seed%3)}
					r.consume(k.queue, k.consumer, r.autoAck)
					m.receivers = append(m.receivers, r)
				}
				for range 3 {
					var transfer sync.WaitGroup
					leader, delay := c.Leader(), time.Duration(random.IntN(50))*nodetest.Latency
					transfer.Go(func() {
						time.Sleep(delay)
						if err := leader.Node().TransferLeadership(t.Context()); err != nil {
							t.Error(err)
						}
					})
					for range 150 {
						m.step(random)
					}
					transfer.Wait()
					m.finish(c)
				}
			})
		})
	}
}

func (m *creditModel) step(random *rand.Rand) {
	r := m.receivers[random.IntN(len(m.receivers))]
	switch action := random.IntN(10); action {
	case 0, 1:
		r.publish("q", m.published+1, m.published+2, 0)
		m.published += 2
	case 2, 3, 4:
		r.setLimit(max(len(r.received())+random.IntN(9)-2, 0))
		if action != 2 {
			r.channel.SendLimits()
		}
	case 5:
		r.synchronize(random.IntN(2) == 0)
	case 6: // usually abandoned
		if r.await(true, time.Duration(random.IntN(3))*nodetest.Latency) == nil {
			r.limit = len(r.received())
		}
	case 7, 8:
		m.settle(r, func() bool { return random.IntN(3) == 0 })
	default:
		time.Sleep(nodetest.Latency)
	}
	r.checkBound()
}

func (r *modelReceiver) setLimit(limit int) {
	r.checkBound()
	r.limit, r.bound = limit, max(r.bound, limit)
	r.channel.SetLimit("c", uint64(limit))
}

func (r *modelReceiver) checkBound() {
	if n := len(r.received()); n > r.bound {
		r.t.Fatalf("got %d deliveries with a limit of %d", n, r.bound)
	}
}

func (r *modelReceiver) synchronize(drain bool) {
	r.check(r.await(drain, nodetest.Timeout))
	r.checkBound()
	if drain {
		r.limit = 0
	}
	r.bound = max(r.limit, len(r.received()))
}

func (m *creditModel) settle(r *modelReceiver, requeue func() bool) {
	for _, n := range r.received()[r.settled:] {
		r.settled++
		switch {
		case m.acked[n]:
			r.t.Fatalf("message %d was delivered after its acknowledgement", n)
		case r.autoAck:
			m.acked[n] = true
		case requeue():
			r.settle(fsm.Return, r.settled)
		default:
			r.settle(fsm.Acknowledge, r.settled)
			m.acked[n] = true
		}
	}
	r.session.Flush()
}

// finish drains each consumer once, which must yield all remaining messages.
func (m *creditModel) finish(c creditCluster) {
	c.Await("the confirms", func() bool {
		confirmed := 0
		for _, r := range m.receivers {
			confirmed += int(r.confirmed.Load())
		}
		return confirmed == m.published
	})
	for _, r := range m.receivers {
		r.synchronize(true) // applies its requeues
	}
	for _, r := range m.receivers {
		m.settle(r, func() bool { return false })
	}
	time.Sleep(time.Second) // the acknowledgements release their groups
	synctest.Wait()
	for _, r := range m.receivers {
		r.setLimit(1 << 30)
		r.synchronize(true)
		m.settle(r, func() bool { return false })
	}
	if len(m.acked) != m.published {
		c.t.Fatalf("%d of %d messages have arrived", len(m.acked), m.published)
	}
}
