package broker

import (
	"encoding/binary"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// delay returns encoded properties with an x-delay header.
func delay(d time.Duration) []byte {
	return binary.BigEndian.AppendUint32([]byte("\x20\x00\x00\x00\x00\x0d\x07x-delayI"), uint32(d.Milliseconds()))
}

// A vhost that always has due messages does not delay those of other vhosts.
func TestDelayedMessagesAreFairAcrossVhosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, Config{})
		busy := a.connect()
		busy.declare(Queue{Name: "q", Durable: true})
		check(t, busy.session.PutVhost(testContext(t), "calm"))
		calm := &testClient{t: t, delivered: make(chan Delivery, 10), cancelled: make(chan Cancellation, 10)}
		var err error
		calm.session, err = a.broker.Open(Client{}, "calm", calm)
		check(t, err)
		defer calm.session.Close()
		calm.declare(Queue{Name: "q", Durable: true})
		calm.consume(calm.channel(1), Consumer{Queue: "q", Tag: "c"})
		publish := func(w *testClient, after time.Duration) {
			check(t, w.session.Publish(testContext(t),
				[]Publication{{RoutingKey: "q", Properties: delay(after)}}, CompleterFunc(func(fsm.Result) {})))
		}
		for i := range 1000 { // one message becomes due each millisecond
			publish(busy, 100*time.Millisecond+time.Duration(i)*time.Millisecond)
		}
		publish(calm, 100*time.Millisecond)
		check(t, calm.session.Settled(testContext(t)))
		began := time.Now()
		var slow sync.WaitGroup
		for range 2 { // slow down the log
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
			t.Errorf("a message delayed by 100 ms arrived after %v", took)
		}
		slow.Wait()
	})
}
