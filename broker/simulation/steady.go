package simulation

import (
	"math/rand/v2"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/client"
)

// steady is a queue with a single consumer for the whole run. If a reconnection fails to restore
// that consumer, the queue is not drained and the run fails.
const steady = "steady"

// Stay starts a consumer that must survive all faults, and a publisher that feeds its queue.
func (w *Workload) Stay(name string, r *rand.Rand) {
	w.consumeThroughout(name, steady, 0, 0, r)
	publisher := name + "p"
	w.publishers.Go(func() {
		a := w.connect(w.producing, publisher, r)
		if a == nil {
			return
		}
		defer a.conn.Close(w.waiting)
		var confirms sync.WaitGroup
		defer confirms.Wait()
		for n := 1; w.producing.Err() == nil; n++ {
			id := w.history.Publishing(publisher, n, steady)
			if !w.send(a, publish{"", steady, client.Message{MessageID: id, Body: history.Small(id, 0)}}, &confirms) {
				return
			}
			pause(w.producing, 200*time.Millisecond)
		}
	})
}

// consumeThroughout starts a consumer that must survive all faults. While they last, each message takes it
// the time work.
func (w *Workload) consumeThroughout(name, queue string, prefetch uint32, work time.Duration, r *rand.Rand) {
	w.consumers.Go(func() {
		a := w.connect(w.consuming, name, r)
		if a == nil {
			return
		}
		defer a.conn.Close(w.waiting)
		consumer := w.subscribe(a, queue, prefetch)
		if consumer == nil {
			return
		}
		for {
			select {
			case d, ok := <-consumer.Deliveries():
				if !ok {
					if w.consuming.Err() == nil {
						w.history.Violation("the long-lived consumer ended: %v", consumer.Err())
					}
					return
				}
				w.recordDelivery(a, d)
				pause(w.faultPhase, work)
				w.ack(w.consuming, d)
			case <-w.consuming.Done():
				return
			}
		}
	})
}

// subscribe tries to start a consumer until it succeeds. It returns nil if the consuming phase ends.
func (w *Workload) subscribe(a *agent, queue string, prefetch uint32) *client.Consumer {
	for prefetch > 0 && a.ch.Qos(w.consuming, prefetch, false) != nil && w.consuming.Err() == nil {
		pause(w.consuming, poll)
	}
	for ; w.consuming.Err() == nil; pause(w.consuming, poll) {
		if consumer, err := a.ch.Consume(w.consuming, queue, client.ConsumeOptions{}); err == nil {
			return consumer
		}
	}
	return nil
}
