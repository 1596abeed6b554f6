// Package replay paces the readers of streams that are behind.
//
// A reader is live while it reads only messages that arrived since it joined and keeps up with them.
// Any other reader replays. A replay would use all the CPU time and disk bandwidth that it can get, so
// replays share MaxReads concurrent reads, totalBytes for the sizes of their reads and, while clients
// publish, one rate limit. Each reader is exempt from that rate for catchUpFactor messages per new
// message of its stream, so that it gains on the publishers. Vhosts divide the rate equally, and take
// turns for the reads.
package replay

import (
	"cmp"
	"maps"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	MaxReads   = 4           // concurrent reads
	RatePerCPU = 32 << 20    // cost per second; readers scale their costs to it
	BusyTime   = time.Second // how long the rate applies after a publish

	totalBytes    = 8 << 20              // bodies in one read of each replay together
	minBytes      = 8 << 10              // least share of that
	catchUpFactor = 2                    // exempt messages for each new one
	slack         = 2 * time.Millisecond // lateness of a timer that the next reads make up for
)

// Sizes describes the reads of one kind of reader.
type Sizes struct {
	Count, Bytes           int    // limits of a read
	PacedCount, PacedBytes int    // likewise at the rate
	MessageBytes           int    // what each message takes of a read's share of totalBytes
	MaxExempt              uint64 // exempt messages that a reader can save up
}

// Limits is what the replays of all streams share. The zero value is ready for use. Safe for
// concurrent use; mu is a leaf. All callers count times from the same start.
type Limits struct {
	Rate int64 // cost per second; 0 selects RatePerCPU for each CPU

	once  sync.Once
	reads chan struct{} // has an element for each read in progress

	readers atomic.Int64 // readers that replay

	mu        sync.Mutex
	published uint64                   // publishes of all clients at the last observation
	observed  time.Duration            // time of the last observation
	watching  bool                     // there has been an observation
	busyUntil time.Duration            // the rate applies until then
	booked    map[string]time.Duration // by vhost: its reads so far have used its share of the rate until then
	lines     map[string]*readLine     // by vhost, while it has readers in line
}

// readLine keeps a vhost's further readers from queuing for Limits.reads ahead of other vhosts.
type readLine struct {
	admitted chan struct{}
	readers  int
}

func (l *Limits) init() {
	l.once.Do(func() {
		l.reads, l.Rate = make(chan struct{}, MaxReads), cmp.Or(l.Rate, RatePerCPU*int64(runtime.GOMAXPROCS(0)))
		l.booked, l.lines = map[string]time.Duration{}, map[string]*readLine{}
	})
}

// Readers returns the number of readers that replay.
func (l *Limits) Readers() int64 { return l.readers.Load() }

// InTurn calls read as one of the concurrent reads, unless stopped or ended is closed first.
func (l *Limits) InTurn(vhost string, stopped, ended <-chan struct{}, read func()) {
	l.init()
	line := l.countInLine(vhost, 1)
	defer l.countInLine(vhost, -1)
	for _, slots := range [...]chan struct{}{line.admitted, l.reads} {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		case <-stopped:
			return
		case <-ended:
			return
		}
	}
	read()
}

func (l *Limits) countInLine(vhost string, change int) *readLine {
	l.mu.Lock()
	defer l.mu.Unlock()
	line := l.lines[vhost]
	if line == nil {
		line = &readLine{admitted: make(chan struct{}, MaxReads)}
		l.lines[vhost] = line
	}
	line.readers += change
	if line.readers == 0 {
		delete(l.lines, vhost)
	}
	return line
}

// share returns the plan of a replay's read without the rate. A read passes through its connection's
// output buffer, which does not shrink, so the read size decreases with the number of replays.
func (l *Limits) share(s *Sizes) Plan {
	bytes := int(min(max(totalBytes/max(l.readers.Load(), 1), minBytes), int64(s.Bytes)))
	return Plan{Count: min(bytes/s.MessageBytes, s.Count), Bytes: bytes, Replay: true}
}

// Observe takes the number of publishes so far, and returns for how much longer the rate applies.
// Publishes since an observation older than BusyTime may be as old, and do not count.
func (l *Limits) Observe(published uint64, now time.Duration) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if published > l.published && l.watching && now-l.observed <= BusyTime {
		l.busyUntil = now + BusyTime
	}
	l.published, l.observed, l.watching = max(l.published, published), max(l.observed, now), true
	if now >= l.busyUntil {
		clear(l.booked)
	}
	return max(l.busyUntil-now, 0)
}

// book charges a read to its vhost's share of the rate, and returns the time of that reader's next
// turn. A vhost's readers thus take turns in the order of their reads.
func (l *Limits) book(vhost string, cost int64, now time.Duration) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.booked[vhost] = max(l.booked[vhost], now-slack)
	maps.DeleteFunc(l.booked, func(_ string, until time.Duration) bool { return until < now-slack })
	l.booked[vhost] += time.Duration(cost*int64(time.Second)/l.Rate) * time.Duration(len(l.booked))
	return l.booked[vhost]
}

// Pace is one reader's use of the Limits. Only its goroutine uses it.
type Pace struct {
	Sizes *Sizes

	end     uint64        // the stream's next sequence at the last call of Plan; 0 before the first
	exempt  uint64        // messages that the reader may read regardless of the rate
	turn    time.Duration // earliest time of its next read at the rate
	counted bool          // the reader counts towards Limits.readers
}

// Count records whether the reader replays. It must be called with false when the reader ends.
func (p *Pace) Count(l *Limits, replays bool) {
	if replays && !p.counted {
		l.readers.Add(1)
	} else if !replays && p.counted {
		l.readers.Add(-1)
	}
	p.counted = replays
}

// Plan says how a reader may read next.
type Plan struct {
	Count, Bytes int           // limits of the read; 0 if the reader must wait
	Wait         time.Duration // how long, unless messages arrive; 0 if there is nothing to read
	Replay       bool          // the read counts towards MaxReads
	charged      bool          // the read counts towards the rate
}

// Plan decides on a read from the sequence next. end is the stream's next sequence, and published
// counts the publishes of all clients.
func (p *Pace) Plan(l *Limits, next, end, published uint64, now time.Duration) Plan {
	if p.end != 0 && end > p.end {
		p.exempt = min(p.exempt+catchUpFactor*(end-p.end), p.Sizes.MaxExempt)
	}
	p.end = end
	behind := end - min(next, end)
	p.Count(l, behind > p.exempt)
	switch {
	case behind == 0:
		return Plan{}
	case behind <= p.exempt:
		return Plan{Count: p.Sizes.Count, Bytes: p.Sizes.Bytes}
	}
	l.init()
	plan := l.share(p.Sizes)
	switch busy := l.Observe(published, now); {
	case busy == 0:
		p.turn = 0
	case p.exempt >= uint64(p.Sizes.PacedCount):
		plan.Count = min(plan.Count, int(p.exempt))
	case now >= p.turn:
		plan.Count, plan.Bytes, plan.charged = min(plan.Count, p.Sizes.PacedCount), min(plan.Bytes, p.Sizes.PacedBytes), true
	default:
		return Plan{Wait: min(p.turn-now, busy)}
	}
	return plan
}

// Record accounts for a planned read of some messages, at a cost in the unit of the rate.
func (p *Pace) Record(l *Limits, vhost string, plan Plan, messages uint64, cost int64, now time.Duration) {
	if plan.charged {
		p.turn = l.book(vhost, cost, now)
	} else {
		p.exempt -= min(p.exempt, messages)
	}
}
