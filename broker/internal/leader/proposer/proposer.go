package proposer

import (
	"context"
	"math/bits"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/warrenmq/warren/broker/internal/leader/follow"
	"github.com/warrenmq/warren/broker/internal/limit/waits"
	"github.com/warrenmq/warren/fsm"
)

// waiter is the recipient of the result of one command in a proposal.
type waiter struct {
	queue   *Queue
	done    Completer
	token   uint64
	size    int
	publish bool
	awaited bool // see Submission.isAwaited
	commit  bool // the command is a transaction or an fsm.PublishOrDefer
	yields  bool // see Queue.mayYield

	appended uint32 // see Submission.appended
}

// proposal tracks a log entry from when it is assembled until its results have been delivered.
type proposal struct {
	number    uint64
	waiters   []waiter
	bytes     int  // of its commands
	shortened bool // it is a short entry, and had no capacity for all commands
	large     bool // its commands average at least largeCommandBytes
	alone     bool // no entry may overlap it, because it is costly or changes the cost of later commands
	proposed  time.Time
	submitted time.Time   // of the publish that is timed for Stats.Confirm; zero if there is none
	isApplied bool        // guarded by the proposer's mu
	applied   fsm.Applied // valid once isApplied is set
}

// Proposer packs the commands of all submission queues into log entries, serving the vhosts round
// robin. Safe for concurrent use.
//
// Normally one entry is in flight at a time, and commands that arrive meanwhile are batched into
// the next. A full entry may overlap the previous one, so that disk writes and replication run in
// parallel. That is disabled while entries are short, and while small messages are being consumed,
// because acknowledgements would wait for both entries and snapshots would write more bodies.
//
// An entry is proposed only after Raft has accepted the previous one. Raft could otherwise refuse
// the first and commit the second, and resent publishes would end up behind later ones.
type Proposer struct {
	options  Options
	matchers cpuSlots            // for compiling and matching the patterns of policies
	compiled *semaphore.Weighted // see maxCompiled

	mu       sync.Mutex
	ready    sync.Cond           // signalled when an entry may be due; waits on mu
	inFlight []*proposal         // in log order, at most maxProposals; guarded by mu
	closed   bool                // guarded by mu
	paused   bool                // no new entries are proposed until Resume is called; guarded by mu
	ended    chan struct{}       // closed and replaced when a proposal ends; guarded by mu
	number   uint64              // number of the last batch; guarded by mu
	indexed  uint64              // number of the last batch that Raft accepted; guarded by mu
	spare    []*proposal         // finished proposals for reuse; guarded by mu
	bytes    int                 // size of all unfinished commands; guarded by mu
	uncut    int                 // size of the commands that are not in a log entry yet; guarded by mu
	holding  map[*Queue]struct{} // queues with publishes announced by Hold; guarded by mu
	schedule
	linger
	entrySize

	steps    fsm.Steps  // scratch space of Run
	progress []progress // scratch space of DeliverResults

	results chan *proposal // applied proposals for DeliverResults; never full; closed by Close
}

// New returns a Proposer. The caller must run Run and DeliverResults on a goroutine each.
func New(o Options) *Proposer {
	p := &Proposer{options: o, matchers: newCPUSlots(), compiled: semaphore.NewWeighted(maxCompiled),
		number: o.LastBatch, holding: map[*Queue]struct{}{},
		ended: make(chan struct{}), results: make(chan *proposal, maxProposals)}
	p.ready.L = &p.mu
	return p
}

// LastBatch returns the batch number of the last log entry that was assembled.
func (p *Proposer) LastBatch() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.number
}

// QueuedBytes returns the size of the submissions that are not in an entry yet.
func (p *Proposer) QueuedBytes() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.uncut
}

// Run assembles and proposes log entries until the proposer is closed.
func (p *Proposer) Run() {
	var cut []Submission
	for {
		p.mu.Lock()
		for !p.closed && !p.due() {
			p.ready.Wait()
		}
		if p.closed {
			p.mu.Unlock()
			return
		}
		pr := &proposal{}
		if last := len(p.spare) - 1; last >= 0 {
			pr, p.spare = p.spare[last], p.spare[:last]
		}
		cut = p.cut(cut[:0], pr)
		p.noteCut()
		if len(cut) == 0 { // only delayed commands were waiting
			*pr = proposal{waiters: pr.waiters}
			p.spare = append(p.spare, pr)
			p.signalEnd()
			p.mu.Unlock()
			continue
		}
		p.number++
		pr.number = p.number
		p.inFlight = append(p.inFlight, pr)
		p.mu.Unlock()
		p.propose(pr, cut)
		clear(cut)
	}
}

// due reports whether a log entry should be proposed now. The caller holds mu.
func (p *Proposer) due() bool {
	if p.paused || len(p.active) == 0 {
		return false
	}
	select {
	case <-p.options.Failed: // later entries must not commit after a failed one
		return false
	default:
	}
	if len(p.inFlight) > 0 {
		return len(p.inFlight) < maxProposals && p.indexed == p.number &&
			p.uncut >= p.options.EntryBytes && !p.inFlight[0].alone && !p.isShort(time.Now()) &&
			(p.options.Overlap || p.inFlight[0].large || time.Since(p.lastSettle) > activityWindow)
	}
	return p.uncut >= maxLingerBytes || p.hasLingered()
}

// wakeIfDue has Run propose an entry if one is due. The caller holds mu.
func (p *Proposer) wakeIfDue() {
	if p.due() {
		p.ready.Signal()
	}
}

