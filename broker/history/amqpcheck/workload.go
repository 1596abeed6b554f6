package amqpcheck

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Config configures a Workload.
type Config struct {
	Nodes int
	// Dial connects the named client to a node. Nodes are numbered from 0.
	Dial                  func(ctx context.Context, client string, node int) (net.Conn, error)
	User, Password, Vhost string
	Seed                  uint64
	History               *history.History // receives violations and the event log
	Pace                  time.Duration    // mean pause between a script's steps
	Patience              time.Duration    // an open connection must answer within this time
	// Ended, if not nil, is called when a connection has ended, possibly concurrently.
	Ended func(Connection)
	// Accepted, if not nil, returns how many messages a queue has ever accepted, if that is known.
	// Only Finish calls it.
	Accepted func(queue string) (n uint64, known bool)
}

// Connection describes a connection that completed its handshake and has ended.
type Connection struct {
	Client                string
	Node                  int
	Dialed, Opened, Ended time.Time
	Served                time.Time // when the last request that a verified leader answered was sent, or Dialed
	Consumes              bool      // it may have had deliveries or a reply consumer
	ReadsLocally          bool      // it may have read a stream from its node's replica
	Forced                bool      // the broker or the network ended it
	Code                  amqp091.Code
	Text                  string // reply text or, if Code is 0, the network error
}

// Counts holds the number of events of each kind in a run.
type Counts struct {
	Published    int `json:"published"`
	Nacked       int `json:"nacked"`
	Returned     int `json:"returned"`
	Uploads      int `json:"uploads"` // bodies large enough to be sent in parts
	Delivered    int `json:"delivered"`
	Transactions int `json:"transactions"`
	Replies      int `json:"replies"`
	Requests     int `json:"requests"` // methods with a reply

	Streams StreamCounts `json:"streams,omitzero"` // zero without StartStreams
}

// Result describes a finished run. Violations are in the history.
type Result struct {
	Counts      Counts
	Connections []Connection
}

// Workload is a set of AMQP clients. Call Start once, and then Finish or Stop.
type Workload struct {
	config    Config
	ledger    *ledger
	streams   *streamLedger
	streaming atomic.Bool // StartStreams was called
	working   atomic.Bool // StartWorkers was called

	running, producing, consuming      context.Context // the end of running closes all sockets
	stop, stopProducing, stopConsuming context.CancelFunc
	producers, consumers               sync.WaitGroup

	mu         sync.Mutex    // guards the fields below
	burstEnds  time.Time     // end of the latest burst
	burstBegan chan struct{} // closed and replaced by Burst
	result     Result
	open       []int           // number of open connections, by node
	unused     map[string]bool // auto-delete queues that may never have had a consumer
}

// script uses a newly opened channel until the channel is no longer running.
type script func(*channel)

// role describes the connections that one client opens, one after the other.
type role struct {
	name     string
	scripts  []script // each runs on its own channel
	pick     bool     // each connection runs only one of the scripts
	life     int      // longest life of a connection, in units of Config.Pace
	consumes bool
	drains   bool // the client keeps running until the shared queues are empty

	neverCrashes bool // it ends each connection with the close handshake
}

// roles lists the clients of each node.
var roles = []role{
	{name: "pub", life: 600, scripts: []script{publishShared, publishShared}},
	{name: "sub", life: 400, consumes: true, drains: true, scripts: []script{
		consumeShared(workQueue), consumeShared(singleQueue), consumeShared(groupQueue), consumeShared(limitedQueue), forward, respond}},
	{name: "own", life: 400, consumes: true, scripts: []script{echo, predict, request}},
	{name: "brief", life: 10, consumes: true, pick: true, scripts: []script{
		publishShared, consumeShared(workQueue), consumeShared(groupQueue), getShared, echo, predict, request}},
}

// New returns a workload that has not started.
func New(c Config) *Workload {
	w := &Workload{config: c, ledger: newLedger(c.History), streams: newStreamLedger(c.History),
		burstBegan: make(chan struct{}), open: make([]int, c.Nodes), unused: map[string]bool{}}
	w.running, w.stop = context.WithCancel(context.Background())
	w.producing, w.stopProducing = context.WithCancel(w.running)
	w.consuming, w.stopConsuming = context.WithCancel(w.running)
	return w
}

// Start declares the shared queues and starts the clients. ctx limits only the declarations. The
// names of all queues and exchanges start with "ac-".
func (w *Workload) Start(ctx context.Context) error {
	if !w.administer(ctx, "ac-setup", declareShared) {
		return fmt.Errorf("declare the AMQP clients' queues: %w", ctx.Err())
	}
	for node := range w.config.Nodes {
		for i, r := range roles {
			ctx, group := w.producing, &w.producers
			if r.drains {
				ctx, group = w.consuming, &w.consumers
			}
			random := rand.New(rand.NewPCG(w.config.Seed, uint64(1000+node*len(roles)+i)))
			group.Go(func() { w.runClient(ctx, r, node, random) })
		}
	}
	return nil
}

// Burst makes all clients work with minimal pauses for d, so that a fault injected meanwhile finds
// operations in flight.
func (w *Workload) Burst(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.burstEnds = time.Now().Add(d)
	close(w.burstBegan)
	w.burstBegan = make(chan struct{})
}

