// Package chaos tests a cluster of real processes: clients of both protocols work on it while nodes are killed, paused and
// cut off, and what they saw is checked against what Warren promises.
package chaos

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"time"
)

// minDuration leaves time for a few faults.
const minDuration = 5 * time.Second

// How many publish, take single messages, and have queues come and go.
const (
	publishers = 4
	getters    = 4
	churners   = 2
)

// Run does harm for some time, then heals, drains and checks. An error means that it could not; what it found is in the
// report. All processes have ended when it returns.
func Run(ctx context.Context, o Options) (report Report, err error) {
	if o.Duration < minDuration || o.Rate <= 0 {
		return report, fmt.Errorf("a run takes at least %v, and publishes", minDuration)
	}
	if o.Target != nil {
		return runAgainst(ctx, o)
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
	if err := r.work(ctx, r.harm.nemesis, func(ctx context.Context) error { _, err := r.cluster.whole(ctx, drainWithin); return err }); err != nil {
		return report, err
	}
	r.note("", r.released(ctx, before))
	report = r.report(r.harm.nemesis)
	report.Standstill = r.harm.standstills.spread()
	return report, ctx.Err()
}

func (r *run) report(n *nemesis) Report {
	return Report{Finding: r.finding(), Faults: n.did, FirstDelivery: r.waits.spread()}
}

// work lets clients work while the nemesis does harm, waits until the cluster is whole and drains it. No client is connected
// when it returns.
func (r *run) work(ctx context.Context, n *nemesis, whole func(context.Context) error) error {
	r.phases.begin(ctx)
	defer r.phases.end()
	for i := range publishers {
		r.start(&r.publishers, "publisher", i, (*agent).publish)
	}
	consumed := those(r.plans, func(p plan) bool { return p.consumed })
	for i, queue := range append(consumed, r.plain()...) {
		r.start(&r.consumers, "consumer", i, func(a *agent) { a.consume(queue) })
	}
	for i := range getters {
		r.start(&r.publishers, "getter", i, (*agent).get)
	}
	for i := range churners {
		if !r.foreign {
			r.start(&r.publishers, "churner", i, (*agent).churn)
		}
	}
	r.start(&r.publishers, "prober", 1, (*agent).probe)

	harming, cancel := context.WithTimeout(ctx, r.Duration)
	defer cancel()
	n.run(harming)
	if n.err != nil || ctx.Err() != nil {
		return errors.Join(n.err, ctx.Err())
	}
	r.say("all is healed; %d messages are confirmed so far", r.confirmed.Load())
	r.note("after the heal: ", whole(ctx))
	r.stopProducing()
	if !ends(&r.publishers, drainWithin) {
		r.history.Violation("publishes had no outcome %v after the heal", drainWithin)
	}
	r.drain(ctx)
	return ctx.Err()
}

// drain consumes everything and checks that nothing is left, and that the nodes agree.
func (r *run) drain(ctx context.Context) {
	r.calmDown()
	for i, queue := range those(r.plans, func(p plan) bool { return !p.consumed }) {
		r.start(&r.consumers, "keeper", i, func(a *agent) { a.consume(queue) })
	}
	r.note("", r.drained(ctx))
	if !r.foreign {
		r.note("", r.cleared(ctx))
	}
	r.stopConsuming()
	r.consumers.Wait()
	if !r.foreign {
		r.note("", r.agree(ctx))
	}
}
