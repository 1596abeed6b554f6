package mqttcheck

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/broker/history/amqpcheck"
	"github.com/warrenmq/warren/protocol/mqtt"
)

const (
	window      = 8 // messages in flight in each direction
	burstPace   = 10 * time.Millisecond
	retryDelay  = 100 * time.Millisecond
	lateConnect = 15 * time.Second // how long a leader accepts the requests of a node that was cut off
)

// Config describes a cluster and the load on it.
type Config struct {
	Nodes          int
	Dial           func(ctx context.Context, client string, node int) (net.Conn, error)
	User, Password string
	Seed           uint64
	History        *history.History // receives notes and violations
	Pace           time.Duration    // the mean time between a client's publishes
	Patience       time.Duration    // limits every wait for the broker
	Alarms         bool             // alarms may postpone the retained messages of a subscription
}

// Counts holds the number of checked events of each kind.
type Counts struct {
	QoS1, QoS2       int // acknowledged publishes
	Shared, Retained int // deliveries
	Wills            int // those that had to arrive
}

// Result describes a finished workload.
type Result struct {
	Counts
	// Connections has the form of AMQP's, because the same faults justify closing them.
	Connections []amqpcheck.Connection
}

// Workload is a set of running clients.
type Workload struct {
	Config
	ledger   *ledger
	members  []*member
	burstEnd atomic.Int64 // Unix nanoseconds

	producing, consuming, running      context.Context // they end in this order
	stopProducing, stopConsuming, stop context.CancelFunc
	visitors, workers, readers         sync.WaitGroup
}

// Start returns once all members have subscribed. After that, the caller must call Finish or Stop.
// The end of ctx interrupts the clients.
func Start(ctx context.Context, config Config) (*Workload, error) {
	w := &Workload{Config: config, ledger: newLedger(config.History.Violation)}
	w.running, w.stop = context.WithCancel(ctx)
	w.consuming, w.stopConsuming = context.WithCancel(w.running)
	w.producing, w.stopProducing = context.WithCancel(w.consuming)
	random := func(i int) *rand.Rand { return rand.New(rand.NewPCG(w.Seed, uint64(1883+i))) }
	defer time.AfterFunc(w.Patience, w.stop).Stop()
	for i := range 2 * w.Nodes {
		m := &member{w.newClient(fmt.Sprint("m", i), i, random(i)), i >= w.Nodes, make(chan struct{}, 1)}
		if m.expiry = longDelay; i == 2*w.Nodes-1 {
			m.version, m.willDelay = mqtt.V5, longDelay
		}
		w.members = append(w.members, m)
		w.workers.Go(m.join)
	}
	w.workers.Wait()
	if w.running.Err() != nil {
		w.Stop()
		return nil, errors.Join(errors.New("the MQTT clients could not connect and subscribe"), ctx.Err())
	}
	for _, m := range w.members {
		w.workers.Go(m.work)
	}
	w.visitors.Go(func() { w.visit(random(-1)) })
	return w, nil
}

func (w *Workload) newClient(id string, n int, r *rand.Rand) *client {
	return &client{w: w, id: id, rand: r, node: n, version: mqtt.V5 - mqtt.Version(n%2), session: session{received: map[uint16]bool{}}}
}

// Burst makes the members publish quickly for a while, so that a fault finds packets in flight.
func (w *Workload) Burst(d time.Duration) {
	w.burstEnd.Store(time.Now().Add(d).UnixNano())
	for _, m := range w.members {
		select {
		case m.wake <- struct{}{}:
		default:
		}
	}
}

func (w *Workload) delay(r *rand.Rand) time.Duration {
	pace := w.Pace
	if time.Now().UnixNano() < w.burstEnd.Load() {
		pace = min(pace, burstPace)
	}
	return time.Duration(r.Int64N(2 * int64(pace)))
}

// Finish waits for all messages and wills, and ends the sessions. The faults must have ended.
func (w *Workload) Finish() Result {
	timeout := time.AfterFunc(w.Patience, w.stop)
	w.stopProducing()
	w.visitors.Wait()
	// Settling may reveal closed connections and complete publishes, so more may be due afterwards.
	for settled := false; !settled && w.running.Err() == nil; settled = w.ledger.missing() == "" {
		for w.ledger.missing() != "" && w.consuming.Err() == nil {
			pause(w.running, retryDelay)
		}
		w.stopConsuming()
		w.each(w.members, (*member).settle)
		pause(w.running, retryDelay)
	}
	w.each(w.members[1:], (*member).leave)
	w.each(w.members[:1], (*member).leave) // the watcher
	if !timeout.Stop() {
		w.History.Violation("the MQTT clients had not finished %v after the faults; missing messages: %.500q", w.Patience, w.ledger.missing())
		for _, m := range w.members {
			if len(m.inFlight)+len(m.received) > 0 {
				w.History.Violation("MQTT client %s awaits %d acknowledgements and %d PUBRELs", m.id, len(m.inFlight), len(m.received))
			}
		}
	}
	w.Stop()
	return w.ledger.result
}

// each waits for the members' current work, and then runs f for all of them at once.
func (w *Workload) each(members []*member, f func(*member)) {
	w.workers.Wait()
	for _, m := range members {
		w.workers.Go(func() { f(m) })
	}
	w.workers.Wait()
}

// Stop closes all connections and waits for the clients. It may follow Finish.
func (w *Workload) Stop() {
	w.stop()
	w.visitors.Wait()
	w.each(w.members, func(m *member) {
		if m.conn != nil {
			m.conn.close()
		}
	})
	w.readers.Wait()
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
