package nativecheck

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/client"
)

// The exchange copies every message to the workers' queue and to each subscriber's.
const (
	exchange = "nc-feed"
	jobQueue = "nc-jobs"
)

// The hosts of the clients whose network a harness may disturb. The other clients then show that
// such a fault affects only its own client.
const (
	ExposedSubscriber = "nc-sub1"
	ExposedWorker     = "nc-work1"
)

// The hosts of two other clients.
const (
	publisherHost   = "nc-pub"
	otherSubscriber = "nc-sub2"
)

// Config configures a Workload.
type Config struct {
	Servers []string        // the nodes' native addresses, as the nodes advertise them
	Options []client.Option // such as the login; the heartbeat must remain the default
	// Dial connects a client's host to a node.
	Dial     func(ctx context.Context, host, address string) (net.Conn, error)
	Seed     uint64
	History  *history.History // receives violations and the event log
	Pace     time.Duration    // mean pause between messages
	Patience time.Duration    // limits each wait without progress that no fault can prolong
}

// Workload is a publisher, two subscribers and three workers.
type Workload struct {
	config Config
	ledger *ledger

	running, producing, consuming      context.Context // the end of running ends all waits
	stop, stopProducing, stopConsuming context.CancelFunc
	publisher, consumers, relays       sync.WaitGroup

	burstEnds  atomic.Pointer[time.Time]
	burstBegan chan struct{} // capacity 1; wakes the publisher

	freeze     atomic.Pointer[freeze] // the latest one; may be nil
	freezeRand *rand.Rand             // used only by Freeze
}

// Start starts the clients without waiting for the cluster. The caller must call Finish or Stop. The
// names of all queues and exchanges start with "nc-".
func Start(c Config) *Workload {
	w := &Workload{config: c, ledger: &ledger{done: map[int]bool{}}, burstBegan: make(chan struct{}, 1)}
	w.running, w.stop = context.WithCancel(context.Background())
	w.producing, w.stopProducing = context.WithCancel(w.running)
	w.consuming, w.stopConsuming = context.WithCancel(w.running)
	w.burstEnds.Store(new(time.Time))
	w.freezeRand = w.random(1)
	w.publisher.Go(w.publish)
	return w
}

// random returns the source of one goroutine.
func (w *Workload) random(stream uint64) *rand.Rand {
	return rand.New(rand.NewPCG(w.config.Seed, 3000+stream))
}

// Burst makes the clients work with minimal pauses for d, so that a fault injected meanwhile finds
// deliveries and settlements in flight.
func (w *Workload) Burst(d time.Duration) {
	ends := time.Now().Add(d)
	w.burstEnds.Store(&ends)
	select {
	case w.burstBegan <- struct{}{}:
	default:
	}
}

func (w *Workload) bursting() bool { return time.Now().Before(*w.burstEnds.Load()) }

// paces returns a random duration of up to n times Config.Pace.
func (w *Workload) paces(r *rand.Rand, n int) time.Duration {
	return time.Duration(r.Int64N(int64(n) * int64(w.config.Pace)))
}

// Finish drains and deletes the queues, and stops the clients. Call it after the last fault has been
// healed, and then call Check.
func (w *Workload) Finish() {
	defer w.Stop()
	// A gap shows only when a later message arrives, and a queue that was lost may miss several.
	var next int
	w.ledger.locked(func() { next = len(w.ledger.published) })
	progress := func() int { return w.ledger.subscribersProgress(next) }
	w.await("the native subscribers to receive a new message", progress, func() (ok bool) {
		w.ledger.locked(func() { ok = len(w.ledger.published) > next })
		return ok && w.ledger.subscribersReached(next)
	})
	w.stopProducing()
	w.publisher.Wait()
	w.await("the native workers to drain their queue", w.ledger.workersProgress, w.ledger.drained)
	w.stopConsuming()
	w.consumers.Wait()
	w.deleteTopology()
}

// await waits for a condition until progress has not risen for Config.Patience. progress must have an
// upper bound, so that the wait ends.
func (w *Workload) await(what string, progress func() int, condition func() bool) {
	for !condition() {
		before := progress()
		ctx, cancel := context.WithTimeout(w.running, w.config.Patience)
		advanced := poll(ctx, retryPause, func() bool { return condition() || progress() > before })
		err := ctx.Err()
		cancel()
		if !advanced {
			w.report("waiting for "+what, err)
			return
		}
	}
}

// deleteTopology also checks that no message outlasted its confirmed acknowledgement.
func (w *Workload) deleteTopology() {
	ctx, cancel := context.WithTimeout(w.running, w.config.Patience)
	defer cancel()
	c := w.connect(ctx, "nc-cleanup", "nc-cleanup", "")
	if c == nil {
		w.report("connecting to delete the native clients' queue", ctx.Err())
		return
	}
	defer c.close()
	left, err := c.DeleteQueue(ctx, jobQueue, false, false)
	w.report("deleting "+jobQueue, err)
	w.report("deleting "+exchange, c.DeleteExchange(ctx, exchange, false))
	if unsure := w.ledger.unacknowledged(); left > uint64(unsure) {
		w.config.History.Violation("DUPLICATE: %s still had %d messages, but only %d had no confirmed acknowledgement",
			jobQueue, left, unsure)
	}
}

// Stop closes the connections and waits for the clients, without draining anything. It may be called
// repeatedly, and during or after Finish.
func (w *Workload) Stop() {
	w.stop()
	w.publisher.Wait()
	w.consumers.Wait()
	w.relays.Wait()
}

// Check records the violations of a finished workload in the history. Call it once.
func (w *Workload) Check(t Timeline) (r Result) {
	w.ledger.locked(func() { r = check(w.ledger, w.config.History, &t) })
	return r
}

// report records an error as a violation, unless Stop has caused it.
func (w *Workload) report(what string, err error) {
	if err != nil && w.running.Err() == nil {
		w.config.History.Violation("%s: %v", what, err)
	}
}
