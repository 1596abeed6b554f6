package broker

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// Completer receives the results of submitted commands. Complete is called in log order, from the
// goroutine that delivers all results, and must not block.
type Completer interface {
	Complete(token uint64, r fsm.Result)
}

// CompleterFunc adapts a function to the Completer interface.
type CompleterFunc func(fsm.Result)

// Complete calls f with the result.
func (f CompleterFunc) Complete(_ uint64, r fsm.Result) { f(r) }

// Submission is one command waiting for a log entry.
type submission struct {
	publish   fsm.Publish
	command   fsm.Command
	prepare   func() fsm.Command
	settling  *settlement
	size      int
	done      Completer
	token     uint64
	since     time.Time // time of submission; set on the first of each Submit call
	pipelined bool      // a publish whose client does not wait for the confirm
	lazy      bool
	last      bool
}

func (s *submission) isPublish() bool { return s.command == nil && s.prepare == nil }

// waiter is the recipient of the result of one command in a proposal.
type waiter struct {
	queue   *lane
	done    Completer
	token   uint64
	size    int
	publish bool
}

// proposal is a log entry from when it is cut until its results have been delivered.
type proposal struct {
	number    uint64
	waiters   []waiter
	proposed  time.Time
	isApplied bool        // guarded by the proposer's mu
	applied   fsm.Applied // valid once isApplied is set
}

// TrackingNode is a Node that reports when Raft accepts an entry. With any other Node, only one
// entry is in flight at a time.
type trackingNode interface {
	ProposeTracked(entry []byte, accepted func(), done func(error))
}

var _ trackingNode = (*cluster.Node)(nil)

// Proposer packs the commands of all submission queues into log entries, serving the queues round
// robin. Safe for concurrent use.
//
// Normally one entry is in flight at a time, and commands that arrive meanwhile are batched into
// the next. When none is in flight, a command that a caller waits for is proposed immediately. A
// full entry may overlap the previous one, so that disk writes and replication run in parallel.
// That is disabled while messages are being consumed, because acknowledgements would wait for both
// entries and snapshots would write more bodies.
//
// An entry is proposed only after Raft has accepted the previous one. Raft could otherwise refuse
// the first and commit the second, and resent publishes would end up behind later ones.
type proposer struct {
	leadership *leadership
	stats      *counters

	mu           sync.Mutex
	ready        sync.Cond     // signalled when an entry may be due; waits on mu
	active       []*lane       // queues with submissions, in round-robin order; guarded by mu
	inFlight     []*proposal   // in log order, at most maxProposals; guarded by mu
	closed       bool          // guarded by mu
	paused       bool          // see Pause; guarded by mu
	ended        chan struct{} // closed and replaced when a proposal ends; guarded by mu
	number       uint64        // number of the last batch; guarded by mu
	indexed      uint64        // number of the last batch that Raft accepted; guarded by mu
	spare        []*proposal   // finished proposals for reuse; guarded by mu
	bytes        int           // size of all unfinished commands; guarded by mu
	uncut        int           // the part of bytes that is not cut yet; guarded by mu
	full         int
	most         int
	commandLimit int // command limit of the next entry; guarded by mu
	linger

	results chan *proposal // applied proposals for DeliverResults; never full; closed by Close
}

func newProposer(l *leadership, number uint64, stats *counters) *proposer {
	p := &proposer{leadership: l, stats: stats, number: number, most: l.broker.config.MaxInFlight, full: l.broker.config.EntryBytes, commandLimit: maxEntryCommands, ended: make(chan struct{}), results: make(chan *proposal, maxProposals)}
	p.ready.L = &p.mu
	return p
}

