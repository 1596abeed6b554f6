package broker

import (
	"encoding/binary"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// delay makes properties with the header x-delay.
func delay(d time.Duration) []byte {
	return binary.BigEndian.AppendUint32([]byte("\x20\x00\x00\x00\x00\x0d\x07x-delayI"), uint32(d.Milliseconds()))
}

// TestDelayedMessagesHoldUpNoOtherVhosts: as long as one has delayed messages that are due, those of the others come in time, too.
func TestDelayedMessagesHoldUpNoOtherVhosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startAlone(t, Config{})
		busy := a.connect()
		busy.declare(Queue{Name: "q", Durable: true})
		check(t, busy.session.PutVhost(within(t), "calm"))
		calm := &wire{t: t, delivered: make(chan Delivery, 10), cancelled: make(chan Cancellation, 10)}
		var err error
		calm.session, err = a.broker.Open(Client{}, "calm", calm)
		check(t, err)
		defer calm.session.Close()
		calm.declare(Queue{Name: "q", Durable: true})
		calm.consume(calm.channel(1), Consumer{Queue: "q", Tag: "c"})
		publish := func(w *wire, after time.Duration) {
			check(t, w.session.Publish(within(t), []Publication{{RoutingKey: "q", Properties: delay(after)}}, CompleterFunc(func(fsm.Result) {})))
		}
		for i := range 1000 { // one each millisecond
			publish(busy, 100*time.Millisecond+time.Duration(i)*time.Millisecond)
		}
		publish(calm, 100*time.Millisecond)
		check(t, calm.session.Settled(within(t)))
		began := time.Now()
		var slow sync.WaitGroup
		for range 2 { // each entry takes its time
			slow.Go(func() {
				for time.Since(began) < 2*time.Second {
					written := make(chan struct{})
					a.queue <- func() { time.Sleep(5 * time.Millisecond); close(written) }
					<-written
				}
			})
		}
		calm.next("c", "")
		if took := time.Since(began); took > 300*time.Millisecond {
			t.Errorf("a message that was due after 100 ms came after %v", took)
		}
		slow.Wait()
	})
}
