package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
	"github.com/warrenmq/warren/cmd/internal/tools/ledger"
)

// workload holds the state that all clients of a run share.
type workload struct {
	history   *history.History
	protocols []clients.Protocol
	queues    []queueSpec
	streams   []*streamLedger // empty unless the cluster has streams
	seed      uint64
	rate      float64 // messages per second of each publisher
	external  bool    // the broker may not be Warren: no transactions or temporary queues

	phases
	leftovers       leftoverQueues
	activity        faultActivity
	firstDeliveries durations     // how long new consumers waited for a message while no fault was active
	confirmed       atomic.Uint64 // number of confirmed publishes and transactions of all clients
	delivered       atomic.Uint64
	pileRoom        atomic.Int64 // body bytes that may still be published to the piles in this cycle
	generators      uint64       // number of random number generators given to clients so far
}

// agent is one client of the workload, with its own name, protocol and random number generator.
type agent struct {
	*workload
	name     string
	protocol clients.Protocol
	rand     *rand.Rand
	retries  []clients.Publish // publishes with an unknown outcome that are safe to retry
}

// start runs work as a new client in group. The client's number selects its protocol.
func (w *workload) start(group *sync.WaitGroup, kind string, number int, work func(*agent)) {
	protocol := w.protocols[number%len(w.protocols)]
	a := w.newAgent(fmt.Sprintf("%s%d-%s", kind, number+1, protocol), protocol)
	group.Go(func() { work(a) })
}

func (w *workload) newAgent(name string, protocol clients.Protocol) *agent {
	w.generators++
	return &agent{workload: w, name: name, protocol: protocol, rand: rand.New(rand.NewPCG(w.seed, w.generators))}
}

// randomDuration returns a random duration in [lo, hi).
func (a *agent) randomDuration(lo, hi time.Duration) time.Duration {
	return lo + time.Duration(a.rand.Int64N(int64(hi-lo)))
}

// recordDelivery verifies the body of a delivery and records the delivery in the history.
func (w *workload) recordDelivery(consumer string, d *clients.Delivery) {
	w.delivered.Add(1)
	if history.Read(d.Body) != d.ID && !ledger.IsBody(d.ID, d.Body) {
		w.history.Violation("queue %s delivered a body that was never published: message ID %q, %d bytes", d.Queue, d.ID, len(d.Body))
	}
	w.history.Delivered(consumer, d.Queue, d.ID, d.Redelivered, d.Opened)
}

// recordSettlement records an acknowledgement or rejection that is known to be applied. It records
// nothing for other brokers, because only Warren guarantees that settlements are applied before
// connection.close-ok.
func (w *workload) recordSettlement(d *clients.Delivery, how clients.Disposition) {
	switch {
	case w.external:
	case how == clients.Reject:
		w.history.Rejected(d.Queue, d.ID)
	default:
		w.history.Acked(d.Queue, d.ID)
	}
}

// reportUnexpected records a violation for an error that no fault explains.
func (a *agent) reportUnexpected(what string, err error) {
	if err != nil && a.waiting.Err() == nil {
		a.history.Violation("%s: %s failed unexpectedly: %v", a.name, what, err)
	}
}

// disconnect closes a session. Until the queues are drained at the end of the run, it drops one in
// three connections without a closing handshake.
func (a *agent) disconnect(s clients.Session) {
	if a.disrupting.Err() == nil && a.rand.IntN(3) == 0 {
		a.history.Note("%s breaks its connection", a.name)
		s.Break()
	}
	ctx, cancel := context.WithTimeout(a.waiting, requestTimeout)
	defer cancel()
	s.Close(ctx)
}
