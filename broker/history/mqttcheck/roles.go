package mqttcheck

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/warrenmq/warren/protocol/mqtt"
)

const (
	watcher     = "m0" // the member that receives the wills
	jobsTopic   = "jobs"
	statePrefix = "state/" // of each member's retained topic

	roamEvery = 25     // packets, on average
	longDelay = 80_000 // seconds; no run reaches it
)

func inbox(client string) string { return "to/" + client }

// member is a client with a persistent session.
type member struct {
	*client
	roams bool
	wake  chan struct{} // signals a burst; never closed
}

func (m *member) join() {
	for m.connect() && !m.subscribe(inbox(m.id), "$share/workers/"+jobsTopic) {
	}
}

// work publishes while the workload produces, and receives while it consumes.
func (m *member) work() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for m.w.consuming.Err() == nil && m.connect() {
		select {
		case p := <-m.conn.packets:
			m.receive(p)
			if m.conn != nil && m.roams && m.w.producing.Err() == nil && m.rand.IntN(roamEvery) == 0 {
				m.roam()
			}
		case <-timer.C:
			m.act()
			timer.Reset(m.w.delay(m.rand))
		case <-m.wake:
			timer.Reset(m.w.delay(m.rand))
		case <-m.w.consuming.Done():
		}
	}
}

func (m *member) act() {
	switch n := m.rand.IntN(6); {
	case len(m.inFlight) >= window:
	case m.w.producing.Err() != nil:
		m.conn.send(mqtt.Packet{Type: mqtt.Pingreq})
	case n == 0:
		m.publish(statePrefix+m.id, 2, true)
	case n == 1:
		m.publish(jobsTopic, 1, false)
	default:
		m.publish(inbox(m.w.members[m.rand.IntN(len(m.w.members))].id), uint8(min(n-1, 2)), false)
	}
}

// roam leaves a connection with packets in flight.
func (m *member) roam() {
	m.act()
	switch m.rand.IntN(4) {
	case 0:
		m.disconnect(optional) // a fault may lose the packet
	case 1: // a takeover, after which the broker must close the old connection
		old := m.detach(required)
		m.w.readers.Go(func() {
			old.awaitClose()
			m.checkReadError(old)
		})
	default:
		m.detach(required).close()
	}
}

// settle completes all exchanges in both directions.
func (m *member) settle() {
	for m.connect() && !(m.flush() && m.await(func() bool { return len(m.inFlight)+len(m.received) == 0 })) {
	}
}

// leave disconnects, and ends the session with a clean start.
func (m *member) leave() {
	m.settle()
	if m.conn != nil {
		m.disconnect(forbidden)
	}
	if m.expiry, m.willDelay = 0, 0; m.connect() {
		m.disconnect(forbidden)
	}
}

// visit runs one visitor after another. As none returns, only the broker's timers publish their wills.
func (w *Workload) visit(r *rand.Rand) {
	for n := 0; w.producing.Err() == nil; n++ {
		c := w.newClient(fmt.Sprint("visitor", n), n, r)
		if c.version == mqtt.V5 { // the earlier of the two publishes the will
			c.expiry, c.willDelay = r.Uint32N(3), r.Uint32N(3)
		}
		if !c.connect() {
			return
		}
		view := w.ledger.newView(c.id)
		c.onMessage, view.mayWait = view.delivered, w.Alarms
		if c.subscribe(statePrefix+"+", inbox(c.id)) && c.flush() && (!view.mayWait || c.await(view.isComplete)) {
			view.checkComplete()
		}
		for stay := time.After(max(4*w.Pace, time.Second)); c.conn != nil; {
			select {
			case p := <-c.conn.packets:
				c.receive(p)
			case <-stay:
				c.detach(required).close()
			}
		}
		w.ledger.abandon(inbox(c.id))
	}
}
