package broker

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// Completer is told what became of the commands it submitted. It is called in log order by the leadership's finishing
// goroutine and must not block.
type Completer interface {
	Complete(token uint64, r fsm.Result)
}

// CompleterFunc makes a function a Completer.
type CompleterFunc func(fsm.Result)

// Complete calls the function.
func (f CompleterFunc) Complete(_ uint64, r fsm.Result) { f(r) }

// submission is one command waiting for an entry: publish if command and prepare are nil, else
// command. prepare, if set, replaces command when the batch is cut. The feature level is checked
// before that, so a prepare that builds a gated command needs one of the same kind in command.
type submission struct {
	publish  fsm.Publish
	command  fsm.Command
	prepare  func() fsm.Command
	settling *settling // others may join it as long as the lane's open is this one; size is set when it is cut
	size     int
	done     Completer
	token    uint64
	since    time.Time // submitted; set on the first of each call of submit
	flowing  bool      // a publish whose client goes on without its confirm
	lazy     bool      // it may wait for other commands, as acknowledgements do
	last     bool      // it ends its entry
}

func (s *submission) isPublish() bool { return s.command == nil && s.prepare == nil }

// waiter is who waits for a command of a flight.
type waiter struct {
	lane    *lane
	done    Completer
	token   uint64
	size    int
	publish bool
}

// flight is an entry between Propose and its results.
type flight struct {
	number    uint64
	waiters   []waiter
	proposed  time.Time
	hasLanded bool        // guarded by the proposer's mu
	applied   fsm.Applied // set when it lands
}

// trackingNode is a Node that reports when Raft accepts an entry. With any other Node, only one
// entry is in flight at a time.
type trackingNode interface {
	ProposeTracked(entry []byte, accepted func(), done func(error))
}

var _ trackingNode = (*cluster.Node)(nil)

// proposer packs the commands of all lanes into entries, taking from the lanes in turn. One entry is on its way at a time: each has every node sync and
// wakes a dozen goroutines, so what comes meanwhile is better off together in the next one. What somebody waits for goes out at once when none is. A full one of
// large messages leaves beside another: the disks work while it is on its way to the followers. Not where messages are consumed: what is
// acknowledged would wait for both, and snapshots write more bodies.
//
// An entry is proposed only after Raft has accepted the previous one. Raft could otherwise refuse
// the first and commit the second, and resent publishes would end up behind later ones.
type proposer struct {
	leadership *leadership
	stats      *counters

	mu      sync.Mutex
	ready   sync.Cond     // signalled when work or room may have come; waits on mu
	active  []*lane       // lanes with submissions, in turn; guarded by mu
	flying  []*flight     // in log order, maxFlying at most; guarded by mu
	closed  bool          // guarded by mu
	paused  bool          // nothing is cut, for leadership is being handed over; guarded by mu
	landing chan struct{} // closed and replaced when a flight ends; guarded by mu
	number  uint64        // of the last batch; guarded by mu
	indexed uint64        // number of the last batch that Raft accepted; guarded by mu
	spare   []*flight     // those before, for their memory; guarded by mu
	bytes   int           // of all lanes; guarded by mu
	uncut   int           // of these, not cut yet; guarded by mu
	full    int           // bytes of an entry that takes no more
	most    int           // bytes of all lanes, above which a lane takes more only when it has nothing on its way
	allowed int           // commands in the next entry, by how many queues the last ones reached; guarded by mu
	patience

	landed chan *flight // the applied entries, for finish; has room for all that fly; closed by close
}

func newProposer(l *leadership, number uint64, stats *counters) *proposer {
	p := &proposer{leadership: l, stats: stats, number: number, most: l.broker.config.MaxInFlight, full: l.broker.config.EntryBytes, allowed: maxEntryCommands, landing: make(chan struct{}), landed: make(chan *flight, maxFlying)}
	p.ready.L = &p.mu
	return p
}

// run cuts batches until the proposer is closed.
func (p *proposer) run() {
	var cut []submission
	for {
		p.mu.Lock()
		for !p.closed && !p.due() {
			p.ready.Wait()
		}
		if p.closed {
			p.mu.Unlock()
			return
		}
		f := &flight{}
		if last := len(p.spare) - 1; last >= 0 {
			f, p.spare = p.spare[last], p.spare[:last]
		}
		cut, p.last = p.cut(cut[:0], f), time.Now()
		p.number++
		f.number = p.number
		p.flying = append(p.flying, f)
		p.mu.Unlock()
		p.propose(f, cut)
		clear(cut)
	}
}

