package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// TestWhoWaitsGetsWhatLivesForNoTime: also when it comes while a command has nothing handed out.
func TestWhoWaitsGetsWhatLivesForNoTime(t *testing.T) {
	a := startAlone(t, Config{})
	w := a.connect()
	w.declare(Queue{Name: "q", Durable: true, Arguments: []byte("\x0dx-message-ttlb\x00")})
	w.consume(w.channel(1), Consumer{Queue: "q", Tag: "t", AutoAck: true})
	info, err := w.session.queue("q")
	check(t, err)
	v := w.session.leadership.view(info.Number)
	v.freeze()
	w.publish("q", "now")
	e := &expiry{leadership: w.session.leadership, idle: map[uint64]time.Time{}}
	e.pass(within(t))
	other := a.connect()
	other.consume(other.channel(1), Consumer{Queue: "q", Tag: "t", AutoAck: true}) // which ends what nobody was there for
	v.thaw()
	select {
	case <-w.delivered:
	case <-other.delivered:
	case <-within(t).Done():
		t.Error("nobody got it")
	}
}

// TestAPolicySavesWhatAConsumerPassedOver: a message whose time was over when its turn came, and that has not left the queue, is delivered
// once a policy lets it live on.
func TestAPolicySavesWhatAConsumerPassedOver(t *testing.T) {
	for name, arguments := range map[string]string{"plain": "", "limited": "\x0cx-max-lengthb\x64", "grouped": "\x0bx-group-keyS\x00\x00\x00\x01g"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := startAlone(t, Config{})
				w := a.connect()
				w.declare(Queue{Name: "q", Durable: true, Arguments: []byte(arguments)})
				_, err := w.session.PutPolicy(within(t), fsm.PutPolicy{Name: "p", Pattern: "q", ApplyTo: "queues", Definition: []byte("\x0bmessage-ttlI\x00\x00\x01\x2c")}) // 300 ms
				check(t, err)
				ch := w.channel(1)
				ch.Qos(1, false)
				w.consume(ch, Consumer{Queue: "q", Tag: "t"})
				w.publish("q", "held")
				held := w.next("t", "held")
				time.Sleep(200 * time.Millisecond)
				w.publish("q", "saved")
				time.Sleep(400 * time.Millisecond) // its time is over; it is there still, for all that was due was held
				check(t, ch.SettleTag(fsm.Acknowledge, held.Tag, false))
				check(t, w.session.Settled(within(t)))
				time.Sleep(50 * time.Millisecond) // the consumer has passed it over
				if name == "limited" {            // such a queue removes the message at once
					if q, _ := a.machine.Queue(1, "q"); q.Messages != 0 {
						t.Errorf("%d expired messages are left", q.Messages)
					}
					return
				}
				check(t, w.session.DeletePolicy(within(t), false, "p"))
				w.next("t", "saved")
			})
		})
	}
}
