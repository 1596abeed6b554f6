package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/delay"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
)

// Operations holds the measurements of a Pattern.
type Operations struct {
	Count     int64       `json:"count"`
	PerSecond float64     `json:"per_second"`
	LatencyMS Percentiles `json:"latency_ms"`
}

// patternRun is a run of a Pattern.
type patternRun struct {
	*run
	steps
	clients  []*waiter
	watchdog *time.Timer // cancels the run if a phase takes too long
	cancel   context.CancelCauseFunc

	latencies *hdrhistogram.Histogram // guarded by mu
	took      time.Duration
	used      usage.Usage // by the servers during that time
}

// runPattern measures a pattern. The first failure ends the run.
func (r *run) runPattern(ctx context.Context, s steps, result *Result) error {
	a, ok := r.o.Protocol.(*AMQP)
	if !ok || s.operate == nil {
		return fmt.Errorf("this protocol has no pattern %q", r.o.Pattern)
	}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	p := &patternRun{run: r, steps: s, cancel: cancel, latencies: newHistogram()}
	p.watchdog = time.AfterFunc(r.o.Timeout, func() { cancel(fmt.Errorf("timed out after %v", r.o.Timeout)) })
	defer p.watchdog.Stop()
	fetched := new(fetchedSet)
	for i := range r.o.Publishers {
		p.clients = append(p.clients, &waiter{ctx: ctx, tasks: &tasks, amqp: a, index: i, fetched: fetched,
			exchange: r.topology.Exchange, queue: r.topology.Queues[0], body: make([]byte, r.o.Size)})
	}
	if err := p.runPhases(); err != nil {
		if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
			return fmt.Errorf("%w: %w", cause, err)
		}
		return err
	}
	count := p.latencies.TotalCount()
	if count == 0 {
		return errors.New("no operation was measured; raise --duration or --rate")
	}
	result.Seconds = p.took.Seconds()
	result.Operations = &Operations{count, float64(count) / result.Seconds, percentiles(p.latencies)}
	if p.used.Processes > 0 {
		result.Servers = &ServerUsage{
			Processes:     p.used.Processes,
			CPUPerMessage: float64(p.used.CPU.Microseconds()) / float64(count),
			Cores:         p.used.CPU.Seconds() / result.Seconds,
			WrittenRatio:  float64(p.used.Written) / float64(count*int64(r.o.Size)),
			ResidentMiB:   float64(p.used.Resident) / (1 << 20),
		}
	}
	return nil
}

func (p *patternRun) runPhases() error {
	err := p.forEach(p.clients, 0, func(w *waiter) (err error) {
		if w.link, err = w.connect(w.index); err != nil || p.prepare == nil {
			return err
		}
		return p.prepare(w)
	})
	if err != nil {
		return err
	}
	filled := 0
	for p.took < p.o.Duration {
		limit := int64(math.MaxInt64)
		if p.growth < 0 { // the measurement pauses whenever the queue needs messages
			if err := p.forEach(p.clients[:1], 0, func(w *waiter) error { return w.fill(uint64(filled)) }); err != nil {
				return err
			}
			filled, limit = filled+fillMessages, fillMessages
		}
		if err := p.measure(limit); err != nil {
			return err
		}
	}
	length := filled + p.growth*int(p.latencies.TotalCount())
	return p.forEach(p.clients, 0, func(w *waiter) error {
		if err := w.awaitLength(length); err != nil || p.verify == nil {
			return err
		}
		return p.verify(w)
	})
}

// forEach runs a phase on the given clients at once, and returns the first error. The phase may
// exceed its planned duration by the request timeout.
func (p *patternRun) forEach(clients []*waiter, planned time.Duration, phase func(*waiter) error) (first error) {
	p.watchdog.Reset(planned + p.o.Timeout)
	var running sync.WaitGroup
	var once sync.Once
	for _, w := range clients {
		running.Go(func() {
			if err := phase(w); err != nil {
				once.Do(func() { first = err })
				p.cancel(first)
			}
		})
	}
	running.Wait()
	return first
}

// measure runs the clients for the rest of the duration, or for limit operations in total.
func (p *patternRun) measure(limit int64) error {
	var remaining atomic.Int64
	remaining.Store(limit)
	before, began, planned := p.sampleUsage(), time.Now(), p.o.Duration-p.took
	err := p.forEach(p.clients, planned, func(w *waiter) error {
		return p.repeat(w, began, began.Add(planned), &remaining)
	})
	p.took += time.Since(began)
	after := p.sampleUsage()
	p.used = usage.Usage{Processes: min(before.Processes, after.Processes), Resident: after.Resident,
		CPU: p.used.CPU + after.CPU - before.CPU, Written: p.used.Written + after.Written - before.Written}
	return err
}

// repeat runs one client's operations. With a rate, they follow a Poisson schedule that is the same
// in every run.
func (p *patternRun) repeat(w *waiter, start, end time.Time, remaining *atomic.Int64) error {
	timer, err := delay.NewTimer() // coarser timers would release independent clients together
	if err != nil {
		return err
	}
	defer timer.Close()
	random, due := rand.New(rand.NewPCG(1, uint64(w.index))), start
	for remaining.Add(-1) >= 0 {
		if p.o.Rate > 0 {
			seconds := min(random.ExpFloat64()*float64(len(p.clients))/p.o.Rate, end.Sub(due).Seconds()+1e-6)
			due = due.Add(time.Duration(seconds * float64(time.Second)))
			// The precise timer cannot be interrupted, so it covers at most a second.
			if long := time.Until(due) - time.Second; long > 0 && !poll.Sleep(w.ctx, long) {
				return w.ctx.Err()
			}
			timer.SleepUntil(due)
		}
		began := time.Now()
		if p.o.Rate > 0 && !due.Before(end) {
			break
		}
		if err := p.operate(w); err != nil {
			return err
		}
		latency := time.Since(began).Microseconds()
		p.confirmed.Add(1)
		p.mu.Lock()
		_ = p.latencies.RecordValue(min(latency, p.latencies.HighestTrackableValue()))
		p.mu.Unlock()
		if !time.Now().Before(end) {
			break
		}
	}
	return nil
}