// Run cuts and proposes entries until the proposer is closed.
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
		f := &proposal{}
		if last := len(p.spare) - 1; last >= 0 {
			f, p.spare = p.spare[last], p.spare[:last]
		}
		cut, p.lastCut = p.cut(cut[:0], f), time.Now()
		p.number++
		f.number = p.number
		p.inFlight = append(p.inFlight, f)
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
	case <-p.leadership.failed: // later entries must not commit after a failed one
		return false
	default:
	}
	if len(p.inFlight) > 0 {
		return len(p.inFlight) < maxProposals && p.indexed == p.number && p.uncut >= p.full && p.commandLimit == maxEntryCommands &&
			(p.leadership.broker.config.Overlap || time.Since(p.lastSettle) > activityWindow)
	}
	return p.urgent > 0 || p.flushing || p.uncut >= maxLingerBytes || p.pipelinedDue()
}

// cut takes submissions from the queues round robin until the entry is full. The caller holds mu.
func (p *proposer) cut(into []submission, f *proposal) []submission {
	bytes, turns, allowed := 0, 0, p.commandLimit
filling:
	for turns < len(p.active) && len(into) < allowed {
		l := p.active[turns]
		turn := 0
		for l.head < len(l.items) && (l.priority || turn < laneTurnBytes) && len(into) < allowed {
			s := &l.items[l.head]
			if s.settling != nil {
				s.size = s.settling.size()
			}
			if bytes > 0 && bytes+s.size > p.full {
				break filling
			}
			into = append(into, *s)
			f.waiters = append(f.waiters, waiter{queue: l, done: s.done, token: s.token, size: s.size, publish: s.isPublish()})
			bytes += s.size
			p.uncut -= s.size
			turn += s.size
			if !s.mayLinger() {
				p.urgent--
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
		if l.priority && l.head < len(l.items) { // a priority queue stays at the front
			break
		}
		turns++
		if l.head < len(l.items) {
			p.active = append(p.active, l)
		} else {
			l.active, l.items, l.head = false, l.items[:0], 0
		}
	}
	p.active = slices.Delete(p.active, 0, turns)
	if len(p.active) == 0 {
		p.flushing, p.pipelined, p.oldestAck = false, false, time.Time{}
	}
	return into
}

// propose encodes an entry and passes it to Raft.
func (p *proposer) propose(f *proposal, cut []submission) {
	size := 64
	for i := range cut {
		s := &cut[i]
		if s.prepare != nil {
			s.command = s.prepare()
		}
		if s.command == nil {
			size += s.publish.EncodedSize() // exact, so that the buffer need not grow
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

// recycle keeps a finished proposal's memory for reuse.
func (p *proposer) recycle(f *proposal) {
	p.leadership.broker.machine.Recycle(f.applied.Results)
	clear(f.waiters)
	*f = proposal{waiters: f.waiters[:0]}
	p.mu.Lock()
	p.spare = append(p.spare, f)
	p.mu.Unlock()
}

// Applied must be called for each entry that the state machine applies. It reports whether the
// entry is this proposer's, in which case it takes ownership of the results. It does not block.
func (p *proposer) applied(a fsm.Applied) bool {
	if a.Replaced || a.Term != p.leadership.term {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.inFlight, func(f *proposal) bool { return !f.isApplied })
	if i < 0 || p.inFlight[i].number != a.Number || p.closed {
		return false
	}
	f := p.inFlight[i]
	f.isApplied, f.applied = true, a
	p.results <- f
	return true
}

// DeliverResults passes results to their Completers in log order until the proposer is closed.
func (p *proposer) finish() {
	for f := range p.results {
		p.stats.commit.observe(time.Since(f.proposed))
		if f.applied.Resources { // before the client that set a limit receives its result
			p.leadership.updateRateLimits()
		}
		for _, number := range f.applied.Limited { // likewise
			p.leadership.limitsChanged(number)
		}
		p.countConfirmed(f)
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
		p.charge(f)
		p.adaptCommandLimit(len(f.waiters), copies)
		p.release(f)
		p.leadership.wakeDispatchers(f.applied.Grown)
		p.leadership.closeDeleted(f.applied.Deleted)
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

// charge reports the clients' results to the pacer.
func (p *proposer) charge(f *proposal) {
	charges := p.leadership.broker.flow.Pacer().Begin()
	defer charges.End()
	for i := range min(len(f.waiters), len(f.applied.Results)) {
		if w := &f.waiters[i]; w.queue.account != nil {
			charges.Add(w.queue.account, w.size, &f.applied.Results[i])
		}
	}
}

// countConfirmed updates the queues' unconfirmed counts. It runs before the confirms are sent, so
// that a client's next publish sees the new count.
func (p *proposer) countConfirmed(f *proposal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range f.waiters {
		if w := &f.waiters[i]; w.publish {
			w.queue.unconfirmed--
		}
	}
}

// adaptCommandLimit shrinks the next entry if the last one routed to very many queues, because all
// clients wait while an entry is applied. Otherwise it lets the limit recover.
func (p *proposer) adaptCommandLimit(commands, copies int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if copies > maxEntryCopies {
		p.commandLimit = max(1, commands*maxEntryCopies/copies)
	} else {
		p.commandLimit = min(2*p.commandLimit, maxEntryCommands)
	}
}

// release ends a proposal and returns its capacity to the submission queues.
func (p *proposer) release(f *proposal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	deadly := f.applied.Deadly
	for i := range f.waiters {
		w := &f.waiters[i]
		l := w.queue
		l.bytes -= w.size
		p.bytes -= w.size
		l.unfinished--
		l.finished++
		for ; len(deadly) > 0 && deadly[0].Command == i; deadly = deadly[1:] {
			l.recordDeath(deadly[0].Queue)
		}
		last := i+1 == len(f.waiters) || f.waiters[i+1].queue != l
		if last && l.watched > 0 {
			l.wake()
		}
	}
	p.inFlight = slices.DeleteFunc(p.inFlight, func(other *proposal) bool { return other == f })
	close(p.ended)
	p.ended = make(chan struct{})
	p.ready.Signal()
}

// Pause stops cutting entries and waits until none is in flight, so that a leadership transfer
// leaves no outcome unknown (rule 6). Lingering commands are flushed first, because acknowledged
// messages would otherwise be redelivered.
func (p *proposer) pause(ctx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.oldestAck.IsZero() || p.pipelined {
		p.flush()
		for last := p.number; p.number == last && !p.closed && ctx.Err() == nil; {
			p.awaitProposalEnd(ctx)
		}
	}
	p.paused = true
	for len(p.inFlight) > 0 && !p.closed && ctx.Err() == nil {
		p.awaitProposalEnd(ctx)
	}
}

// awaitProposalEnd waits until a proposal ends or ctx does. The caller holds mu, which is released
// meanwhile.
func (p *proposer) awaitProposalEnd(ctx context.Context) {
	ended := p.ended
	p.mu.Unlock()
	defer p.mu.Lock()
	select {
	case <-ended:
	case <-ctx.Done():
	}
}

// Resume undoes Pause.
func (p *proposer) resume() {
	p.mu.Lock()
	p.paused = false
	p.ready.Signal()
	p.mu.Unlock()
}

// Close stops the proposer. Commands in flight fail with LeadershipLost, because their outcome is
// unknown. Commands that were not cut fail with NotLeader.
func (p *proposer) close() {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return
	}
	p.closed = true
	for _, timer := range []*time.Timer{p.ackTimer, p.publishTimer} {
		if timer != nil {
			timer.Stop()
		}
	}
	unknown, unwritten := &proposal{}, &proposal{}
	for _, f := range p.inFlight {
		if !f.isApplied {
			unknown.waiters = append(unknown.waiters, f.waiters...)
		}
	}
	for _, l := range p.active {
		for _, s := range l.items[l.head:] {
			unwritten.waiters = append(unwritten.waiters, waiter{queue: l, done: s.done, token: s.token, size: s.size})
		}
		l.items, l.head, l.open = nil, 0, nil
	}
	p.active = nil
	for _, w := range slices.Concat(unknown.waiters, unwritten.waiters) {
		w.queue.lost++
	}
	p.ready.Broadcast()
	close(p.results)
	p.mu.Unlock()
	fail := func(f *proposal, r fsm.Result) {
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
