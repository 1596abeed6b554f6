package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
)

const (
	// probePause is the time between a confirm and the probe's next publish. The probe can
	// underestimate a stall by this much. A shorter pause would raise the baseline and its noise.
	probePause = 25 * time.Millisecond

	// The nodes are idle if together they use less than 1/idleDivisor of a core beyond the baseline.
	idleDivisor = 10

	// maxSettleWindows bounds the wait for idle nodes, so that a constant load does not hang a run.
	maxSettleWindows = 400

	// calibrationWindows is the length of a sample of the baseline.
	calibrationWindows = 2

	// repeatFor is the total time of a case's samples after which no further one is taken.
	repeatFor = 2 * time.Second
)

// sample is the cost of one operation.
type sample struct {
	cpu     time.Duration // of all nodes, less the baseline
	elapsed time.Duration
	peak    int64         // the largest resident set size of any node, in bytes
	growth  int64         // the most by which any node's peak exceeds its size at the start
	stall   time.Duration // the probe's worst confirm latency; 0 if there was no probe
	probes  int64         // the number of the probe's publishes
	note    string
}

// combine returns the mean of the times and the maximum of the rest, with the last note.
func combine(samples ...sample) (all sample) {
	for _, s := range samples {
		all.cpu += s.cpu / time.Duration(len(samples))
		all.elapsed += s.elapsed / time.Duration(len(samples))
		all.peak, all.growth, all.stall = max(all.peak, s.peak), max(all.growth, s.growth), max(all.stall, s.stall)
		all.note = s.note
	}
	return all
}

// repeat combines up to c.rounds samples.
func (c *cluster) repeat(take func() (sample, error)) (sample, error) {
	var samples []sample
	for total := time.Duration(0); len(samples) < c.rounds && total < repeatFor; {
		s, err := take()
		if err != nil {
			return s, err
		}
		samples, total = append(samples, s), total+s.elapsed
	}
	return combine(samples...), nil
}

// probe is the unrelated publisher. It keeps one small message in flight.
type probe struct {
	published atomic.Int64
	worst     time.Duration // valid once run has returned
}

// run publishes until stop is closed, and at least once.
func (p *probe) run(ctx context.Context, ch *client.Channel, stop <-chan struct{}) error {
	for {
		began := time.Now()
		_, err := ch.Publish(ctx, "", probeQueue, client.Message{Body: []byte("probe"), Mandatory: true})
		p.worst = max(p.worst, time.Since(began))
		if err != nil {
			return fmt.Errorf("the unrelated publisher: %w", err)
		}
		p.published.Add(1)
		select {
		case <-stop:
			return nil
		case <-time.After(probePause):
		}
	}
}

// calibrate measures the baseline: the CPU time of the cluster while it serves only the probe. It
// runs before each case, because new nodes and a busy machine are slower. The lower of two samples
// counts, which leaves out periodic work.
func (c *cluster) calibrate(ctx context.Context) error {
	c.probeCost = 0
	var costs [2]time.Duration
	for i := range costs {
		s, err := c.measureRead(ctx, func(ctx context.Context) error { return pause(ctx, calibrationWindows*c.window) })
		if err != nil {
			return err
		}
		costs[i] = s.cpu / time.Duration(s.probes)
	}
	c.probeCost = min(costs[0], costs[1])
	return nil
}

// netCPU returns the nodes' CPU time so far, less the baseline for the publishes of a probe.
func (c *cluster) netCPU(p *probe) (time.Duration, error) {
	u, err := usage.Of(c.pids())
	return u.CPU - c.probeCost*time.Duration(p.published.Load()), err
}

func (c *cluster) pids() (all []int) {
	for _, p := range c.nodes.Processes() {
		all = append(all, p.PID())
	}
	return all
}

// settle waits until the nodes have been idle for a window.
func (c *cluster) settle(ctx context.Context, p *probe) error {
	for range maxSettleWindows {
		before, errBefore := c.netCPU(p)
		errPause := pause(ctx, c.window)
		after, errAfter := c.netCPU(p)
		if err := errors.Join(errBefore, errPause, errAfter); err != nil || after-before < c.window/idleDivisor {
			return err
		}
	}
	return nil
}

// measureRead measures an operation whose work ends when it returns.
func (c *cluster) measureRead(ctx context.Context, op step) (sample, error) {
	return c.measure(ctx, op, func(context.Context, *probe) error { return nil })
}

// measureChange measures an operation, and the work that followers and background jobs do after it.
func (c *cluster) measureChange(ctx context.Context, op step) (sample, error) {
	return c.measure(ctx, op, c.settle)
}

// measure waits for idle nodes, and then runs op and finish beside the probe.
func (c *cluster) measure(ctx context.Context, op step, finish func(context.Context, *probe) error) (s sample, err error) {
	var p probe
	if err := c.settle(ctx, &p); err != nil {
		return s, err
	}
	resident, errReset := c.resetPeaks()
	before, errBefore := c.netCPU(&p)
	if err := errors.Join(errReset, errBefore); err != nil {
		return s, err
	}

	var probing sync.WaitGroup
	var errProbe error
	stop := make(chan struct{}) // closed when the measurement ends
	probing.Go(func() { errProbe = p.run(ctx, c.probe, stop) })
	began := time.Now()
	err = op(ctx)
	s.elapsed = time.Since(began)
	if err == nil {
		err = finish(ctx, &p)
	}
	close(stop)
	probing.Wait()

	after, errAfter := c.netCPU(&p)
	s.cpu, s.stall, s.probes = max(after-before, 0), p.worst, p.published.Load()
	return s, errors.Join(err, errProbe, errAfter, c.readPeaks(&s, resident))
}

// resetPeaks resets each node's peak memory, and returns its resident set size.
func (c *cluster) resetPeaks() (resident [clusterSize]int64, err error) {
	for node, pid := range c.pids() {
		if err := usage.ResetPeak(pid); err != nil {
			return resident, err
		}
		if resident[node], err = usage.Peak(pid); err != nil {
			return resident, err
		}
	}
	return resident, nil
}

// readPeaks sets the memory figures of a sample, given each node's size at its start.
func (c *cluster) readPeaks(s *sample, resident [clusterSize]int64) error {
	for node, pid := range c.pids() {
		peak, err := usage.Peak(pid)
		if err != nil {
			return err
		}
		s.peak, s.growth = max(s.peak, peak), max(s.growth, peak-resident[node])
	}
	return nil
}
