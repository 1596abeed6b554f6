// Package otlp sends the broker's spans to an OpenTelemetry collector, as protobuf over HTTP.
package otlp

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
)

const (
	batchDelay   = 200 * time.Millisecond // how long the first span of a batch waits for others
	minBackoff   = time.Second
	maxBackoff   = 30 * time.Second // also limits Retry-After
	flushTimeout = time.Second
	logInterval  = time.Minute     // between warnings of one kind
	dropsShown   = 5 * time.Minute // how long a drop is reported as a problem
)

// Exporter buffers spans and sends them in batches. Its methods are safe for concurrent use.
type Exporter struct {
	collector *Collector
	log       *slog.Logger
	added     chan struct{}        // capacity 1
	warned    map[string]time.Time // by message; owned by Run

	mu                sync.Mutex
	buffer            buffer
	exported, dropped uint64
	outage            string // why a batch awaits another attempt, or ""
	dropCause         string
	droppedAt         time.Time
}

// New returns an Exporter, which sends nothing until Run is called.
func New(c *Collector, log *slog.Logger) *Exporter {
	return &Exporter{collector: c, log: log, added: make(chan struct{}, 1),
		warned: map[string]time.Time{}, buffer: buffer{vhosts: map[string]*backlog{}}}
}

// Export buffers a span. It never waits for the collector.
func (e *Exporter) Export(s broker.Span) {
	sanitize(&s)
	e.mu.Lock()
	e.countDrops(e.buffer.add(&s), "the buffer was full")
	e.mu.Unlock()
	select {
	case e.added <- struct{}{}:
	default:
	}
}

// countDrops needs e.mu.
func (e *Exporter) countDrops(n int, cause string) {
	if n > 0 {
		e.dropped += uint64(n)
		e.dropCause, e.droppedAt = cause, time.Now()
	}
}

// Run sends spans until ctx ends, and then the remaining ones for at most flushTimeout.
func (e *Exporter) Run(ctx context.Context, from Source) {
	defer e.collector.transport.CloseIdleConnections()
	requests, abort := context.WithCancel(context.WithoutCancel(ctx))
	var deadline sync.WaitGroup
	defer deadline.Wait()
	deadline.Go(func() {
		<-ctx.Done()
		pause(requests, flushTimeout)
		abort()
	})
	defer abort()

	for last := false; !last; {
		select {
		case <-e.added:
			pause(ctx, batchDelay)
		case <-ctx.Done():
			last = true
		}
		for more := true; more; {
			e.mu.Lock()
			batch := e.buffer.take()
			more = e.buffer.bytes > 0
			e.mu.Unlock()
			if len(batch) > 0 && !e.deliver(ctx, requests, encode(batch, from), len(batch)) {
				e.log.Warn("spans were not exported before shutdown")
				return
			}
		}
	}
}

// deliver sends a batch until the collector accepts or refuses it. It returns false if an attempt
// fails after ctx has ended. Only the end of requests interrupts an attempt.
func (e *Exporter) deliver(ctx, requests context.Context, body []byte, spans int) bool {
	for backoff := minBackoff; ; backoff = min(2*backoff, maxBackoff) {
		r := e.collector.send(requests, body, spans)
		e.record(r, spans)
		if !r.retry || ctx.Err() != nil {
			return !r.retry
		}
		pause(ctx, max(backoff-rand.N(backoff/4), min(r.retryAfter, maxBackoff)))
	}
}

func (e *Exporter) record(r result, spans int) {
	message := "the OpenTelemetry collector is unavailable"
	e.mu.Lock()
	if r.retry {
		e.outage = r.cause
	} else {
		e.outage, message = "", "spans were dropped"
		e.exported += uint64(spans - r.rejected)
		e.countDrops(r.rejected, r.cause)
	}
	e.mu.Unlock()
	if r.cause != "" && time.Since(e.warned[message]) >= logInterval {
		e.warned[message] = time.Now()
		e.log.Warn(message, "collector", e.collector.url.Host, "reason", r.cause, "detail", r.detail)
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// Counts returns how many spans the collector has accepted, and how many were dropped. e may be nil.
func (e *Exporter) Counts() (exported, dropped uint64) {
	if e == nil {
		return 0, 0
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.exported, e.dropped
}

// Problems reports an outage and recent drops. Anonymous clients may read them, so they hold neither
// the collector's address nor its text. e may be nil.
func (e *Exporter) Problems() (list []nodeinfo.Problem) {
	if e == nil {
		return nil
	}
	add := func(summary string) {
		list = append(list, nodeinfo.Problem{Summary: summary, Runbook: "spans-are-not-exported",
			Advice: "check the collector, the --otlp-* settings and the node's log; messages are not affected"})
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.outage != "" {
		add("the OpenTelemetry collector is unavailable: " + e.outage)
	}
	if time.Since(e.droppedAt) < dropsShown {
		add("OpenTelemetry spans were dropped recently: " + e.dropCause)
	}
	return list
}