// due reports whether an entry is to be cut now. The caller holds mu.
func (p *proposer) due() bool {
	if p.paused || len(p.active) == 0 {
		return false
	}
	select {
	case <-p.leadership.failed: // an entry was refused: what follows must not be there without it
		return false
	default:
	}
	if len(p.flying) > 0 {
		return len(p.flying) < maxFlying && p.indexed == p.number && p.uncut >= p.full && p.allowed == maxEntryCommands &&
			(p.leadership.broker.config.Overlap || time.Since(p.settled) > windowMemory)
	}
	return p.awaited > 0 || p.over || p.uncut >= worthEntryBytes || p.paced()
}

// cut takes submissions from the lanes in turn until the entry is full. The caller holds mu.
func (p *proposer) cut(into []submission, f *flight) []submission {
	bytes, turns, allowed := 0, 0, p.allowed
filling:
	for turns < len(p.active) && len(into) < allowed {
		l := p.active[turns]
		turn := 0
		for l.head < len(l.queue) && (l.first || turn < laneTurnBytes) && len(into) < allowed {
			s := &l.queue[l.head]
			if s.settling != nil {
				s.size = s.settling.size()
			}
			if bytes > 0 && bytes+s.size > p.full {
				break filling
			}
			into = append(into, *s)
			f.waiters = append(f.waiters, waiter{lane: l, done: s.done, token: s.token, size: s.size, publish: s.isPublish()})
			bytes += s.size
			p.uncut -= s.size
			turn += s.size
			if !s.patient() {
				p.awaited--
			}
			if l.open != nil && l.open == s.settling {
				l.open = nil
			}
			if s.last {
				allowed = len(into)
			}
			*s = submission{}
			l.head++
		}
		if l.first && l.head < len(l.queue) { // it stays in front
			break
		}
		turns++
		if l.head < len(l.queue) {
			p.active = append(p.active, l)
		} else {
			l.active, l.queue, l.head = false, l.queue[:0], 0
		}
	}
	p.active = slices.Delete(p.active, 0, turns)
	if len(p.active) == 0 {
		p.over, p.flowing, p.since = false, false, time.Time{}
	}
	return into
}

// propose encodes the entry and hands it to Raft.
func (p *proposer) propose(f *flight, cut []submission) {
	size := 64
	for i := range cut {
		s := &cut[i]
		if s.prepare != nil {
			s.command = s.prepare()
		}
		if s.command == nil {
			size += s.publish.EncodedSize() // most of what there is: exactly, or the entry would have to be copied
		} else {
			size += fsm.Size(s.command)
		}
	}
	var b fsm.Batch
	b.Begin(p.leadership.term, f.number, p.leadership.broker.clock.now(), size)
	for i := range cut {
		if s := &cut[i]; s.command != nil {
			b.Append(s.command)
		} else {
			b.AppendPublish(&s.publish)
		}
	}
	entry := b.Finish()
	f.proposed = time.Now()
	if since := cut[0].since; !since.IsZero() {
		p.stats.wait.observe(f.proposed.Sub(since))
	}
	p.stats.entries.Add(1)
	p.stats.commands.Add(uint64(len(cut)))
	p.stats.entryBytes.Add(uint64(len(entry)))
	done := func(err error) {
		if err != nil {
			p.leadership.fail(err)
		}
	}
	if node, ok := p.leadership.broker.node.(trackingNode); ok {
		number := f.number
		node.ProposeTracked(entry, func() { p.accepted(number) }, done)
	} else {
		p.leadership.broker.node.Propose(entry, done)
	}
}

// accepted records that Raft assigned a log index to a batch, so that the next one may overlap it.
func (p *proposer) accepted(number uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.indexed = number
	if p.due() {
		p.ready.Signal()
	}
}

// recycle keeps the memory of a flight that is over and that nobody looks at any more.
func (p *proposer) recycle(f *flight) {
	p.leadership.broker.machine.Recycle(f.applied.Results)
	clear(f.waiters)
	*f = flight{waiters: f.waiters[:0]}
	p.mu.Lock()
	p.spare = append(p.spare, f)
	p.mu.Unlock()
}

// applied hears of each entry that the machine applied, and reports whether it is one of this proposer's, whose results
// it then has. It does not block: landed has room for it.
func (p *proposer) applied(a fsm.Applied) bool {
	if a.Replaced || a.Term != p.leadership.term {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.flying, func(f *flight) bool { return !f.hasLanded })
	if i < 0 || p.flying[i].number != a.Number || p.closed {
		return false
	}
	f := p.flying[i]
	f.hasLanded, f.applied = true, a
	p.landed <- f
	return true
}

