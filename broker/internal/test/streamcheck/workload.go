package streamcheck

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
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/broker/internal/test/streamtest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	superStream = "binary"
	group       = "group"
	partitions  = 2

	burstPace  = 10 * time.Millisecond
	retryDelay = 100 * time.Millisecond
	meanStay   = 10 * time.Second // of a client on one node
)

var streams = [partitions]string{"binary-0", "binary-1"}

// Config describes a cluster and the load on it.
type Config struct {
	Nodes          int
	Dial           func(ctx context.Context, client string, node int) (net.Conn, error)
	User, Password string
	Users          Users // nil for no temporary readers
	Seed           uint64
	History        *history.History // receives notes and violations
	Pace           time.Duration    // the mean time between a publisher's frames
	Patience       time.Duration    // limits every wait for the broker
}

// Counts holds the number of checked events of each kind.
type Counts struct {
	Messages  int // in the streams
	Resent    int // entries that were sent again
	Handovers int // activations of the group's members
	Repeated  int // the group's deliveries that a fault has caused
	Replaced  int // streams that have continued a deleted one
	Revoked   int // subscriptions whose users have lost their access
}

// Result describes a finished workload.
type Result struct {
	Counts
	Connections []Connection
}

// Connection describes a connection that has ended. It has the fields of amqpcheck.Connection.
type Connection struct {
	Client                         string
	Node                           int
	Dialed, Opened, Ended, Served  time.Time
	Consumes, ReadsLocally, Forced bool
	Code                           amqp091.Code
	Text                           string
}

// Workload is a set of running clients.
type Workload struct {
	config                                   Config
	ledger                                   *ledger
	burstEnd                                 atomic.Int64 // Unix nanoseconds
	resent, handovers, replaced, revocations atomic.Int64

	producing, consuming, running      context.Context // they end in this order
	stopProducing, stopConsuming, stop context.CancelFunc
	publishers, consumers              sync.WaitGroup
	wakes                              []chan struct{} // of the publishers
}

// Start returns once the super stream exists. After that, the caller must call Finish or Stop. The end of
// ctx interrupts the clients.
func Start(ctx context.Context, config Config) (*Workload, error) {
	w := &Workload{config: config, ledger: &ledger{violation: config.History.Violation}}
	w.running, w.stop = context.WithCancel(ctx)
	w.consuming, w.stopConsuming = context.WithCancel(w.running)
	w.producing, w.stopProducing = context.WithCancel(w.consuming)
	defer time.AfterFunc(config.Patience, w.stop).Stop()
	w.administer("creator", frame.StreamExists, func(c *conn) error { return c.CreateSuperStream(superStream, streams[:]...) })
	if w.running.Err() != nil {
		return nil, errors.Join(errors.New("the stream clients could not create their super stream"), ctx.Err())
	}
	for i := range config.Nodes {
		p := &publisher{client: w.newClient("publisher", i), partition: i % partitions, wake: make(chan struct{}, 1)}
		m, r := &member{w.newClient("member", i)}, &reader{client: w.newClient("reader", i), partition: i % partitions}
		w.wakes = append(w.wakes, p.wake)
		w.publishers.Go(func() { p.run(false, p.serve) })
		w.consumers.Go(func() { m.run(true, m.serve) })
		w.consumers.Go(func() { r.run(true, r.serve) })
		if config.Users != nil {
			w.consumers.Go((&temporaryReader{w.newClient("temporary", i), i % partitions}).run)
		}
	}
	r := &replacer{w.newClient("replacer", 0)}
	w.publishers.Go(func() { r.run(true, r.serve) })
	return w, nil
}

func (w *Workload) newClient(role string, i int) *client {
	return &client{w: w, name: fmt.Sprint("stream-", role, i), user: w.config.User, node: i,
		rand: rand.New(rand.NewPCG(w.config.Seed, uint64(5552+i)<<8|uint64(role[0])))}
}

// administer repeats a request until it succeeds, or its answer shows that an earlier attempt has.
func (w *Workload) administer(role string, done frame.Code, request func(*conn) error) {
	w.newClient(role, 0).run(false, func(c *conn) (bool, error) {
		if err := request(c); err != nil && err != streamtest.Refusal(done) {
			return false, err
		}
		return true, nil
	})
}

// Burst makes the publishers fast for a while, so that a fault finds frames in flight.
func (w *Workload) Burst(d time.Duration) {
	w.burstEnd.Store(time.Now().Add(d).UnixNano())
	for _, wake := range w.wakes {
		select {
		case wake <- struct{}{}:
		default:
		}
	}
}

func (w *Workload) delay(r *rand.Rand) time.Duration {
	pace := w.config.Pace
	if time.Now().UnixNano() < w.burstEnd.Load() {
		pace = min(pace, burstPace)
	}
	return time.Duration(r.Int64N(2 * int64(pace)))
}

// Finish waits for all confirms and deliveries, checks them, and deletes the streams. The faults must
// have ended.
func (w *Workload) Finish() Result {
	timeout := time.AfterFunc(w.config.Patience, w.stop)
	w.stopProducing()
	w.publishers.Wait()
	for i := range partitions {
		for !w.ledger.groupHas(i, w.ledger.confirmedMessages(i)) && w.running.Err() == nil {
			pause(w.running, retryDelay)
		}
	}
	w.stopConsuming()
	w.consumers.Wait()
	w.administer("remover", frame.NoStream, func(c *conn) error {
		_, err := c.Named(frame.DeleteSuperStream, superStream)
		return err
	})
	w.administer("cleaner", frame.NoStream, func(c *conn) error {
		_, err := c.Named(frame.Delete, replacedStream)
		return err
	})
	if !timeout.Stop() {
		w.config.History.Violation("the stream clients had not finished %v after the faults", w.config.Patience)
	}
	w.Stop()
	counts := w.ledger.check()
	counts.Resent, counts.Handovers, counts.Replaced = int(w.resent.Load()), int(w.handovers.Load()), int(w.replaced.Load())
	counts.Revoked = int(w.revocations.Load())
	return Result{counts, w.ledger.connections}
}

// Stop closes all connections and waits for the clients. It may follow Finish.
func (w *Workload) Stop() {
	w.stop()
	w.publishers.Wait()
	w.consumers.Wait()
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
