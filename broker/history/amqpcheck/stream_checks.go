package amqpcheck

import (
	"maps"
	"slices"
	"sort"
	"time"
)

// finish runs the final checks, after the audit has read the whole log and all connections have
// ended.
func (l *streamLedger) finish() StreamCounts {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.counts.Messages = len(l.log)
	if !l.checkLog() {
		return l.counts
	}
	t := newStreamTimes(l.log, l.history.ClockSetAt())
	for _, s := range l.subscriptions {
		if len(s.spans) > 0 {
			l.checkStart(t, s)
			l.checkGaps(t, s)
		}
	}
	for _, c := range cursors {
		l.checkPassed(t, c)
		l.checkResumed(c)
		for _, o := range l.cursors[c].overlaps {
			if o.holder.conn.aliveAt(o.at) && o.receiver.conn.aliveAt(o.at) {
				l.history.Violation("%v delivered to %s while %s held deliveries, and the broker kept serving both",
					o.receiver, o.receiver.channel, o.holder.channel)
			}
		}
	}
	return l.counts
}

// checkLog checks that the log has every confirmed message, in the order of its publisher. It returns
// false if the log is incomplete.
func (l *streamLedger) checkLog() bool {
	for _, id := range slices.Sorted(maps.Keys(l.entries)) {
		if e := l.entries[id]; e.offset < 0 && !e.known.IsZero() {
			l.history.Violation("LOST: message %s was confirmed, but is not in stream %s", id, fullStream.name)
		}
	}
	last := map[string]int{}
	for offset, e := range l.log {
		if e == nil {
			l.history.Violation("GAP: stream %s never delivered offset %d", fullStream.name, offset)
			return false
		}
		if e.number < last[e.publisher] {
			l.history.Violation("REORDERED: message %s is at offset %d, after number %d of the same publisher", e.id, offset, last[e.publisher])
		}
		last[e.publisher] = e.number
	}
	return true
}

// streamTimes bounds the state of the streams at any time, from what the clients observed.
type streamTimes struct {
	log              []*entry
	earliest, latest []time.Time // by offset: bounds of the time at which the message was appended
	before           []int       // by offset, and for the end: total size of the earlier messages
	clockSet         time.Time   // ages of messages from before this time are unknown
}

func newStreamTimes(log []*entry, clockSet time.Time) *streamTimes {
	t := &streamTimes{log: log, earliest: make([]time.Time, len(log)), latest: make([]time.Time, len(log)),
		before: make([]int, len(log)+1), clockSet: clockSet}
	for i, e := range log {
		if t.earliest[i] = e.sent; i > 0 && t.earliest[i-1].After(e.sent) {
			t.earliest[i] = t.earliest[i-1]
		}
		t.before[i+1] = t.before[i] + e.size
	}
	for i, e := range slices.Backward(log) {
		if t.latest[i] = e.known; i+1 < len(log) && t.latest[i+1].Before(e.known) {
			t.latest[i] = t.latest[i+1]
		}
	}
	return t
}

// minEnd and maxEnd bound the offset that the next message would have had at a time.
func (t *streamTimes) minEnd(at time.Time) int {
	return sort.Search(len(t.log), func(i int) bool { return !t.latest[i].Before(at) })
}

func (t *streamTimes) maxEnd(at time.Time) int {
	return sort.Search(len(t.log), func(i int) bool { return t.earliest[i].After(at) })
}

// maxOlder returns how many messages can have been older than age at a time. The cluster's clock
// counts whole milliseconds and may run up to 10% fast.
func (t *streamTimes) maxOlder(age time.Duration, at time.Time) int {
	return max(t.maxEnd(at.Add(time.Millisecond-age*9/10)), t.maxEnd(t.clockSet))
}

// firstWithin returns the first offset that a size limit retains of the messages before end.
func (t *streamTimes) firstWithin(bytes, end int) int {
	return sort.Search(max(end-1, 0), func(i int) bool { return t.before[end]-t.before[i] <= bytes })
}

// minFirst and maxFirst bound the first offset that a stream retained at a time.
func (t *streamTimes) minFirst(s stream, at time.Time) int {
	if s.maxBytes > 0 {
		return t.firstWithin(s.maxBytes, t.minEnd(at))
	}
	return 0 // the age limit is enforced in the background
}

func (t *streamTimes) maxFirst(s stream, at time.Time) int {
	switch {
	case s.maxBytes > 0:
		return t.firstWithin(s.maxBytes, t.maxEnd(at))
	case s.maxAge > 0:
		return t.maxOlder(s.maxAge, at)
	}
	return 0
}

// firstSelected returns the first offset in [from, to) that a filter selects, or -1.
func (t *streamTimes) firstSelected(f filter, from, to int) int {
	for offset := from; offset < to; offset++ {
		if f.selects(t.log[offset].label) {
			return offset
		}
	}
	return -1
}

