package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// A waiting consumer gets a message with a TTL of zero even if the message arrives while deliveries
// are suspended by Freeze.
func TestZeroTTLSurvivesFreeze(t *testing.T) {
	a := startNode(t, Config{})
	w := a.connect()
	w.declare(Queue{Name: "q", Durable: true, Arguments: []byte("\x0dx-message-ttlb\x00")})
	w.consume(w.channel(1), Consumer{Queue: "q", Tag: "t", AutoAck: true})
	info, err := w.session.queue("q")
	check(t, err)
	disp := w.session.leadership.dispatcher(info.Number)
	disp.Freeze()
	w.publish("q", "now")
	a.broker.newSweeper(w.session.leadership).ExpireOnce(testContext(t))
	other := a.connect()
	// A joining consumer triggers expireZeroTTL.
	other.consume(other.channel(1), Consumer{Queue: "q", Tag: "t", AutoAck: true})
	disp.Thaw()
	select {
	case <-w.delivered:
	case <-other.delivered:
	case <-testContext(t).Done():
		t.Error("the message was not delivered")
	}
}

// A message that was skipped as expired but is still in the queue is delivered once a policy
// extends its TTL.
func TestPolicyRevivesSkippedMessage(t *testing.T) {
	for name, arguments := range map[string]string{"plain": "", "limited": "\x0cx-max-lengthb\x64", "grouped": "\x0bx-group-keyS\x00\x00\x00\x01g"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := startNode(t, Config{})
				w := a.connect()
				w.declare(Queue{Name: "q", Durable: true, Arguments: []byte(arguments)})
				// The policy sets a TTL of 300 ms.
				_, err := w.session.PutPolicy(testContext(t),
					fsm.PutPolicy{Name: "p", Pattern: "q", ApplyTo: "queues",
						Definition: []byte("\x0bmessage-ttlI\x00\x00\x01\x2c")})
				check(t, err)
				ch := w.channel(1)
				ch.Qos(1, false)
				w.consume(ch, Consumer{Queue: "q", Tag: "t"})
				w.publish("q", "held")
				held := w.next("t", "held")
				time.Sleep(200 * time.Millisecond)
				w.publish("q", "saved")
				// The message expires but stays queued, because the sweeper removes nothing while
				// deliveries are suspended, and checks an unchanged queue only once a second.
				info, err := w.session.queue("q")
				check(t, err)
				disp := w.session.leadership.dispatcher(info.Number)
				disp.Freeze()
				time.Sleep(400 * time.Millisecond)
				check(t, ch.SettleTag(fsm.Acknowledge, held.Tag, false))
				check(t, w.session.Settled(testContext(t)))
				time.Sleep(50 * time.Millisecond)
				disp.Thaw()
				synctest.Wait()        // the dispatcher skips the expired message; its next mark would change the queue
				if name == "limited" { // a length-limited queue removes the expired message immediately
					if q, _ := a.machine.Queue(1, "q"); q.Messages != 0 {
						t.Errorf("%d expired messages are left", q.Messages)
					}
					return
				}
				check(t, w.session.DeletePolicy(testContext(t), false, "p"))
				w.next("t", "saved")
			})
		})
	}
}
