package broker

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/internal/leader/drain"
	"github.com/warrenmq/warren/fsm"
)

// drainOf returns a function that diagnoses the queue "q" with the counts that it has now.
func (a *testNode) drainOf() func() drain.Report {
	i, err := a.broker.Inspect(testContext(a.t))
	check(a.t, err)
	vhost, _ := i.Vhost("/")
	q, _ := i.Queue(vhost, "q")
	s := i.QueueStatistics(&q)
	return func() drain.Report { return i.Drain(&q, &s) }
}

func TestDrainReportsTheOutputBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const large = 64 << 20
		a := startNode(t, Config{MaxInFlight: 1 << 20})
		w, body := a.connect(), string(make([]byte, 256<<10))
		w.declare(Queue{Name: "q"})
		w.publish("q", body, body, body)
		others := 0
		for a.broker.outgoing.Reserve(large) {
			others++
		}
		w.consume(w.channel(1), Consumer{Queue: "q"})
		synctest.Wait()
		if r := a.drainOf()(); r.State != drain.Busy || r.Reasons[0].Cause != drain.OutputBudget {
			t.Errorf("got %+v, want a queue that waits for the output budget", r)
		}
		for range others {
			a.broker.outgoing.Release(large)
		}
		eventually(t, "the queue drains", func() bool { return a.drainOf()().State == drain.Draining })
	})
}

// The time must not depend on the backlog.
func BenchmarkDrain(b *testing.B) {
	for _, backlog := range []int{1000, 1000000} {
		b.Run(fmt.Sprint("backlog=", backlog), func(b *testing.B) {
			a := startNode(b, Config{})
			w, batch := a.connect(), make([]Publication, 1000)
			w.declare(Queue{Name: "q"})
			for n := range batch {
				batch[n].RoutingKey = "q"
			}
			for range backlog / len(batch) {
				check(b, w.session.Publish(b.Context(), batch, CompleterFunc(func(fsm.Result) {})))
			}
			w.publish("q", "")
			ch := w.channel(1)
			ch.Qos(1, false)
			for range 10 {
				w.consume(ch, Consumer{Queue: "q"})
			}
			eventually(b, "the consumers are busy", func() bool { return a.drainOf()().State == drain.Busy })
			diagnose := a.drainOf()
			for b.Loop() {
				diagnose()
			}
		})
	}
}
