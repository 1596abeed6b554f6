package chaos

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"
)

// minDuration is the shortest run that leaves time for a few faults.
const minDuration = 5 * time.Second

// The number of clients that publish, that poll with basic.get, and that create and delete queues.
const (
	numPublishers = 4
	numGetters    = 4
	numChurners   = 2
)

// Run injects faults for o.Duration, then heals the cluster, drains its queues and checks the
// history. Violations are listed in the report; an error means that the run could not be completed.
// All node processes that Run started have exited when it returns.
func Run(ctx context.Context, o Options) (report Report, err error) {
	if o.Duration < minDuration || o.Rate <= 0 {
		return report, fmt.Errorf("the duration must be at least %v and the rate must be above zero", minDuration)
	}
	if o.Target != nil {
		return runTarget(ctx, o)
	}
	if runtime.GOOS == "windows" {
		return report, errors.New("chaos cannot run its own cluster on Windows: it stops and pauses nodes with Unix signals")
	}
	r, err := open(ctx, o)
	if err != nil {
		return report, err
	}
	defer func() { report.Dir, err = r.close(ctx, err) }()
	before, err := r.cluster.resources(ctx, 0)
	if err != nil {
		return report, err
	}
	if err := r.declare(ctx); err != nil {
		return report, fmt.Errorf("declare queues: %w", err)
	}
	if err := r.declareStreams(ctx); err != nil {
		return report, fmt.Errorf("declare streams: %w", err)
	}
	if r.resumable, err = r.startResumable(ctx); err != nil {
		return report, err
	}
	if r.resumable != nil {
		defer r.resumable.Stop()
		defer context.AfterFunc(ctx, r.resumable.Stop)()
		r.injector.burst = r.resumable.Burst
	}
	if r.mqtt, err = r.startMQTT(ctx); err != nil {
		return report, err
	}
	if r.mqtt != nil {
		defer r.mqtt.Stop()
		r.injector.burst = func(d time.Duration) { r.resumable.Burst(d); r.mqtt.Burst(d) }
	}
	if r.streamProtocol, err = r.startStreamProtocol(ctx); err != nil {
		return report, err
	}
	if r.streamProtocol != nil {
		defer r.streamProtocol.Stop()
		others := r.injector.burst
		r.injector.burst = func(d time.Duration) { others(d); r.streamProtocol.Burst(d) }
	}
	if r.resuming, err = r.startNative(ctx); err != nil {
		return report, err
	}
	if r.resuming != nil {
		defer r.resuming.Stop()
		defer context.AfterFunc(ctx, r.resuming.Stop)()
		others := r.injector.burst
		r.injector.burst = func(d time.Duration) { others(d); r.resuming.Burst(d) }
		r.injector.freeze = r.resuming.Freeze
		r.resumable.StartWorkers() // they need the same feature level
	}
	if err := r.runWorkload(ctx, r.injector.nemesis, func(ctx context.Context) error { _, err := r.cluster.awaitHealthy(ctx, drainTimeout); return err }); err != nil {
		return report, err
	}
	r.reportError("", r.checkFullDiskCloses())
	r.reportError("", r.awaitResourcesReleased(ctx, before))
	r.reportError("", r.checkSnapshotFault())
	report = r.report(r.injector.nemesis)
	report.Streams = r.streamCounts()
	report.Stall, report.Survival = r.injector.stalls.summary(), r.survival
	return report, ctx.Err()
}

func (r *run) report(n *nemesis) Report {
	return Report{Result: r.finish(), Faults: n.counts, FirstDelivery: r.firstDeliveries.summary()}
}

// runWorkload runs the clients while n injects faults. It then waits until the cluster is healthy
// and drains the queues. All clients have disconnected when it returns.
func (r *run) runWorkload(ctx context.Context, n *nemesis, awaitHealthy func(context.Context) error) error {
	r.phases.begin(ctx)
	defer r.phases.end()
	for i := range numPublishers {
		r.start(&r.publishers, "publisher", i, (*agent).publish)
	}
	consumed := queueNames(r.queues, func(p queueSpec) bool { return p.consumed })
	for i, queue := range append(consumed, r.plainQueues()...) {
		r.start(&r.consumers, "consumer", i, func(a *agent) { a.consume(queue) })
	}
	for i := range numGetters {
		r.start(&r.publishers, "getter", i, (*agent).get)
	}
	for i := range numChurners {
		if !r.external {
			r.start(&r.publishers, "churner", i, (*agent).churn)
		}
	}
	r.start(&r.publishers, "prober", 1, (*agent).probe)
	if !r.external {
		for i := range r.protocols {
			r.start(&r.consumers, "waiter", i, func(a *agent) { a.consumeSteadily(awaitedQueue, new(gapMeter)) })
		}
		r.start(&r.publishers, "piler", int(r.Seed%2), func(a *agent) { a.cyclePiles(r.Backlog, min(r.Duration, maxPileHold)) })
	}
	r.startStreamClients()
	finishDriven := r.startDriven()

	faultCtx, cancel := context.WithTimeout(ctx, r.Duration)
	defer cancel()
	n.run(faultCtx)
	if n.err != nil || ctx.Err() != nil {
		return errors.Join(n.err, ctx.Err())
	}
	r.logf("all faults healed; %d messages confirmed so far", r.confirmed.Load())
	r.reportError("after healing: ", awaitHealthy(ctx))
	driven := finishDriven()
	r.stopPublishing()
	if !waitWithTimeout(&r.publishers, drainTimeout) {
		r.history.Violation("some publishes were still unanswered %v after healing", drainTimeout)
	}
	if r.resumable != nil { // only now, because the other publishers may saturate the cluster
		if r.resuming != nil {
			r.resuming.Finish()
		}
		mqtt, stream := r.finishMQTT(), r.finishStreamProtocol()
		var err error
		if r.survival, err = r.judgeConnections(r.resumable.Finish()); err != nil {
			return err
		}
		if ctx.Err() == nil { // an interrupted run has not drained its queues
			r.judgeNative()
		}
		r.judgeOthers("MQTT", mqtt)
		r.judgeOthers("stream protocol", stream)
		if r.Driver != nil {
			r.judgeOthers(r.Driver.Name, driven)
		}
	}
	r.drain(ctx)
	return ctx.Err()
}

// drain consumes all remaining messages, then checks that the queues are empty and that the nodes
// have the same state.
func (r *run) drain(ctx context.Context) {
	r.stopDisrupting()
	for i, queue := range queueNames(r.queues, func(p queueSpec) bool { return !p.consumed }) {
		r.start(&r.consumers, "keeper", i, func(a *agent) { a.consume(queue) })
	}
	r.reportError("", r.awaitDrained(ctx))
	for _, s := range r.streams {
		r.reportError("", r.finishStream(ctx, s))
	}
	if !r.external {
		r.reportError("", r.awaitTemporaryQueuesDeleted(ctx))
	}
	r.stopConsuming()
	r.consumers.Wait()
	if r.TLS {
		r.reportError("", r.checkAccessIsRestricted(ctx))
	}
	if !r.external {
		r.reportError("", r.compareStateHashes(ctx))
	}
}
