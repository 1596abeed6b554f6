package dispatch

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// markState tracks the messages that are marked in the log for a first delivery (rule 11). The next
// leader flags every marked message as redelivered, so a dispatcher marks only what it expects to
// deliver soon, and withdraws the marks that it does not use. Guarded by the dispatcher's mu.
type markState struct {
	// applied is what the last applied command has marked ahead, and inFlight what each later one does.
	// Each withdraws the unused marks of its predecessor, so a delivery must be in all of them.
	applied  runList
	inFlight []runList
	waiting  bool // the last attempt to deliver stopped at an unmarked message
	markDemand
}

// latest returns what is marked ahead once all commands are applied.
func (s *markState) latest() runList {
	if n := len(s.inFlight); n > 0 {
		return s.inFlight[n-1]
	}
	return s.applied
}

// isMarked reports whether the next leader would flag a message as redelivered. The caller holds mu.
func (d *Dispatcher) isMarked(m *fsm.Message) bool {
	if m.Expires < 0 && d.env.withdrawn.Load() > 0 {
		return true // its TTL is zero, so the next leader would expire it instead of delivering it
	}
	s := &d.marks
	return m.Redelivered || s.applied.has(m.Sequence) &&
		!slices.ContainsFunc(s.inFlight, func(l runList) bool { return !l.has(m.Sequence) })
}

// mustWaitForMark reports whether the next message of a reader would be delivered now, but is not
// marked. It then has the message marked. The caller holds mu.
func (d *Dispatcher) mustWaitForMark(m *fsm.Message, claimedOnly bool) bool {
	switch {
	case d.isMarked(m), d.isExpired(m, false):
		return false
	case d.claims != nil && !claimedOnly: // a get marks its message together with claiming it
		return false
	case d.groups != nil && d.groups.mustSetAside(m):
		return false
	}
	d.markNow(m.Sequence)
	return true
}

// markNow has a message that is due for delivery marked without delay. The caller holds mu.
func (d *Dispatcher) markNow(sequence uint64) {
	if d.marks.waiting = true; !d.marks.latest().has(sequence) {
		d.markAhead(d.wantedMarks()+1, sequence)
	}
	d.flushClaims()
}

// flushClaims has the marks and claims that a delivery waits for proposed. Consumers with little credit
// get only that many messages per entry, so they need short entries. The caller holds mu.
func (d *Dispatcher) flushClaims() {
	if d.consumers.n <= lightCredit && d.unacked.n+d.consumerCredit() <= lightCredit {
		d.env.Claims.Expedite()
	} else {
		d.env.Claims.Flush()
	}
}

// markAhead has the next n messages marked, and the message due unless that is 0. The caller holds mu.
func (d *Dispatcher) markAhead(n int, due uint64) {
	if d.closed || d.stream != nil || d.env.withdrawn.Load() > 0 {
		return
	}
	n = d.markable(n)
	d.marks.restart(n)
	d.watchMarks()
	if next := d.nextDeliveries(n, due, true); !d.marks.latest().contains(next) {
		d.submitMarks(next, d.unusedMarks(next))
	}
}

// markable returns how many of the next n deliveries may be marked now. The caller holds mu.
func (d *Dispatcher) markable(n int) int {
	if d.fair != nil {
		n = min(n, maxScatteredMarks)
	}
	return min(n, d.allowedInTime(d.lead()))
}

// nextDeliveries predicts the next n first deliveries, and adds the message due unless that is 0. busy
// adds those that could take their place. The caller holds mu.
func (d *Dispatcher) nextDeliveries(n int, due uint64, busy bool) runList {
	if d.fair != nil {
		return d.nextFairDeliveries(n, due, busy)
	}
	runs, found, last := d.env.Machine.Upcoming(d.queue.Number, func(code uint8) uint64 {
		r := d.readerOf(code)
		if len(r.ahead) > 0 {
			return r.ahead[0].Sequence
		}
		return r.cursor
	}, n)
	if busy && d.levels != nil && len(d.levels.others) > 0 { // new messages may have a higher priority
		found = 0
	}
	if found < n {
		runs = append(runs, fsm.Run{From: last + 1, To: last + uint64(n-found)})
	}
	var others []uint64
	if busy && d.groups != nil {
		others = d.groups.nextAside(n)
	}
	if due != 0 {
		putBack := d.readerOf(d.levelOf(due)).requeued
		others = append(append(others, due), putBack[:min(n, len(putBack))]...)
	}
	if d.claims != nil && d.claims.forGets.n > 0 && busy {
		runs = append(runs, d.claims.forGets.runs(&runSet{})...)
	}
	return newRunList(append(runs, ToRuns(others)...))
}

