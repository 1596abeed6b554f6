package proposer

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// Applied must be called for each entry that the state machine applies. It reports whether the
// entry is this proposer's, in which case it takes ownership of the results. It does not block.
func (p *Proposer) Applied(a fsm.Applied) bool {
	if a.Replaced || a.Term != p.options.Term {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.inFlight, func(pr *proposal) bool { return !pr.isApplied })
	if i < 0 || p.inFlight[i].number != a.Number || p.closed {
		return false
	}
	pr := p.inFlight[i]
	pr.isApplied, pr.applied = true, a
	p.results <- pr
	return true
}

// DeliverResults passes results to their Completers in log order until the proposer is closed.
func (p *Proposer) DeliverResults() {
	var pr *proposal
	user := func(command int) string { return pr.waiters[command].queue.owner.User }
	for pr = range p.results {
		now := time.Now()
		p.options.Stats.Commit.Observe(now.Sub(pr.proposed))
		p.countAnswers(pr, now)
		p.options.BeforeResults(&pr.applied)
		if p.options.Events != nil {
			p.options.Events(pr.applied.Events, user)
		}
		p.options.Stats.LastCommit.Store(int64(time.Since(pr.proposed)))
		countRouted(pr)
		p.noteDestinations(pr, now)
		confirmed := uint64(0)
		for i := range pr.waiters {
			w := &pr.waiters[i]
			var r fsm.Result
			if i < len(pr.applied.Results) {
				r = pr.applied.Results[i]
			}
			if w.done != nil {
				w.done.Complete(w.token, r)
			}
			if w.publish && r.Code == fsm.OK {
				confirmed++
			} else if r.Code == fsm.OK {
				confirmed += uint64(w.appended)
			}
		}
		p.options.Stats.Confirms.Add(confirmed)
		if confirmed > 0 {
			p.options.Stats.Confirm.Observe(now, now.Sub(pr.submitted), confirmed)
		}
		p.charge(pr)
		p.progress = p.release(pr, p.progress[:0])
		for _, due := range p.progress {
			due.queue.owner.Progress(due.finished)
		}
		clear(p.progress)
		p.options.AfterResults(&pr.applied)
		p.recycle(pr)
	}
}

// charge reports the results of clients' commands to the pacer, which throttles publishers that
// make queues grow.
func (p *Proposer) charge(pr *proposal) {
	charges := p.options.Pacer.Begin()
	defer charges.End()
	for i := range min(len(pr.waiters), len(pr.applied.Results)) {
		if w := &pr.waiters[i]; w.queue.account != nil {
			r := &pr.applied.Results[i]
			if w.appended > 0 { // Routed counts its messages, of which there is one copy
				r.Routed = 1
			}
			charges.Add(w.queue.account, w.size, r)
		}
	}
}

// countAnswers updates what the proposer expects its clients to send next. It runs before they can
// react to the entry.
func (p *Proposer) countAnswers(pr *proposal, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.returns.begin(pr, now)
	p.noteCommit(pr, now)
	for i := range pr.waiters {
		if w := &pr.waiters[i]; w.publish {
			w.queue.unconfirmed--
		}
	}
}

// release ends a proposal and returns its capacity to the submission queues. It appends to due
// the progress to report if the proposal was applied.
func (p *Proposer) release(pr *proposal, due []progress) []progress {
	p.mu.Lock()
	defer p.mu.Unlock()
	deadly := pr.applied.Deadly
	for i := range pr.waiters {
		w := &pr.waiters[i]
		q := w.queue
		q.addBytes(-w.size)
		q.unfinished--
		q.finished++
		for ; len(deadly) > 0 && deadly[0].Command == i; deadly = deadly[1:] {
			q.recordDeath(deadly[0].Queue)
		}
		last := i+1 == len(pr.waiters) || pr.waiters[i+1].queue != q
		if last && q.watched > 0 {
			q.wake()
		}
		if last && q.owner.Progress != nil && q.finished <= q.sent-q.lost {
			due = append(due, progress{q, q.finished})
		}
	}
	p.inFlight = slices.DeleteFunc(p.inFlight, func(other *proposal) bool { return other == pr })
	p.signalEnd()
	p.wakeIfDue()
	return due
}

// recycle keeps a finished proposal's memory for reuse.
func (p *Proposer) recycle(pr *proposal) {
	p.options.Machine.Recycle(pr.applied.Results)
	clear(pr.waiters)
	*pr = proposal{waiters: pr.waiters[:0]}
	p.mu.Lock()
	p.spare = append(p.spare, pr)
	p.mu.Unlock()
}
