// Package bench measures a cluster from outside: how many publishes it confirms, after how long, and how long messages
// take to their consumers. It also keeps account of every message, so that a run during failures shows what was lost.
package bench

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/warrenmq/warren/cmd/internal/bench/usage"
	"github.com/warrenmq/warren/cmd/internal/ledger"
)

// What both protocols allow.
const (
	maxWindow   = 65_535 // unconfirmed publishes
	maxPrefetch = 65_535
)

// Load is what clients do.
type Load struct {
	Publishers int     `json:"publishers"`
	Consumers  int     `json:"consumers"`
	Size       int     `json:"size"`        // bytes of a body, at least ledger.StampBytes
	Window     int     `json:"window"`      // unconfirmed publishes of each publisher
	Prefetch   int     `json:"prefetch"`    // of each consumer
	Rate       float64 `json:"rate"`        // publishes a second, all publishers together; 0: as fast as they are confirmed
	Queues     int     `json:"queues"`      // publishers and consumers are dealt out to them
	FanOut     bool    `json:"fan_out"`     // every message goes to every queue
	Backlog    int     `json:"backlog"`     // when above 0, as many messages are published first, and then consumed
	KillLeader bool    `json:"kill_leader"` // with kill -9, in the middle of the run
	Restart    bool    `json:"restart"`     // the backlog is not consumed; all nodes stop and start, and the first message is awaited
}

// Options say what is run.
type Options struct {
	Load
	Duration time.Duration // of publishing, without a backlog
	Queue    string        // one that is used and stays; "" makes some, and deletes them at the end
	Timeout  time.Duration // of a request at the beginning and the end
	Protocol Protocol
	Cluster  Cluster // needed when the load kills or restarts nodes
	// Servers, when not nil, are the processes whose use of the machine is measured.
	Servers []int
	// Progress, when not nil, is told once a second how many were confirmed and consumed so far.
	Progress func(elapsed time.Duration, confirmed, consumed uint64)
}

// Cluster is what a run may do to the nodes.
type Cluster interface {
	// Leader finds the node that leads a queue. kill ends it as kill -9 does.
	Leader(ctx context.Context, queue string) (kill func() error, err error)
	// Restart stops all nodes and starts them again. It returns when they were stopped, and does not wait until they serve.
	Restart() (stopped time.Time, err error)
}

// run is the state of one Run.
type run struct {
	o        Options
	id       uint64
	topology Topology
	begin    time.Time
	ledgers  []*ledger.Ledger // one, or with a fan-out one for each queue

	publishing context.Context // ends with the time of publishing
	draining   context.Context // ends when the last confirms are no longer waited for

	published, confirmed, consumed, failed atomic.Uint64
	lastConfirm, lastDelivery              atomic.Int64 // nanoseconds since begin
	gap, publisherGap                      atomic.Int64 // nanoseconds without a confirm at most: of anybody, of one publisher

	mu       sync.Mutex // guards all below
	confirms *hdrhistogram.Histogram
	ends     *hdrhistogram.Histogram
	first    error
}

// histogram reaches from a microsecond to ten minutes.
func histogram() *hdrhistogram.Histogram { return hdrhistogram.New(1, 600_000_000, 3) }

// Run measures. It ends some time after Options.Duration whatever the cluster does, earlier when ctx ends.
func Run(ctx context.Context, o Options) (Result, error) {
	if err := o.Check(); err != nil {
		return Result{}, err
	}
	var seed [8]byte
	rand.Read(seed[:])
	r := &run{o: o, id: binary.LittleEndian.Uint64(seed[:]), confirms: histogram(), ends: histogram()}
	r.ledgers = []*ledger.Ledger{ledger.New(r.id, o.Publishers)}
	for o.FanOut && len(r.ledgers) < o.Queues {
		r.ledgers = append(r.ledgers, ledger.New(r.id, o.Publishers))
	}

	remove, err := r.declare(ctx)
	if err != nil {
		return Result{}, err
	}
	defer remove()
	r.begin = time.Now() // of the stamps
	telling, stop := context.WithCancel(ctx)
	var teller sync.WaitGroup
	teller.Go(func() { r.tell(telling) })
	defer teller.Wait()
	defer stop()
	var result Result
	switch {
	case o.Restart:
		err = r.restart(ctx, &result)
	case o.Backlog > 0:
		err = r.drain(ctx, &result)
	default:
		err = r.traffic(ctx, &result)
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

// Check says what cannot be run. Run does so too, but the cluster that is needed for it may have been started by then.
func (o *Options) Check() error {
	switch {
	case o.Publishers < 1 || o.Publishers > 1000 || o.Consumers < 0 || o.Consumers > 1000:
		return errors.New("from 1 to 1000 publishers and up to 1000 consumers are possible")
	case o.Size < ledger.StampBytes:
		return fmt.Errorf("a body must have at least %d bytes", ledger.StampBytes)
	case o.Window < 1 || o.Window > maxWindow:
		return fmt.Errorf("the window must be from 1 to %d", maxWindow)
	case o.Prefetch < 1 || o.Prefetch > maxPrefetch:
		return fmt.Errorf("the prefetch must be from 1 to %d", maxPrefetch)
	case o.Duration <= 0 || o.Rate < 0:
		return errors.New("the duration must be above zero, and the rate not below it")
	case o.Queues < 1 || o.Queues > 1000:
		return errors.New("from 1 to 1000 queues are possible")
	case o.Queue != "" && (o.Queues > 1 || o.FanOut):
		return errors.New("one queue has a name to choose, several have not")
	case o.Consumers > 0 && o.Consumers < o.Queues:
		return errors.New("every queue needs a consumer, or none has one")
	case o.Backlog < 0 || o.Backlog > 0 && o.Consumers == 0 && !o.Restart:
		return errors.New("a backlog needs consumers")
	case (o.KillLeader || o.Restart) && o.Cluster == nil:
		return errors.New("this load kills nodes: it needs a cluster of its own (--local 3)")
	}
	return nil
}

// declare makes the queues and returns what removes them.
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
	if r.o.FanOut {
		r.topology.Exchange = name
	}
	starting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return remove, r.o.Protocol.Declare(starting, r.topology)
}

// tell reports progress until the context ends.
func (r *run) tell(ctx context.Context) {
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

// used is what the servers have used so far; nothing when they are not known.
func (r *run) used() usage.Usage {
	u, err := usage.Of(r.o.Servers)
	if err != nil { // one has ended, or was killed
		return usage.Usage{}
	}
	return u
}

func (r *run) fail(err error) {
	r.failed.Add(1)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.first == nil {
		r.first = err
	}
}

// close closes a publisher or consumer.
func (r *run) close(c interface{ Close(context.Context) }) {
	ctx, cancel := context.WithTimeout(context.Background(), r.o.Timeout)
	defer cancel()
	c.Close(ctx)
}
