package flow

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// CheckInterval is the longest time between two checks of the watermarks.
	CheckInterval   = 100 * time.Millisecond
	reclaimInterval = 5 * time.Second
	// resumeDivisor sets the hysteresis of the memory alarm: it clears when usage is below the
	// watermark by 1/resumeDivisor of it, so that it does not toggle with every message.
	resumeDivisor = 32
)

// Watermarks configures a Controller. Its fields are those of broker.Watermarks, which documents
// them.
type Watermarks struct {
	MemoryUsed   func() uint64
	MaxMemory    uint64
	Unwritten    func() uint64
	MaxUnwritten uint64
	Taken        func() uint64
	DiskFree     func() (uint64, error)
	MinDiskFree  uint64
	Relieve      func() error
	Reclaim      func() error
	Budget       uint64
	Backlog      func() uint64
}

// pressure describes how close a node is to its watermarks.
type pressure struct {
	reason     string        // why publishes must be blocked; "" if they need not be
	low        Resources     // the resources whose watermark is exceeded
	near       bool          // some watermark is near
	nearMemory bool          // a memory watermark is near
	nearDisk   bool          // the disk watermark is near
	headroom   uint64        // bytes that may arrive within paceTime; valid only if a watermark is near
	interval   time.Duration // time until the next check; 0 means CheckInterval

	fullMemory bool   // MaxMemory is exceeded, even if cause is FullDisk; not reported
	cause      Cause  // of reason; not reported
	missing    uint64 // bytes to free until a disk alarm ends; not reported
	holding    string // see largestHolding.describe; not reported

	budget, backlog uint64 // see Watermarks; both are 0 if they are not reported
}

// add adds one memory watermark to the pressure and reports whether it is exceeded. The watermark
// is near if fewer than nearBy bytes are left. drainRate is the rate at which the usage is freed,
// in bytes per second. blocked says whether the alarm is already raised.
func (p *pressure) add(used, bound, nearBy uint64, drainRate float64, blocked bool) (above bool) {
	if blocked {
		bound -= bound / resumeDivisor
	}
	left := uint64(0)
	if used < bound {
		left = bound - used
	}
	if left < nearBy {
		allowed := left + uint64(drainRate*paceTime.Seconds()*2*float64(left)/float64(nearBy))
		if !p.near || allowed < p.headroom {
			p.headroom = allowed
		}
		p.near = true
	}
	return used > bound
}

// measure returns how close the node is to its watermarks. The argument was lists the resources
// whose alarm is already raised. A spare disk neither throttles nor blocks.
func (w *Watermarks) measure(t *usageRates, was Resources, spareDisk bool) (p pressure) {
	blocked := was&Memory != 0
	memory, unwritten := t.sample(w, time.Now())
	if w.MemoryUsed != nil && w.MaxMemory > 0 && p.add(t.memory.last, w.MaxMemory, w.MaxMemory/4, memory, blocked) {
		p.cause, p.fullMemory = FullMemory, true
		p.reason = fmt.Sprintf("messages and other objects use more than %d MiB of memory; free some or give the node more memory",
			w.MaxMemory>>20)
	}
	if w.Unwritten != nil && w.MaxUnwritten > 0 &&
		p.add(t.unwritten.last, w.MaxUnwritten, w.MaxUnwritten/2, unwritten, blocked) && p.reason == "" {
		p.cause = SlowDisk
		p.reason = fmt.Sprintf("messages arrive faster than the disk can write them; more than %d MiB are waiting to be written",
			w.MaxUnwritten>>20)
	}
	p.nearMemory = p.near
	if p.reason != "" {
		p.low = Memory
	}
	p.addDisk(w, was&Disk != 0, spareDisk)
	return p
}

// WatchWatermarks throttles, blocks and unblocks publishes until ctx ends. On the leader it also
// considers the pressure of the other voters.
func (c *Controller) WatchWatermarks(ctx context.Context) {
	w := &c.watermarks
	tick := time.NewTimer(0)
	defer tick.Stop()
	memory := reclaimer{log: c.log, resource: "memory", call: w.Relieve}
	disk := reclaimer{log: c.log, resource: "disk space", call: w.Reclaim}
	defer memory.wait()
	defer disk.wait()
	var rates usageRates
	for {
		own := c.measureLocal(&rates)
		c.nameHolding(&own)
		c.alarms.setLocal(own)
		c.updateBudgets()
		p := c.clusterPressure(own)
		if c.set(p.reason, p.low) {
			if p.reason != "" {
				c.log.Warn("publishes blocked by a resource alarm; consumers are not affected", "reason", p.reason)
			} else {
				c.log.Info("publishes unblocked")
			}
		}
		c.pacer.set(p.near, p.headroom)
		memory.runIf(own.nearMemory)
		disk.runIf(own.nearDisk)
		tick.Reset(cmp.Or(own.interval, CheckInterval))
		select {
		case <-tick.C:
		case <-c.recheck:
		case <-ctx.Done():
			c.set("", 0)
			c.pacer.set(false, 0)
			return
		}
	}
}

// reclaimer runs a function that frees a resource in the background, at most once per
// reclaimInterval and never concurrently. Not safe for concurrent use.
type reclaimer struct {
	log      *slog.Logger
	resource string
	call     func() error
	last     time.Time
	working  atomic.Bool
	work     sync.WaitGroup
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
			r.log.Warn("snapshot to free "+r.resource+" failed", "error", err)
		}
	})
}

func (r *reclaimer) wait() { r.work.Wait() }

const (
	// diskResumeDivisor sets the hysteresis of the disk alarm: it clears when the free space
	// exceeds the watermark by 1/diskResumeDivisor of it. The margin is large because each snapshot
	// temporarily uses space.
	diskResumeDivisor = 4
	// maxDiskRate is the assumed maximum rate at which a disk fills, in bytes per second. It
	// determines how soon the free space is checked again.
	maxDiskRate      = 1 << 30
	minCheckInterval = 5 * time.Millisecond
)

// addDisk adds the disk watermark to the pressure. blocked says whether the disk alarm is already
// raised.
func (p *pressure) addDisk(w *Watermarks, blocked, spare bool) {
	if w.DiskFree == nil || w.MinDiskFree == 0 {
		return
	}
	free, err := w.DiskFree()
	if err != nil {
		return
	}
	minFree := w.MinDiskFree
	if blocked {
		minFree += minFree / diskResumeDivisor
	}
	left := free - min(free, minFree)
	if p.interval = CheckInterval; left > 0 && left < maxDiskRate {
		p.interval = min(p.interval, max(time.Duration(left)*time.Second/maxDiskRate, minCheckInterval))
	}
	p.nearDisk = left < w.MinDiskFree
	if spare {
		if free < minFree && p.reason == "" {
			p.low = Disk
		}
		return
	}
	if p.nearDisk {
		if !p.near || left < p.headroom {
			p.headroom = left
		}
		p.near = true
	}
	if free >= minFree {
		return
	}
	p.reason = fmt.Sprintf("the disk has less than %d MiB free; consume messages, free up space or enlarge the disk",
		w.MinDiskFree>>20)
	p.low |= Disk
	p.cause, p.missing = FullDisk, w.MinDiskFree+w.MinDiskFree/diskResumeDivisor-free
}