// burst reports whether a burst is under way, and returns a channel that the next one closes.
func (w *Workload) burst() (now bool, next <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Now().Before(w.burstEnds), w.burstBegan
}

// Finish stops the publishers, drains and deletes the queues, and runs the final checks. Call it
// after the last fault has been healed. All goroutines have exited when it returns.
func (w *Workload) Finish() Result {
	w.stopProducing()
	w.producers.Wait()
	if problem := w.awaitDrained(); problem != "" {
		w.config.History.Violation("the AMQP consumers had not drained their queues after %v: %s", w.config.Patience, problem)
	}
	w.stopConsuming()
	w.consumers.Wait()
	w.finishStreams()
	ctx, cancel := context.WithTimeout(w.running, w.config.Patience)
	defer cancel()
	deleted := w.administer(ctx, "ac-cleanup", deleteShared)
	if w.running.Err() != nil {
		return w.result
	}
	if !deleted {
		w.config.History.Violation("the AMQP clients' queues could not be deleted within %v", w.config.Patience)
	}
	w.ledger.finish()
	return w.result
}

// Stop closes all sockets and waits for the clients, without draining or checking anything. It may
// be called repeatedly, and during or after Finish.
func (w *Workload) Stop() {
	w.stop()
	w.producers.Wait()
	w.consumers.Wait()
}

// Intervals between checks of the queues in Finish, and between attempts to connect.
const (
	drainPoll   = 50 * time.Millisecond
	redialPause = 100 * time.Millisecond
)

// awaitDrained returns why the shared queues are not drained after Config.Patience, or "". That
// period repeats while inputQueue shrinks, because its backlog grows with the length of a run and
// takes one transaction per message.
func (w *Workload) awaitDrained() (problem string) {
	backlog, _ := w.ledger.progress(inputQueue)
	for deadline := time.Now().Add(w.config.Patience); w.running.Err() == nil; time.Sleep(drainPoll) {
		if problem = w.undrained(); problem == "" {
			break
		}
		if time.Now().After(deadline) {
			left, _ := w.ledger.progress(inputQueue)
			if left >= backlog {
				return problem
			}
			backlog, deadline = left, time.Now().Add(w.config.Patience)
		}
	}
	return ""
}

// undrained says why the shared queues are not yet drained, or returns "".
func (w *Workload) undrained() string {
	for _, q := range sharedQueues {
		pending, seen := w.ledger.progress(q.name)
		if pending > 0 {
			return fmt.Sprintf("%d messages of queue %s are not acknowledged", pending, q.name)
		}
		if w.config.Accepted == nil {
			continue
		}
		if n, known := w.config.Accepted(q.name); !known || n != seen {
			return fmt.Sprintf("queue %s accepted %d messages (known: %t), but %d distinct ones were delivered", q.name, n, known, seen)
		}
	}
	return ""
}

// administer runs a script through one node after the other, until it completes or ctx ends.
func (w *Workload) administer(ctx context.Context, name string, s script) bool {
	for attempt := 0; ctx.Err() == nil; attempt++ {
		if c := w.connect(ctx, fmt.Sprintf("%s-%d", name, attempt), attempt%w.config.Nodes, true); c != nil {
			ch := c.open(ctx, firstChannel, 1, rand.New(rand.NewPCG(0, 0)))
			s(ch)
			ch.close()
			done := !ch.failed
			c.close()
			if done {
				return true
			}
		}
		sleep(ctx, redialPause)
	}
	return false
}

// runClient opens one connection after the other until ctx ends.
func (w *Workload) runClient(ctx context.Context, r role, node int, random *rand.Rand) {
	for generation := 1; ctx.Err() == nil; generation++ {
		scripts := r.scripts
		if r.pick {
			scripts = scripts[random.IntN(len(scripts)):][:1]
		}
		if c := w.connect(ctx, fmt.Sprintf("ac-%s%d-%d", r.name, node+1, generation), node, r.consumes); c != nil {
			life, cancel := context.WithTimeout(ctx, w.paces(random, r.life))
			c.run(life, scripts, !r.neverCrashes, random)
			cancel()
		}
		sleep(ctx, redialPause+w.paces(random, 2))
	}
}

// paces returns a random duration of up to n times Config.Pace.
func (w *Workload) paces(r *rand.Rand, n int) time.Duration {
	return time.Duration(r.Int64N(int64(n) * int64(w.config.Pace)))
}

func (w *Workload) count(add func(*Counts)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	add(&w.result.Counts)
}

// Open returns the number of open connections to each node.
func (w *Workload) Open() []int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.open)
}

func (w *Workload) opened(node int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open[node]++
}

func (w *Workload) ended(c Connection) {
	w.config.History.Note("connection %s has ended; forced %t: %d %s", c.Client, c.Forced, c.Code, c.Text)
	w.mu.Lock()
	w.open[c.Node]--
	w.result.Connections = append(w.result.Connections, c)
	w.mu.Unlock()
	if w.config.Ended != nil {
		w.config.Ended(c)
	}
}

// setUnused records whether an auto-delete queue may be left without ever having had a consumer.
func (w *Workload) setUnused(queue string, unused bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.unused, queue)
	if unused {
		w.unused[queue] = true
	}
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
