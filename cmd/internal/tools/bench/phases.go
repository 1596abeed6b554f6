package bench

import (
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

// Timeouts of a run's phases: waiting for the last confirms, waiting for the next delivery, and
// publishing a backlog.
const (
	drainTimeout   = 30 * time.Second
	idleTimeout    = 10 * time.Second
	backlogTimeout = 5 * time.Minute
)

// traffic runs a benchmark in which publishers and consumers are active at the same time.
func (r *run) traffic(ctx context.Context, result *Result) error {
	kill, err := r.prepareKill(ctx)
	if err != nil {
		return err
	}
	stop, err := r.startConsumers(ctx)
	defer stop()
	if err != nil {
		return err
	}
	publishers, err := r.openPublishers(ctx)
	if err != nil {
		return err
	}
	var beside *neighbour
	if r.o.Neighbour != nil {
		beside, stop, err = r.startNeighbour(ctx)
		defer stop()
		if err != nil {
			r.closeAll(publishers)
			return err
		}
	}
	before, began := r.sampleUsage(), r.now()
	if r.o.Backlog > 0 {
		r.publishBacklog(ctx, publishers, result)
	} else {
		wait := r.startPublishers(ctx, publishers, r.o.Duration)
		kill()
		<-r.publishing.Done()
		result.Seconds = time.Duration(r.now() - began).Seconds()
		result.ConfirmedPerSecond = float64(r.confirmed.Load()) / result.Seconds
		result.ConsumedPerSecond = float64(r.consumed.Load()) / result.Seconds
		wait()
	}
	if beside != nil {
		if result.NeighbourPerSecond, err = beside.rate(ctx); err != nil {
			return err
		}
	}
	if r.o.Consumers > 0 && !r.o.AckEach {
		r.awaitDeliveries(ctx)
	}
	if r.o.Lasting {
		if err := r.o.Cluster.AwaitSnapshots(ctx); err != nil {
			return err
		}
	}
	result.Servers = r.serverUsage(before, r.sampleUsage(), time.Duration(r.now()-began))
	return nil
}

// drain publishes a backlog and then measures how fast it is consumed.
func (r *run) drain(ctx context.Context, result *Result) error {
	publishers, err := r.openPublishers(ctx)
	if err != nil {
		return err
	}
	r.publishBacklog(ctx, publishers, result)
	before, began := r.sampleUsage(), r.now()
	r.lastDelivery.Store(began)
	stop, err := r.startConsumers(ctx)
	defer stop()
	if err != nil {
		return err
	}
	r.awaitDeliveries(ctx)
	took := time.Duration(r.lastDelivery.Load() - began)
	result.Seconds = took.Seconds()
	if took > 0 {
		result.ConsumedPerSecond = float64(r.consumed.Load()) / result.Seconds
	}
	result.Servers = r.serverUsage(before, r.sampleUsage(), took)
	return nil
}

func (r *run) publishBacklog(ctx context.Context, publishers []Publisher, result *Result) {
	began := r.now()
	r.startPublishers(ctx, publishers, backlogTimeout)()
	if took := time.Duration(r.lastConfirm.Load() - began); took > 0 {
		result.Seconds = took.Seconds()
		result.ConfirmedPerSecond = float64(r.confirmed.Load()) / result.Seconds
	}
}

// startConsumers starts all consumers. The caller must call stop even if err is not nil.
func (r *run) startConsumers(ctx context.Context) (stop func(), err error) {
	consuming, cancel := context.WithCancel(ctx)
	var consumers sync.WaitGroup
	stop = func() {
		cancel()
		consumers.Wait()
	}
	for i := range r.o.Consumers {
		consume, err := r.openConsumer(ctx, i)
		if err != nil {
			return stop, err
		}
		consumers.Go(func() { consume(consuming) })
	}
	return stop, nil
}

// openPublishers connects all publishers. On error it closes the ones already connected.
func (r *run) openPublishers(ctx context.Context) ([]Publisher, error) {
	var all []Publisher
	for i := range r.o.Publishers {
		p, err := r.openPublisher(ctx, i)
		if err != nil {
			r.closeAll(all)
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

func (r *run) closeAll(publishers []Publisher) {
	for _, p := range publishers {
		r.close(p)
	}
}

// startPublishers starts the publishing phase and returns a function that waits for the last
// confirms.
func (r *run) startPublishers(ctx context.Context, all []Publisher, limit time.Duration) (wait func()) {
	var abandon context.CancelFunc
	r.publishing, r.endPublishing = context.WithTimeout(ctx, limit)
	r.draining, abandon = context.WithTimeout(ctx, limit+drainTimeout)
	r.lastConfirm.Store(r.now())
	var publishers sync.WaitGroup
	for i, p := range all {
		publishers.Go(func() { r.runPublisher(p, i) })
	}
	return func() {
		publishers.Wait()
		abandon()
		r.endPublishing()
	}
}

// awaitDeliveries waits until every confirmed message is delivered, or until no delivery has
// arrived for idleTimeout.
func (r *run) awaitDeliveries(ctx context.Context) {
	seen, since := r.consumed.Load(), time.Now()
	for {
		if r.totals().Lost == 0 || time.Since(since) > idleTimeout {
			return
		}
		if !poll.Sleep(ctx, 20*time.Millisecond) {
			return
		}
		if n := r.consumed.Load(); n != seen {
			seen, since = n, time.Now()
		}
	}
}
