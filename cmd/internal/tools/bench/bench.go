package bench

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
	"github.com/warrenmq/warren/cmd/internal/tools/ledger"
)

// Limits that apply to both the native protocol and AMQP.
const (
	maxWindow   = 65_535 // unconfirmed publishes
	maxPrefetch = 65_535
)

// Load describes the traffic that a run generates.
type Load struct {
	Publishers int     `json:"publishers"`
	Consumers  int     `json:"consumers"`
	Size       int     `json:"size"`        // body size in bytes, at least ledger.StampBytes
	Window     int     `json:"window"`      // maximum unconfirmed messages per publisher
	Prefetch   int     `json:"prefetch"`    // prefetch count per consumer
	Rate       float64 `json:"rate"`        // total messages per second; 0 is unlimited
	Queues     int     `json:"queues"`      // clients are assigned to queues round robin
	FanOut     bool    `json:"fan_out"`     // route every message to every queue
	Backlog    int     `json:"backlog"`     // if positive, messages to publish before consuming
	KillLeader bool    `json:"kill_leader"` // kill the leader halfway through the run
	// Restart restarts all nodes after the backlog is published, and measures the time to the first
	// delivery instead of consuming the backlog.
	Restart bool `json:"restart"`
	// Lasting leaves the messages queued, and extends the servers' usage to the snapshot that stores
	// the last of them.
	Lasting bool `json:"lasting,omitempty"`
	// AckEach acknowledges every message by itself. Such consumers can fall minutes behind, so they
	// stop with the publishers, and the run does not look for lost messages.
	AckEach bool `json:"ack_each,omitempty"`
	// Pattern, if set, is what each of the Publishers repeats. A Rate then makes the gaps random.
	Pattern Pattern `json:"pattern,omitempty"`
	// RandomGaps spreads the Rate over seeded exponential gaps instead of equal ones.
	RandomGaps bool `json:"random_gaps,omitempty"`
	// Neighbour, if not nil, publishes beside the measured traffic.
	Neighbour *Neighbour `json:"neighbour,omitempty"`
	// Day, if not nil, lists the events during which the load is measured.
	Day *Day `json:"day,omitempty"`
}

// NeedsAMQP reports whether only the AMQP 0-9-1 client can generate the load.
func (l *Load) NeedsAMQP() bool { return l.Pattern != "" || l.RandomGaps }

// Options configures a run.
type Options struct {
	Load
	Duration time.Duration // how long to publish; ignored with a backlog
	Queue    string        // queue to use and keep; if empty, temporary queues are used
	Timeout  time.Duration // limit for each setup and teardown request
	Protocol Protocol
	Cluster  Cluster // required if the load kills or restarts nodes, or is lasting or idle
	// Servers lists the IDs of the processes whose resource usage is measured. It may be nil.
	Servers []int
	// Progress, if not nil, is called once per second with the totals so far.
	Progress func(elapsed time.Duration, confirmed, consumed uint64)
	// Log, if not nil, receives a line when a phase of a Day begins or ends.
	Log func(line string)
}

// Cluster lets a run kill, restart and observe nodes.
type Cluster interface {
	// Leader finds the node that leads a queue and returns a function that kills it with SIGKILL.
	Leader(ctx context.Context, queue string) (kill func() error, err error)
	// LeaderNode returns the index of that node in Options.Servers.
	LeaderNode(ctx context.Context, queue string) (int, error)
	// Restart stops all nodes and starts them again, without waiting for them to become ready. It
	// returns the time at which the last node stopped.
	Restart() (stopped time.Time, err error)
	// AwaitSnapshots waits until every node has a snapshot of all that was confirmed.
	AwaitSnapshots(ctx context.Context) error
}

// run holds the state of one call to Run.
type run struct {
	o        Options
	id       uint64
	topology Topology
	begin    time.Time
	ledgers  []*ledger.Ledger // one per queue with fan-out, otherwise one in total

	publishing    context.Context // cancelled when the publishing phase ends
	endPublishing func()          // ends that phase early
	draining      context.Context // cancelled when the wait for the last confirms ends

	timeline *timeline // if not nil, records each delivery

	published, confirmed, consumed, failed atomic.Uint64
	lastConfirm, lastDelivery              atomic.Int64 // nanoseconds since begin
	// gap and publisherGap are the longest times without a confirm, in nanoseconds: across all
	// publishers, and for any single publisher.
	gap, publisherGap atomic.Int64
	consumerGap       atomic.Int64 // the same for the deliveries to any single consumer

	mu       sync.Mutex // guards the fields below
	confirms *hdrhistogram.Histogram
	endToEnd *hdrhistogram.Histogram
	firstErr error
}

// newHistogram returns a latency histogram in microseconds that covers up to ten minutes.
func newHistogram() *hdrhistogram.Histogram { return hdrhistogram.New(1, 600_000_000, 3) }

func newRun(o Options) *run {
	var seed [8]byte
	rand.Read(seed[:])
	r := &run{o: o, id: binary.LittleEndian.Uint64(seed[:]), confirms: newHistogram(), endToEnd: newHistogram()}
	r.ledgers = []*ledger.Ledger{ledger.New(r.id, o.Publishers)}
	for o.FanOut && len(r.ledgers) < o.Queues {
		r.ledgers = append(r.ledgers, ledger.New(r.id, o.Publishers))
	}
	return r
}

