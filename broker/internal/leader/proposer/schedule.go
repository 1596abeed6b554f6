package proposer

import (
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/waits"
	"github.com/warrenmq/warren/fsm"
)

const (
	// maxEntryWork bounds the fsm.Cost.Work of an entry, because all clients wait while it is applied.
	// A single command may exceed it.
	maxEntryWork = 32_768
	// minorWork is the work of a command that maxEntryCommands bounds well enough.
	minorWork = maxEntryWork / maxEntryCommands
	// minorShare exempts a vhost from a common limit while it uses less than 1/minorShare of it.
	minorShare = 16
)

// tenant holds the submission queues of one vhost, or one of the broker's own. Guarded by the
// proposer's mu.
type tenant struct {
	queues []*Queue // with submissions and not delayed, in round-robin order
	bytes  int      // size of the unfinished commands
	cut    uint64   // the last value of schedule.cuts at which it added a command
	fanOutPace
	policyTurns
}

// schedule decides whose commands go into the next entry. Guarded by the proposer's mu.
type schedule struct {
	tenants map[uint64]*tenant // by vhost
	active  []*tenant          // those with queues, in round-robin order
	cuts    uint64             // calls of cut

	delayed    []*Queue // whose next command must wait for the disk, for memory or for consumers
	retryTimer *time.Timer
}

// tenantOf returns the tenant of a vhost, or of the clients without one.
func (p *Proposer) tenantOf(vhost uint64) *tenant {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.tenants == nil {
		p.tenants = map[uint64]*tenant{}
	}
	if p.tenants[vhost] == nil {
		p.tenants[vhost] = &tenant{policyTurns: newPolicyTurns()}
	}
	return p.tenants[vhost]
}

// ForgetDeletedVhosts frees what the proposer keeps for vhosts that no longer exist.
func (p *Proposer) ForgetDeletedVhosts() {
	p.mu.Lock()
	defer p.mu.Unlock()
	exists := map[uint64]bool{0: true}
	for _, v := range p.options.Machine.Vhosts() {
		exists[v.Number] = true
	}
	maps.DeleteFunc(p.tenants, func(vhost uint64, _ *tenant) bool { return !exists[vhost] })
}

// activate gives a queue with submissions its place in line.
func (s *schedule) activate(q *Queue) {
	t := q.tenant
	t.queues = append(t.queues, q)
	if q.priority {
		s.active = slices.Insert(s.active, 0, t)
	} else if len(t.queues) == 1 {
		s.active = append(s.active, t)
	}
}

// waitingQueues returns the queues with submissions.
func (s *schedule) waitingQueues() []*Queue {
	all := slices.Clone(s.delayed)
	for _, t := range s.active {
		all = append(all, t.queues...)
	}
	return all
}

// entry is a log entry that is being cut.
type entry struct {
	*proposal
	commands  []Submission
	costs     fsm.Estimator
	work      int64 // without that of minor commands
	copyBytes int64
	begun     bool // it has a command of a queue without priority; the first may be of any size
	closed    bool // no command may follow

	maxBytes, maxCommands int

	diskBehind bool // see isDiskBehind
}

func (e *entry) isFull() bool { return e.closed || len(e.commands) >= e.maxCommands }

// turnEnd is the reason why a queue added no further command in its turn.
type turnEnd uint8

const (
	served    turnEnd = iota // it has had its share, or is empty
	tooLarge                 // its next command does not fit, and begins the next entry
	tooCostly                // its vhost must wait for the next entry
	delayed                  // its next command must wait for the disk or for memory
	yielded                  // its next command must wait for consumers
)

var delayReasons = [...]waits.Reason{delayed: waits.DiskBehind, yielded: waits.ConsumersBehind}

// setDelay reports why the queue waits until its next turn. The caller holds mu.
func (q *Queue) setDelay(r waits.Reason) {
	if r != q.delayedFor {
		q.owner.Waits.End(q.delayedFor)
		q.owner.Waits.Begin(r)
		q.delayedFor = r
	}
}

// cut takes submissions until the entry is full. The caller holds mu.
func (p *Proposer) cut(into []Submission, pr *proposal) []Submission {
	var maxCopies int64
	if p.options.MaxCopies != nil {
		maxCopies = p.options.MaxCopies()
	}
	e := entry{proposal: pr, commands: into, costs: p.options.Machine.Estimator(maxCopies), diskBehind: p.isDiskBehind()}
	p.cuts++
	if now := time.Now(); p.isShort(now) {
		p.cutShort(&e, now)
	} else {
		e.maxBytes, e.maxCommands = p.options.EntryBytes, maxEntryCommands
		p.takeTurns(&e)
	}
	pr.alone = e.costs.Close() || e.work > maxEntryWork/2
	pr.large = e.bytes >= len(e.commands)*largeCommandBytes
	if len(p.active) == 0 {
		p.dueAt = time.Time{}
	}
	return e.commands
}

