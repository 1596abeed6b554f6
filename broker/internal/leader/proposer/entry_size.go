package proposer

import (
	"slices"
	"time"
)

const (
	// lightWindow is how long entries stay short after a light client has waited for one.
	lightWindow = 250 * time.Millisecond
	// entryTimeFactor is the commit time of a short entry, as a multiple of that of a small one. Its
	// inverse is the share of the time that bulk traffic loses to the fixed cost of entries.
	entryTimeFactor = 4
	// minEntryTime keeps fast machines from giving up throughput for latency that few would notice.
	minEntryTime = 4 * time.Millisecond
	// minEntryBytes is the lowest limit on a short entry.
	minEntryBytes = TurnBytes
	// Every probeInterval-th short entry has only light queues, so that the fixed cost stays known.
	probeInterval = 32
	// limitSmoothing is about how many entries the limit takes to follow a change. A snapshot slows
	// several entries whatever their size, and shrinking those would only lose throughput.
	limitSmoothing = 16
	// Light queues may add 1/lightShare of a full entry to a short one, outside their turns.
	lightShare = 32
)

// entrySize decides how large an entry may be; see the package comment. Guarded by the proposer's mu.
type entrySize struct {
	waiter     *Queue // the light queue that last waited for an entry
	waitedAt   time.Time
	lastBulkAt time.Time // the latest bulkAt of any queue

	limit  int // bytes that commit in the target time
	weight int // of limit, in entries; below limitSmoothing only at first

	// The commit times of the latest small entries. The shortest met the least competition for CPUs.
	samples  [32]time.Duration
	sampled  int
	unprobed int // short entries since the last with only light queues
}

// noteLoad records whether a queue has much in flight.
func (s *entrySize) noteLoad(q *Queue, now time.Time) {
	if q.bytes > TurnBytes || q.unconfirmed >= bulkUnconfirmed {
		q.bulkAt, s.lastBulkAt = now, now
	}
}

// isLight reports whether the queue has had little in flight for a while. The caller holds mu.
func (q *Queue) isLight(now time.Time) bool { return q.priority || now.Sub(q.bulkAt) > activityWindow }

// noteWait records that a client waits for a command of the queue.
func (s *entrySize) noteWait(q *Queue, now time.Time) {
	if q.isLight(now) {
		s.waiter, s.waitedAt = q, now
	}
}

// isShort reports whether light and bulk traffic share the log. The first publishes of bulk traffic
// look light, so the waiter is judged again.
func (s *entrySize) isShort(now time.Time) bool {
	return now.Sub(s.lastBulkAt) < activityWindow && now.Sub(s.waitedAt) < lightWindow && s.waiter.isLight(now)
}

// noteCommit adjusts the limit to the commit time of an entry that was applied at now.
func (s *entrySize) noteCommit(pr *proposal, now time.Time) {
	took := max(now.Sub(pr.proposed), time.Microsecond)
	if pr.bytes <= minEntryBytes {
		s.samples[s.sampled%len(s.samples)] = took
		s.sampled++
	}
	if !pr.shortened {
		return
	}
	fixedCost := slices.Min(s.samples[:min(max(s.sampled, 1), len(s.samples))])
	target := max(entryTimeFactor*fixedCost, minEntryTime)
	fitting := float64(pr.bytes) * target.Seconds() / took.Seconds()
	if took < target { // it may have ended early because the next command was large
		fitting = max(fitting, float64(s.limit))
	}
	s.weight = min(s.weight+1, limitSmoothing)
	s.limit += (int(min(fitting, float64(4*max(pr.bytes, s.limit)))) - s.limit) / s.weight
}

// cutShort fills a short entry. The caller holds mu.
func (p *Proposer) cutShort(e *entry, now time.Time) {
	p.unprobed++
	if p.unprobed >= probeInterval {
		p.addLight(e, now)
		if len(e.commands) > 0 {
			p.unprobed = 0
			return
		}
	}
	e.maxBytes = min(max(p.limit, minEntryBytes), p.options.EntryBytes)
	e.maxCommands = maxEntryCommands - maxEntryCommands/lightShare
	p.takeTurns(e)
	e.shortened = len(p.active) > 0
	p.addLight(e, now)
}

// addLight adds the commands of light queues to an entry, so that they need not wait for the turns of
// many bulk queues. The other queues keep their places. The caller holds mu.
func (p *Proposer) addLight(e *entry, now time.Time) {
	e.maxBytes, e.maxCommands = e.bytes+p.options.EntryBytes/lightShare, maxEntryCommands
	p.active = slices.DeleteFunc(p.active, func(t *tenant) bool {
		t.queues = slices.DeleteFunc(t.queues, func(q *Queue) bool {
			if e.isFull() || !q.isLight(now) {
				return false
			}
			end := p.takeTurn(e, q)
			if q.priority && q.head < len(q.items) { // nothing may overtake its commands
				e.closed = true
				return false
			}
			return !p.endTurn(q, end)
		})
		return len(t.queues) == 0
	})
}