// Run generates the load and returns the measurements. It returns within a bounded time even if the
// cluster is unresponsive, and early if ctx is cancelled.
func Run(ctx context.Context, o Options) (Result, error) {
	if err := o.Check(); err != nil {
		return Result{}, err
	}
	if err := checkRunning(o.Servers); err != nil {
		return Result{}, err
	}
	if o.Day != nil {
		return runDay(ctx, o)
	}
	r := newRun(o)
	remove, err := r.declare(ctx)
	if err == nil || ctx.Err() != nil { // after another error, the cluster is probably unreachable
		defer remove()
	}
	if err != nil {
		return Result{}, err
	}
	r.begin = time.Now() // origin of the timestamps in messages
	progressCtx, stop := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	reporter.Go(func() { r.reportProgress(progressCtx) })
	defer reporter.Wait()
	defer stop()
	var result Result
	switch {
	case o.Pattern == Idle:
		err = r.measureIdle(ctx, &result)
	case o.Pattern != "":
		err = r.runPattern(ctx, patterns[o.Pattern], &result)
	case o.Restart:
		err = r.restart(ctx, &result)
	case o.Backlog > 0 && !o.Lasting:
		err = r.drain(ctx, &result)
	default:
		err = r.traffic(ctx, &result)
	}
	// A user may stop a node of their own cluster during plain traffic, to watch a failover.
	if err == nil && ctx.Err() == nil && (o.Pattern != "" || o.Cluster != nil && !o.KillLeader && !o.Restart) {
		err = checkRunning(o.Servers)
	}
	if err != nil {
		return Result{}, err
	}
	r.fill(&result)
	if ctx.Err() != nil {
		return result, errors.New("interrupted")
	}
	return result, nil
}

// Check validates the options. Run also calls it, but callers can use it to fail before they start
// a cluster.
func (o *Options) Check() error {
	switch {
	case o.Publishers < 1 || o.Publishers > 1000 || o.Consumers < 0 || o.Consumers > 1000:
		return errors.New("there must be 1 to 1000 publishers and 0 to 1000 consumers")
	case o.Size < ledger.StampBytes:
		return fmt.Errorf("the body size must be at least %d bytes", ledger.StampBytes)
	case o.Window < 1 || o.Window > maxWindow:
		return fmt.Errorf("the window must be between 1 and %d", maxWindow)
	case o.Prefetch < 1 || o.Prefetch > maxPrefetch:
		return fmt.Errorf("the prefetch must be between 1 and %d", maxPrefetch)
	case o.Duration <= 0 || o.Rate < 0:
		return errors.New("the duration must be positive and the rate must not be negative")
	case o.Queues < 1 || o.Queues > 1000:
		return errors.New("there must be 1 to 1000 queues")
	case o.Queue != "" && (o.Queues > 1 || o.FanOut):
		return errors.New("a queue name cannot be combined with multiple queues or fan-out")
	case o.Consumers > 0 && o.Consumers < o.Queues:
		return errors.New("there must be at least one consumer per queue, or no consumers")
	case o.Backlog < 0 || o.Backlog > 0 && o.Consumers == 0 && !o.Restart && !o.Lasting:
		return errors.New("the backlog must not be negative, and requires consumers")
	case (o.KillLeader || o.Restart) && o.Cluster == nil:
		return errors.New("this workload kills nodes, so it requires a local cluster (--local 3)")
	case o.Lasting && o.Cluster == nil:
		return errors.New("this workload waits for snapshots, so it requires a local cluster (--local 3)")
	case o.Day != nil:
		return o.checkDay()
	}
	return o.checkPattern()
}

// declare creates the queues and returns a function that deletes them.
func (r *run) declare(ctx context.Context) (func(), error) {
	timeout := r.o.Timeout * time.Duration(1+r.o.Queues/10)
	remove := func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
		defer cancel()
		_ = r.o.Protocol.Delete(ctx, r.topology)
	}
	name := fmt.Sprintf("warren-bench-%016x", r.id)
	switch {
	case r.o.Queue != "":
		r.topology.Queues = []string{r.o.Queue}
		remove = func() {}
	case r.o.Queues == 1:
		r.topology.Queues = []string{name}
	default:
		for i := range r.o.Queues {
			r.topology.Queues = append(r.topology.Queues, fmt.Sprintf("%s-%d", name, i))
		}
	}
	if r.o.FanOut || r.o.Pattern != "" {
		r.topology.Exchange = name
	}
	starting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return remove, r.o.Protocol.Declare(starting, r.topology)
}

// reportProgress calls Options.Progress once per second until the context is cancelled.
func (r *run) reportProgress(ctx context.Context) {
	second := time.NewTicker(time.Second)
	defer second.Stop()
	for {
		select {
		case <-second.C:
			if r.o.Progress != nil {
				r.o.Progress(time.Duration(r.now()), r.confirmed.Load(), r.consumed.Load())
			}
		case <-ctx.Done():
			return
		}
	}
}

func (r *run) now() int64 { return int64(time.Since(r.begin)) }

// sampleUsage returns the servers' cumulative resource usage, or zero if it is unavailable.
func (r *run) sampleUsage() usage.Usage {
	u, err := usage.Of(r.o.Servers)
	if err != nil { // a server has exited
		return usage.Usage{}
	}
	return u
}

// checkRunning keeps the result of a smaller cluster from being reported. It works only on Linux.
func checkRunning(servers []int) error {
	if _, err := usage.Of(servers); errors.Is(err, fs.ErrNotExist) {
		return errors.New("a node exited before the measurement ended")
	}
	return nil
}

func (r *run) fail(err error) {
	r.failed.Add(1)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.firstErr == nil {
		r.firstErr = err
	}
}

// close closes a publisher or consumer within the request timeout.
func (r *run) close(c interface{ Close(context.Context) }) {
	ctx, cancel := context.WithTimeout(context.Background(), r.o.Timeout)
	defer cancel()
	c.Close(ctx)
}
