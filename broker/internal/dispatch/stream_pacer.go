package dispatch

import (
	"runtime"
	"sync"
	"time"
)

// A reader is live while it reads only messages that arrived since it joined and keeps up with
// them. Any other reader replays. A replay would use all the CPU time and disk bandwidth that it can
// get, so the replays of a leadership share maxReplayReads concurrent reads and, while clients
// publish, one rate limit. Each reader is exempt from that rate for catchUpFactor messages per new
// message of its stream, so that it always gains on the publishers.

// replayLimits is what the replays of all streams share. The zero value is ready for use. Safe for
// concurrent use; mu is a leaf. Times count from Env.Began.
type replayLimits struct {
	once  sync.Once
	reads chan struct{} // has an element for each read in progress
	rate  int64         // cost per second

	mu        sync.Mutex
	published uint64        // publishes of all clients at the last observation
	observed  time.Duration // time of the last observation
	watching  bool          // there has been an observation
	busyUntil time.Duration // the rate applies until then
	booked    time.Duration // the reads so far have used the rate until then
}

func (l *replayLimits) init() {
	l.once.Do(func() {
		l.reads, l.rate = make(chan struct{}, maxReplayReads), replayRatePerCPU*int64(runtime.GOMAXPROCS(0))
	})
}

// observe takes the number of publishes so far, and returns for how much longer the rate applies.
// Publishes since an observation older than busyTime may be as old, and do not count.
func (l *replayLimits) observe(published uint64, now time.Duration) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if published > l.published && l.watching && now-l.observed <= busyTime {
		l.busyUntil = now + busyTime
	}
	l.published, l.observed, l.watching = max(l.published, published), max(l.observed, now), true
	if now >= l.busyUntil {
		l.booked = 0
	}
	return max(l.busyUntil-now, 0)
}

// book charges a read to the rate, and returns the time of that reader's next turn. Readers thus
// take turns in the order of their reads.
func (l *replayLimits) book(cost int64, now time.Duration) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.booked = max(l.booked, now-replaySlack) + time.Duration(cost*int64(time.Second)/l.rate)
	return l.booked
}

// replayPace is one reader's use of the replayLimits. Only its goroutine uses it.
type replayPace struct {
	end    uint64        // the stream's next sequence at the last call of plan; 0 before the first
	exempt uint64        // messages that the reader may read regardless of the rate
	turn   time.Duration // earliest time of its next read at the rate
}

// readPlan says how a reader may read next.
type readPlan struct {
	count, bytes int           // limits of the read; 0 if the reader must wait
	wait         time.Duration // how long, unless messages arrive; 0 if there is nothing to read
	replay       bool          // the read counts towards maxReplayReads
	charged      bool          // the read counts towards the rate
}

// plan decides on a read from the sequence next. end is the stream's next sequence, and published
// counts the publishes of all clients.
func (p *replayPace) plan(l *replayLimits, next, end, published uint64, now time.Duration) readPlan {
	if p.end != 0 && end > p.end {
		p.exempt = min(p.exempt+catchUpFactor*(end-p.end), maxExempt)
	}
	p.end = end
	full := readPlan{count: ReadAheadCount, bytes: streamBatchBytes}
	switch {
	case next >= end:
		return readPlan{}
	case p.exempt >= end-next:
		return full
	}
	l.init()
	full.replay = true
	switch busy := l.observe(published, now); {
	case busy == 0:
		p.turn = 0
		return full
	case p.exempt >= pacedCount:
		full.count = min(full.count, int(p.exempt))
		return full
	case now >= p.turn:
		return readPlan{count: pacedCount, bytes: pacedBytes, replay: true, charged: true}
	default:
		return readPlan{wait: min(p.turn-now, busy)}
	}
}

// record accounts for a planned read of some messages, at a cost in the unit of the rate.
func (p *replayPace) record(l *replayLimits, plan readPlan, messages uint64, cost int64, now time.Duration) {
	if plan.charged {
		p.turn = l.book(cost, now)
	} else {
		p.exempt -= min(p.exempt, messages)
	}
}