// unusedMarks returns the latest marks that are outside keep, except those of unacknowledged messages.
// A delivery that is settled needs no mark, because a requeue raises its delivery count. The caller
// holds mu.
func (d *Dispatcher) unusedMarks(keep runList) (unused runList) {
	last := d.env.Machine.LastSequence(d.queue.Number)
	for _, r := range d.marks.latest() {
		for r.From <= r.To {
			end := r.To // of the part before the next kept run
			if k, ok := keep.from(r.From); ok && k.From <= r.From {
				r.From = k.To + 1
				continue
			} else if ok {
				end = min(end, k.From-1)
			}
			for ; r.From <= min(end, last) && d.unacked.n > 0; r.From++ {
				if !d.unacked.has(r.From) {
					unused = unused.add(fsm.Run{From: r.From, To: r.From})
				}
			}
			if r.From <= end {
				unused, r.From = unused.add(fsm.Run{From: r.From, To: end}), end+1
			}
		}
	}
	return unused
}

// reduceMarks withdraws the marks beyond the next n deliveries. The caller holds mu.
func (d *Dispatcher) reduceMarks(n int, busy bool) {
	machine := d.env.Machine
	if d.closed || len(d.marks.latest()) == 0 || machine.FeatureLevel() < fsm.LevelMarkRuns {
		return
	}
	n = d.markable(n)
	next := d.nextDeliveries(n, 0, busy)
	unused := d.unusedMarks(next)
	if len(unused) == 0 ||
		unused[len(unused)-1].To <= machine.LastSequence(d.queue.Number) && machine.Live(d.queue.Number, unused) == 0 {
		return
	}
	d.marks.restart(n)
	d.submitMarks(next, unused)
}

// submitMarks submits the command that replaces the latest marks. It waits to share a log entry, and
// precedes the publishes in it. The caller holds mu.
func (d *Dispatcher) submitMarks(next, unused runList) {
	added := next
	if d.fair != nil { // each message may be a run, and most are marked already
		added = slices.DeleteFunc(slices.Clone(next), func(r fsm.Run) bool { return d.marks.latest().contains(runList{r}) })
	}
	var c fsm.Command = &fsm.MarkRuns{Queue: d.queue.Number, Add: added, Remove: unused}
	if d.env.Machine.FeatureLevel() < fsm.LevelMarkRuns {
		c = fsm.Mark{Queue: d.queue.Number, Upto: next[len(next)-1].To}
	}
	s, submitted := &d.marks, time.Now()
	s.inFlight = append(s.inFlight, next)
	submission := proposer.NewSubmission(c, proposer.CompleterFunc(func(r fsm.Result) {
		if r.Code != fsm.OK { // the leadership has ended
			return
		}
		d.mu.Do(func() {
			s.applied, s.latency = s.inFlight[0], max(time.Since(submitted), s.latency*7/8)
			s.inFlight = slices.Delete(s.inFlight, 0, 1)
			d.Wake()
		})
	}))
	submission.Lazy = true
	_ = d.env.Claims.Submit(context.Background(), false, submission) // fails only after the leadership has ended
}

// WithdrawMarks stops all first deliveries until resume is called, and waits until no undelivered
// message is marked or ctx ends. all returns the leadership's dispatchers.
func (e *Env) WithdrawMarks(ctx context.Context, all func() []*Dispatcher) (resume func()) {
	e.withdrawn.Add(1)
	for _, d := range all() {
		d.mu.Lock()
		d.reduceMarks(0, false)
		d.mu.Unlock()
	}
	e.Claims.Flush()
	_ = e.Claims.Wait(ctx) // after a failure, the marks only remain
	return func() {
		e.withdrawn.Add(-1)
		for _, d := range all() {
			d.Wake()
		}
	}
}

// runList is a set of sequences as ascending runs with gaps between them.
type runList []fsm.Run

// newRunList sorts and joins runs in place.
func newRunList(runs []fsm.Run) runList {
	slices.SortFunc(runs, func(a, b fsm.Run) int { return cmp.Compare(a.From, b.From) })
	l := runList(runs[:0])
	for _, r := range runs {
		l = l.add(r)
	}
	return l
}

// add appends a run that does not start before the last one.
func (l runList) add(r fsm.Run) runList {
	if n := len(l); n > 0 && r.From <= l[n-1].To+1 {
		l[n-1].To = max(l[n-1].To, r.To)
		return l
	}
	return append(l, r)
}

// from returns the first run that does not end before sequence.
func (l runList) from(sequence uint64) (r fsm.Run, ok bool) {
	if i := sort.Search(len(l), func(i int) bool { return l[i].To >= sequence }); i < len(l) {
		return l[i], true
	}
	return r, false
}

func (l runList) has(sequence uint64) bool {
	r, ok := l.from(sequence)
	return ok && r.From <= sequence
}

func (l runList) contains(other runList) bool {
	return !slices.ContainsFunc(other, func(o fsm.Run) bool {
		r, ok := l.from(o.To)
		return !ok || r.From > o.From
	})
}