// propose encodes an entry and passes it to Raft.
func (p *Proposer) propose(pr *proposal, cut []Submission) {
	size := 64
	for i := range cut {
		s := &cut[i]
		if s.Prepare != nil {
			s.Command = s.Prepare()
		}
		if s.Command == nil && s.Extended != nil {
			size += s.Size
		} else if s.Command == nil {
			size += s.Publish.EncodedSize() // exact, so that the buffer need not grow
		} else {
			size += fsm.Size(s.Command)
		}
	}
	if p.steps.List = appendSteps(p.steps.List[:0], pr, cut); len(p.steps.List) > 0 {
		size += fsm.Size(&p.steps)
	}
	now, offset := p.options.Clock.stamp()
	var b fsm.Batch
	b.Begin(p.options.Term, pr.number, now, size)
	for i := range cut {
		if s := &cut[i]; s.Command != nil {
			b.Append(s.Command)
		} else if s.Extended != nil {
			b.Append(s.Extended)
		} else {
			b.AppendPublish(&s.Publish)
		}
	}
	if len(p.steps.List) > 0 {
		b.Append(&p.steps)
	}
	if offset != nil {
		b.Append(offset)
	}
	entry := b.Finish()
	pr.proposed, pr.submitted = time.Now(), samplePublish(cut, pr.number)
	if t := p.options.Tracing; t.Active() {
		t.Proposing(pr.number, len(pr.waiters), func(i int) *follow.Client { return pr.waiters[i].queue.owner.Client })
	}
	p.options.Stats.Wait.Observe(pr.proposed.Sub(cut[0].since))
	p.options.Stats.Entries.Add(1)
	p.options.Stats.Commands.Add(uint64(len(cut)))
	p.options.Stats.EntryBytes.Add(uint64(len(entry)))
	done := func(err error) {
		if err != nil {
			p.options.Fail(err)
		}
	}
	if node, ok := p.options.Node.(TrackingNode); ok {
		number := pr.number
		node.ProposeTracked(entry, func() { p.accepted(number) }, done)
	} else {
		p.options.Node.Propose(entry, done)
	}
}

// samplePublish returns when one publish of an entry was submitted, or the zero Time if it has none.
// The position varies with the entry's number, because the first publish has waited longest.
func samplePublish(cut []Submission, number uint64) time.Time {
	const golden = 0x9e3779b97f4a7c15 // 2^64/φ: its multiples are spread evenly
	start, _ := bits.Mul64(number*golden, uint64(len(cut)))
	for i := range cut {
		if s := &cut[(int(start)+i)%len(cut)]; s.isPublish() || s.appended() > 0 {
			return s.since
		}
	}
	return time.Time{}
}

// accepted records that Raft assigned a log index to a batch, so that the next batch may be
// proposed before this one is applied.
func (p *Proposer) accepted(number uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.indexed = number
	p.wakeIfDue()
}

// Pause stops proposing entries and waits until none is in flight, so that a leadership transfer
// leaves no outcome unknown (rule 6). Delayed commands are proposed first, because acknowledged
// messages would otherwise be redelivered.
func (p *Proposer) Pause(ctx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.paused {
		p.flush()
		for last := p.number; p.number == last && len(p.active) > 0 && !p.closed && ctx.Err() == nil; {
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
func (p *Proposer) awaitProposalEnd(ctx context.Context) {
	ended := p.ended
	p.mu.Unlock()
	defer p.mu.Lock()
	select {
	case <-ended:
	case <-ctx.Done():
	}
}

// signalEnd wakes the callers of awaitProposalEnd. The caller holds mu.
func (p *Proposer) signalEnd() {
	close(p.ended)
	p.ended = make(chan struct{})
}

// Resume undoes Pause.
func (p *Proposer) Resume() {
	p.mu.Lock()
	p.paused = false
	p.ready.Signal()
	p.mu.Unlock()
}

// Close stops the proposer. Commands in flight fail with LeadershipLost, because their outcome is
// unknown. Commands that are not in a log entry yet fail with NotLeader.
func (p *Proposer) Close() {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return
	}
	p.closed = true
	for _, timer := range []*time.Timer{p.timer, p.retryTimer} {
		if timer != nil {
			timer.Stop()
		}
	}
	unknown, unwritten := &proposal{}, &proposal{}
	for _, pr := range p.inFlight {
		if !pr.isApplied {
			unknown.waiters = append(unknown.waiters, pr.waiters...)
		}
	}
	for _, q := range p.waitingQueues() {
		for _, s := range q.items[q.head:] {
			unwritten.waiters = append(unwritten.waiters, waiter{queue: q, done: s.Done, token: s.Token, size: s.Size})
		}
		q.items, q.head, q.open = nil, 0, nil
		q.setDelay(waits.None)
	}
	p.active, p.delayed = nil, nil
	for _, w := range slices.Concat(unknown.waiters, unwritten.waiters) {
		w.queue.lost++
	}
	p.ready.Broadcast()
	close(p.results)
	p.mu.Unlock()
	fail := func(pr *proposal, r fsm.Result) {
		for _, w := range pr.waiters {
			if w.done != nil {
				w.done.Complete(w.token, r)
			}
		}
		p.release(pr, nil)
	}
	fail(unknown, fsm.Result{Code: LeadershipLost, Message: leadershipLostText})
	fail(unwritten, fsm.Result{Code: NotLeader, Message: notLeaderText})
}