// takeTurns serves the tenants, and the queues of each, round robin until the entry is full.
func (p *Proposer) takeTurns(e *entry) {
	var first, last []*tenant // that get no further turn in this entry, by their place in the next
	turns := 0
	for ; turns < len(p.active) && !e.isFull(); turns++ {
		t := p.active[turns]
		q := t.queues[0]
		head := q.head
		end := p.takeTurn(e, q)
		if end == tooLarge || q.priority && q.head < len(q.items) {
			break
		}
		if end != tooCostly || q.head > head {
			p.rotate(t, end)
		}
		switch {
		case len(t.queues) == 0:
		case end != tooCostly:
			p.active = append(p.active, t)
		case t.cut == p.cuts:
			last = append(last, t)
		default:
			first = append(first, t)
		}
	}
	p.active = append(slices.Replace(p.active, 0, turns, first...), last...)
}

// rotate ends the turn of a tenant's first queue.
func (p *Proposer) rotate(t *tenant, end turnEnd) {
	q := t.queues[0]
	t.queues[0] = nil
	if len(t.queues) == 1 {
		t.queues = t.queues[:0] // keeps the capacity
	} else {
		t.queues = t.queues[1:]
	}
	if p.endTurn(q, end) {
		t.queues = append(t.queues, q)
	}
}

// endTurn reports whether a queue stays in line after its turn.
func (p *Proposer) endTurn(q *Queue, end turnEnd) bool {
	q.setDelay(delayReasons[end])
	switch {
	case q.head == len(q.items):
		q.active, q.items, q.head = false, q.items[:0], 0
	case end == delayed, end == yielded:
		p.delay(q)
	default:
		return true
	}
	return false
}

// takeTurn moves up to TurnBytes of a queue's commands to the entry.
func (p *Proposer) takeTurn(e *entry, q *Queue) turnEnd {
	if q.mustYield() {
		return yielded
	}
	first := !e.begun
	for limit := e.bytes + TurnBytes; q.head < len(q.items) && (q.priority || e.bytes < limit) && !e.isFull(); {
		s := &q.items[q.head]
		if s.Settlement != nil {
			s.Size = s.Settlement.Size()
		}
		if e.bytes+s.Size > e.maxBytes && (e.begun || q.priority && e.bytes > 0) {
			if first && e.begun { // it has had a whole entry, and would otherwise begin every one
				return served
			}
			return tooLarge
		}
		if p.mustDelay(e, q, s.fanOut) { // saves another estimate
			return delayed
		}
		var cost fsm.Cost
		if s.isPublish() {
			cost = e.costs.Of(&s.Publish)
		} else {
			cost = e.costs.Of(s.Command)
		}
		// Only a vhost's first command may exceed the limit. Its estimate is also exact.
		if cost.Work > minorWork && e.work+cost.Work > maxEntryWork && (e.work > 0 || q.tenant.cut == p.cuts) {
			return tooCostly
		}
		if cost.Work > minorWork {
			e.work += cost.Work // also if it is delayed or refused, which bounds the time spent estimating
		}
		if cost.Refusal.Code != fsm.OK {
			if m := &s.Publish; s.isPublish() && q.owner.Client != nil {
				p.options.Tracing.Refused(q.owner.Client, m.Exchange, m.RoutingKey, m.Properties, cost.Refusal.Message)
			}
			q.refuse(s, cost.Refusal)
		} else if s.fanOut = fanOutOf(s, &cost); p.mustDelay(e, q, s.fanOut) {
			return delayed
		} else if s.fanOut != noFanOut {
			p.countFanOut(e, q, s.fanOut, cost.CopyBytes+s.messageBytes())
		}
		p.take(e, q)
	}
	return served
}

// take moves a queue's next command to the entry.
func (p *Proposer) take(e *entry, q *Queue) {
	s := &q.items[q.head]
	_, commit := s.Command.(*fsm.Transaction)
	_, deferring := s.Command.(*fsm.PublishOrDefer)
	e.commands = append(e.commands, *s)
	e.waiters = append(e.waiters, waiter{queue: q, done: s.Done, token: s.Token, size: s.Size,
		publish: s.isPublish(), awaited: s.isAwaited(), commit: commit || deferring, yields: q.mayYield(),
		appended: s.appended()})
	e.bytes += s.Size
	e.begun, e.closed = e.begun || !q.priority, s.Last
	p.uncut -= s.Size
	if q.open != nil && q.open == s.Settlement {
		q.open = nil
	}
	*s = Submission{}
	q.head++
	q.tenant.cut = p.cuts
}

// refuse replaces a command with one that at most drops its upload, so that the refusal arrives in
// order. It leaves no receipt: after a leader change, the holder sends the request again.
func (q *Queue) refuse(s *Submission, r fsm.Result) {
	if s.isPublish() {
		q.unconfirmed--
	}
	message := &s.Publish
	switch c := s.Command.(type) {
	case *fsm.DeadLetter:
		message = &c.Message
	case *fsm.Release:
		message = &c.Message
	case *fsm.Move:
		message = &c.Messages[0].Message // an uploaded one is alone
	}
	s.Command, s.Prepare, s.Operation = &fsm.DropUpload{Session: message.Session, Upload: message.Upload}, nil, 0
	if done, token := s.Done, s.Token; done != nil {
		s.Done = CompleterFunc(func(fsm.Result) { done.Complete(token, r) })
	}
}

// messageBytes estimates the size of the first copies of the command's messages.
func (s *Submission) messageBytes() int64 {
	if s.Publish.Upload != 0 {
		return int64(s.Size) + fsm.MaxInlineBody
	}
	return int64(s.Size)
}
