package dispatch

import (
	"maps"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// A reader is live while it reads only messages that arrived since it joined and keeps up with
// them. Any other reader replays. A replay would use all the CPU time and disk bandwidth that it can
// get, so the replays of a leadership share maxReplayReads concurrent reads, replayBytes for the
// sizes of their reads and, while clients publish, one rate limit. Each reader is exempt from that
// rate for catchUpFactor messages per new message of its stream, so that it gains on the publishers.
// Vhosts divide the rate equally, and take turns for the reads.

// replayLimits is what the replays of all streams share. The zero value is ready for use. Safe for
// concurrent use; mu is a leaf. Times count from Env.Began.
type replayLimits struct {
	once  sync.Once
	reads chan struct{} // has an element for each read in progress
	rate  int64         // cost per second

	readers atomic.Int64 // readers that replay

	mu        sync.Mutex
	published uint64                   // publishes of all clients at the last observation
	observed  time.Duration            // time of the last observation
	watching  bool                     // there has been an observation
	busyUntil time.Duration            // the rate applies until then
	booked    map[string]time.Duration // by vhost: its reads so far have used its share of the rate until then
	lines     map[string]*readLine     // by vhost, while it has readers in line
}

// readLine keeps a vhost's further readers from queuing for replayLimits.reads ahead of other vhosts.
type readLine struct {
	admitted chan struct{}
	readers  int
}

func (l *replayLimits) init() {
	l.once.Do(func() {
		l.reads, l.rate = make(chan struct{}, maxReplayReads), replayRatePerCPU*int64(runtime.GOMAXPROCS(0))
		l.booked, l.lines = map[string]time.Duration{}, map[string]*readLine{}
	})
}

// inTurn calls read as one of the concurrent reads, unless stopped or ended is closed first.
func (l *replayLimits) inTurn(vhost string, stopped, ended <-chan struct{}, read func()) {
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

func (l *replayLimits) countInLine(vhost string, change int) *readLine {
	l.mu.Lock()
	defer l.mu.Unlock()
	line := l.lines[vhost]
	if line == nil {
		line = &readLine{admitted: make(chan struct{}, maxReplayReads)}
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
func (l *replayLimits) share() readPlan {
	bytes := int(min(max(replayBytes/max(l.readers.Load(), 1), minReplayBytes), streamBatchBytes))
	return readPlan{count: min(bytes/messageBytes, ReadAheadCount), bytes: bytes, replay: true}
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
		clear(l.booked)
	}
	return max(l.busyUntil-now, 0)
}

// book charges a read to its vhost's share of the rate, and returns the time of that reader's next
// turn. A vhost's readers thus take turns in the order of their reads.
func (l *replayLimits) book(vhost string, cost int64, now time.Duration) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.booked[vhost] = max(l.booked[vhost], now-replaySlack)
	maps.DeleteFunc(l.booked, func(_ string, until time.Duration) bool { return until < now-replaySlack })
	l.booked[vhost] += time.Duration(cost*int64(time.Second)/l.rate) * time.Duration(len(l.booked))
	return l.booked[vhost]
}

// replayPace is one reader's use of the replayLimits. Only its goroutine uses it.
type replayPace struct {
	end     uint64        // the stream's next sequence at the last call of plan; 0 before the first
	exempt  uint64        // messages that the reader may read regardless of the rate
	turn    time.Duration // earliest time of its next read at the rate
	counted bool          // the reader counts towards replayLimits.readers
}

// count records whether the reader replays. It must be called with false when the reader ends.
func (p *replayPace) count(l *replayLimits, replays bool) {
	if replays && !p.counted {
		l.readers.Add(1)
	} else if !replays && p.counted {
		l.readers.Add(-1)
	}
	p.counted = replays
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
	behind := end - min(next, end)
	p.count(l, behind > p.exempt)
	switch {
	case behind == 0:
		return readPlan{}
	case behind <= p.exempt:
		return readPlan{count: ReadAheadCount, bytes: streamBatchBytes}
	}
	l.init()
	plan := l.share()
	switch busy := l.observe(published, now); {
	case busy == 0:
		p.turn = 0
	case p.exempt >= pacedCount:
		plan.count = min(plan.count, int(p.exempt))
	case now >= p.turn:
		plan.count, plan.bytes, plan.charged = min(plan.count, pacedCount), min(plan.bytes, pacedBytes), true
	default:
		return readPlan{wait: min(p.turn-now, busy)}
	}
	return plan
}

// record accounts for a planned read of some messages, at a cost in the unit of the rate.
func (p *replayPace) record(l *replayLimits, vhost string, plan readPlan, messages uint64, cost int64, now time.Duration) {
	if plan.charged {
		p.turn = l.book(vhost, cost, now)
	} else {
		p.exempt -= min(p.exempt, messages)
	}
}
