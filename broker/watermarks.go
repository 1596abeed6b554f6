package broker

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Watermarks are the memory and disk limits at which a node blocks publishes. Consumers are never
// blocked. Near a watermark, publishers that make queues grow are throttled first. A nil function
// or a zero limit disables the respective watermark.
type Watermarks struct {
	MemoryUsed func() uint64 // bytes
	MaxMemory  uint64
	// Unwritten returns the bytes of messages that stay in memory until a snapshot writes them to a
	// message file.
	Unwritten    func() uint64
	MaxUnwritten uint64
	// Taken returns the total bytes of messages received since the start. It is used to avoid
	// throttling traffic that does not accumulate.
	Taken       func() uint64
	DiskFree    func() (uint64, error) // bytes
	MinDiskFree uint64
	// Relieve is called near a memory watermark to take a snapshot, which moves message bodies out
	// of memory. It may block for a long time.
	Relieve func() error
	// Reclaim is called near the disk watermark to free the space of consumed messages. It may
	// block for a long time.
	Reclaim func() error
}

const (
	watermarkInterval = 100 * time.Millisecond
	reclaimInterval   = 5 * time.Second
	// resumeDivisor sets the hysteresis of the memory alarm: it clears when usage is below the
	// watermark by this fraction, so that it does not toggle with every message.
	resumeDivisor = 32
)

// pressure describes how close a node is to its watermarks.
type pressure struct {
	reason     string        // why publishes must be blocked; "" if they need not be
	low        string        // the resources whose watermark is exceeded
	near       bool          // some watermark is near
	nearMemory bool          // a memory watermark is near
	nearDisk   bool          // the disk watermark is near
	headroom   uint64        // bytes that may arrive within paceTime, if near
	interval   time.Duration // time until the next check; 0 means CheckInterval
}

// add adds one memory watermark to the pressure and reports whether it is exceeded. The watermark
// is near if fewer than nearBy bytes are left. drainRate is the rate at which the usage is freed,
// in bytes per second. blocked says whether the alarm is already raised.
func (l *pressure) add(used, bound, nearBy uint64, relief float64, blocked bool) (above bool) {
	if blocked {
		bound -= bound / resumeDivisor
	}
	left := uint64(0)
	if used < bound {
		left = bound - used
	}
	if left < nearBy {
		allowed := left + uint64(relief*paceTime.Seconds()*2*float64(left)/float64(nearBy))
		if !l.near || allowed < l.headroom {
			l.headroom = allowed
		}
		l.near = true
	}
	return used > bound
}

// measure returns the node's current pressure. was holds the resources whose alarm is already
// raised.
func (w *Watermarks) measure(t *usageRates, was string) (l pressure) {
	both := shortOf(true, true)
	blocked := was == lowMemory || was == both
	memory, unwritten := t.sample(w, time.Now())
	if w.MemoryUsed != nil && w.MaxMemory > 0 && l.add(t.memory.last, w.MaxMemory, w.MaxMemory/4, memory, blocked) {
		l.reason = fmt.Sprintf("messages use more than %d MiB of memory; consume messages or give the node more memory", w.MaxMemory>>20)
	}
	if w.Unwritten != nil && w.MaxUnwritten > 0 && l.add(t.unwritten.last, w.MaxUnwritten, w.MaxUnwritten/2, unwritten, blocked) && l.reason == "" {
		l.reason = fmt.Sprintf("messages arrive faster than the disk can write them; more than %d MiB are waiting to be written", w.MaxUnwritten>>20)
	}
	l.nearMemory = l.near
	if l.reason != "" {
		l.low = lowMemory
	}
	l.addDisk(w, was == lowDisk || was == both)
	return l
}

// WatchWatermarks throttles, blocks and unblocks publishes until ctx ends. On the leader it also
// considers the pressure of the other voters.
func (b *Broker) watchWatermarks(ctx context.Context) {
	w := &b.config.Watermarks
	tick := time.NewTimer(0)
	defer tick.Stop()
	memory := reclaimer{b: b, what: "memory", call: w.Relieve}
	disk := reclaimer{b: b, what: "disk space", call: w.Reclaim}
	defer memory.wait()
	defer disk.wait()
	var tides usageRates
	for {
		own := w.measure(&tides, b.alarms.localPressure().low)
		b.alarms.setLocal(own)
		l := b.clusterPressure(own)
		if b.flow.set(l.reason, l.low) {
			if l.reason != "" {
				b.log.Warn("publishes blocked by a resource alarm; consumers are not affected", "reason", l.reason)
			} else {
				b.log.Info("publishes unblocked")
			}
		}
		b.flow.pacing.set(l.near, l.headroom)
		memory.runIf(own.nearMemory)
		disk.runIf(own.nearDisk)
		tick.Reset(cmp.Or(own.interval, watermarkInterval))
		select {
		case <-tick.C:
		case <-ctx.Done():
			b.flow.set("", "")
			b.flow.pacing.set(false, 0)
			return
		}
	}
}

// reclaimer runs a function that frees a resource in the background, at most once per
// reclaimInterval and never concurrently. Not safe for concurrent use.
type reclaimer struct {
	b       *Broker
	what    string
	call    func() error
	last    time.Time
	working atomic.Bool
	work    sync.WaitGroup
}

func (r *reclaimer) runIf(needed bool) {
	if !needed || r.call == nil || time.Since(r.last) < reclaimInterval || r.working.Load() {
		return
	}
	r.last = time.Now()
	r.working.Store(true)
	r.work.Go(func() {
		defer r.working.Store(false)
		if err := r.call(); err != nil {
			r.b.log.Warn("a snapshot to free "+r.what+" failed", "error", err)
		}
	})
}

func (r *reclaimer) wait() { r.work.Wait() }