// finish hands out results, in log order, until close.
func (p *proposer) finish() {
	for f := range p.landed {
		p.stats.commit.observe(time.Since(f.proposed))
		if f.applied.Resources { // before who set a limit hears of it
			p.leadership.limitRates()
		}
		for _, number := range f.applied.Limited { // likewise
			p.leadership.limitsChanged(number)
		}
		p.confirm(f)
		confirmed, copies := uint64(0), 0
		for i := range f.waiters {
			w := &f.waiters[i]
			var r fsm.Result
			if i < len(f.applied.Results) {
				r = f.applied.Results[i]
			}
			if w.done != nil {
				w.done.Complete(w.token, r)
			}
			if w.publish && r.Code == fsm.OK {
				confirmed++
				copies += int(r.Routed)
			}
		}
		p.stats.confirms.Add(confirmed)
		p.leadership.broker.flow.pacing.landed(f)
		p.allow(len(f.waiters), copies)
		p.release(f)
		p.leadership.grew(f.applied.Grown)
		p.leadership.deleted(f.applied.Deleted)
		if f.applied.Overfull {
			select {
			case p.leadership.overran <- struct{}{}:
			default:
			}
		}
		if len(f.applied.Dying) > 0 {
			select {
			case p.leadership.died <- struct{}{}:
			default:
			}
		}
		p.recycle(f)
	}
}

// confirm counts the publishes as confirmed, before any client can answer that.
func (p *proposer) confirm(f *flight) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range f.waiters {
		if w := &f.waiters[i]; w.publish {
			w.lane.unconfirmed--
		}
	}
}

// allow has the next entry have fewer commands when those of the last one put messages into very many queues: everybody waits until all nodes
// have applied it.
func (p *proposer) allow(commands, copies int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if copies > maxEntryCopies {
		p.allowed = max(1, commands*maxEntryCopies/copies)
	} else {
		p.allowed = min(2*p.allowed, maxEntryCommands)
	}
}

// release ends a flight: its lanes get their room back.
func (p *proposer) release(f *flight) {
	p.mu.Lock()
	defer p.mu.Unlock()
	deadly := f.applied.Deadly
	for i := range f.waiters {
		w := &f.waiters[i]
		l := w.lane
		l.bytes -= w.size
		p.bytes -= w.size
		l.waiting--
		l.finished++
		for ; len(deadly) > 0 && deadly[0].Command == i; deadly = deadly[1:] {
			l.bereave(deadly[0].Queue)
		}
		last := i+1 == len(f.waiters) || f.waiters[i+1].lane != l
		if last && l.watched > 0 {
			l.wake()
		}
	}
	p.flying = slices.DeleteFunc(p.flying, func(other *flight) bool { return other == f })
	close(p.landing)
	p.landing = make(chan struct{})
	p.ready.Signal()
}

// pause stops cutting entries and waits until none is on its way, so that none fails while leadership is handed over
// (rule 6): what waits was not written. What waits for company leaves before, or the messages of acknowledgements would come again.
func (p *proposer) pause(ctx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.since.IsZero() || p.flowing {
		p.hurry()
		for last := p.number; p.number == last && !p.closed && ctx.Err() == nil; {
			p.awaitLanding(ctx)
		}
	}
	p.paused = true
	for len(p.flying) > 0 && !p.closed && ctx.Err() == nil {
		p.awaitLanding(ctx)
	}
}

// awaitLanding waits until a flight ends. The caller holds mu, which is free meanwhile.
func (p *proposer) awaitLanding(ctx context.Context) {
	landing := p.landing
	p.mu.Unlock()
	defer p.mu.Lock()
	select {
	case <-landing:
	case <-ctx.Done():
	}
}

// resume goes on after pause.
func (p *proposer) resume() {
	p.mu.Lock()
	p.paused = false
	p.ready.Signal()
	p.mu.Unlock()
}

// close ends the proposer: what is in flight has an unknown outcome, what was not cut was not written.
func (p *proposer) close() {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return
	}
	p.closed = true
	for _, timer := range []*time.Timer{p.timer, p.pace} {
		if timer != nil {
			timer.Stop()
		}
	}
	unknown, unwritten := &flight{}, &flight{}
	for _, f := range p.flying {
		if !f.hasLanded {
			unknown.waiters = append(unknown.waiters, f.waiters...)
		}
	}
	for _, l := range p.active {
		for _, s := range l.queue[l.head:] {
			unwritten.waiters = append(unwritten.waiters, waiter{lane: l, done: s.done, token: s.token, size: s.size})
		}
		l.queue, l.head, l.open = nil, 0, nil
	}
	p.active = nil
	for _, w := range slices.Concat(unknown.waiters, unwritten.waiters) {
		w.lane.lost++
	}
	p.ready.Broadcast()
	close(p.landed)
	p.mu.Unlock()
	fail := func(f *flight, r fsm.Result) {
		for _, w := range f.waiters {
			if w.done != nil {
				w.done.Complete(w.token, r)
			}
		}
		p.release(f)
	}
	fail(unknown, fsm.Result{Code: LeadershipLost, Message: "LEADERSHIP_LOST - the leader changed before the outcome was known"})
	fail(unwritten, fsm.Result{Code: NotLeader, Message: "NOT_LEADER - this node no longer leads"})
}