// startRange bounds the offset that a subscription's x-stream-offset stood for.
func (t *streamTimes) startRange(s *subscription) (lowest, highest int) {
	switch s.start.kind {
	case atOffset:
		return s.start.offset, s.start.offset
	case atNext:
		return t.minEnd(s.asked), t.maxEnd(s.started)
	case atLast:
		return t.minEnd(s.asked) - 1, max(t.maxEnd(s.started)-1, 0)
	case atAge:
		return 0, t.maxOlder(seekAge, s.started)
	}
	return 0, 0
}

// checkStart checks that a subscription's first message is not too early.
func (l *streamLedger) checkStart(t *streamTimes, s *subscription) {
	first := s.spans[0].from
	if lowest, _ := t.startRange(s); first < lowest {
		l.history.Violation("%v began at offset %d for %s, want at least %d", s, first, s.channel, lowest)
	}
	if retained := t.minFirst(s.stream, s.asked); first < retained {
		l.history.Violation("%v delivered offset %d to %s, although its size limit allowed none below %d", s, first, s.channel, retained)
	}
}

// checkGaps checks that the filter or retention explains each offset that a subscription skipped.
// With a cursor, another consumer may have finished it, which checkPassed decides.
func (l *streamLedger) checkGaps(t *streamTimes, s *subscription) {
	_, next := t.startRange(s)
	for i, span := range s.spans {
		retained := t.maxFirst(s.stream, span.at)
		if i > 0 && t.firstSelected(s.filter, next, min(retained, span.from)) >= 0 {
			l.counts.Overtaken++
		}
		if c := l.cursors[s.cursor]; c != nil {
			if i == 0 || t.firstSelected(s.filter, max(next, retained), span.from) >= 0 {
				c.sightings = append(c.sightings, sighting{span.at, span.from, s.channel})
			}
		} else if missed := t.firstSelected(s.filter, max(next, retained), span.from); missed >= 0 {
			l.history.Violation("GAP: %v skipped offset %d for %s, and continued at %d", s, missed, s.channel, span.from)
		}
		next = span.to
	}
}

// checkPassed checks that a cursor passed only messages that were finished, not selected or removed.
func (l *streamLedger) checkPassed(t *streamTimes, c *cursor) {
	r, next := l.cursors[c], 0
	slices.SortStableFunc(r.sightings, func(a, b sighting) int { return a.at.Compare(b.at) })
	for _, s := range r.sightings {
		if s.offset > t.maxEnd(s.at) {
			l.history.Violation("%s found cursor %s at offset %d, beyond the end of its stream", s.by, c.name, s.offset)
			continue
		}
		for next = max(next, t.maxFirst(c.stream, s.at)); next < s.offset; next++ {
			if c.filter.selects(t.log[next].label) && !slices.ContainsFunc(r.finishes[next], s.mayFollow) {
				l.history.Violation("SKIPPED: %s found cursor %s at offset %d, but offset %d was not acknowledged", s.by, c.name, s.offset, next)
				next = s.offset - 1
			}
		}
	}
}

// mayFollow reports whether a settlement can have been applied before the sighting.
func (s sighting) mayFollow(f finish) bool {
	return !f.sent.After(s.at) && (f.output == nil || f.output.offset >= 0)
}

// checkResumed checks that no consumer of a cursor began behind a checkpoint.
func (l *streamLedger) checkResumed(c *cursor) {
	var applied []*checkpoint
	for _, p := range l.cursors[c].checkpoints {
		if !p.applied().IsZero() {
			applied = append(applied, p)
		}
	}
	slices.SortStableFunc(applied, func(a, b *checkpoint) int { return a.offset - b.offset })
	for _, s := range l.subscriptions {
		if s.cursor != c || len(s.spans) == 0 {
			continue
		}
		first := s.spans[0].from
		if first > 0 {
			l.counts.Resumed++
		}
		ahead := applied[sort.Search(len(applied), func(i int) bool { return applied[i].offset > first }):]
		if i := slices.IndexFunc(ahead, s.follows); i >= 0 {
			l.history.Violation("REWOUND: %v began at offset %d for %s, after %s had moved it to %d",
				s, first, s.channel, ahead[i].by.channel, ahead[i].offset)
		}
	}
}

// applied returns when the checkpoint's settlements were first known to be applied, or zero.
func (p *checkpoint) applied() time.Time {
	if p.output != nil {
		return p.output.known
	}
	return p.answered
}

// follows reports whether a subscription must have begun at or after a checkpoint. A consumer that
// takes over must also respect a transaction that its predecessor left in flight.
func (s *subscription) follows(p *checkpoint) bool {
	began := s.spans[0].at
	return p.applied().Before(s.asked) ||
		p.active && p.sent.Before(began) && (s.left.IsZero() || s.left.After(began)) && s.conn.aliveAt(began)
}
