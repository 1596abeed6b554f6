package broker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// lane is one session's way into the log: its commands keep their order, and its share of what is in flight is
// bounded. Its fields are guarded by the proposer's mu.
type lane struct {
	proposer *proposer
	share    *share // of a session; nil for the broker's own
	first    bool   // its commands are cut before those of all other lanes
	queue    []submission
	head     int           // of queue: those before it are cut
	peak     int           // of queue's length since trim looked last
	active   bool          // in the proposer's turn
	bytes    int           // submitted and not finished
	waiting  int           // commands submitted and not finished
	finished uint64        // commands finished, the lost ones too
	sent     uint64        // commands submitted
	lost     uint64        // the last ones of these: the leadership ended before they were applied
	shown    uint64        // of these, up to the last one that can bring messages into queues: as dead letters, or back, too
	bereft   []loss        // by these commands, whose dead letters may be under way; up to maxBereft, the last ones
	sealed   bool          // the client has gone: of its requests nothing is taken any more
	open     *settling     // the settle command that others may join: the last one submitted, until it is cut
	watched  int           // callers waiting on changed
	changed  chan struct{} // closed and replaced by wake
	window
}

func (p *proposer) newLane() *lane {
	return &lane{proposer: p, share: &share{}, changed: make(chan struct{})}
}

// room reports whether the lane takes more. One that has nothing on its way takes a command however full the others are, and so does the
// broker's own: acknowledgements of consumers that need none are nearly always on its way, and whoever begins to consume waits for it.
func (l *lane) room() bool {
	return l.bytes < maxLaneBytes && l.waiting < maxLaneCommands && (l.bytes == 0 || l.share == nil || l.proposer.bytes < l.proposer.most)
}

// wake lets every waiting caller look again. The caller holds mu.
func (l *lane) wake() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// submit queues commands in order; it takes them over. With wait it first waits until the lane has room. It returns
// an error, and has taken none, when the feature level is too low for one, the leadership is over,
// the context ends or, with wait, the lane is sealed.
func (l *lane) submit(ctx context.Context, wait bool, subs ...submission) error {
	p := l.proposer
	if err := checkFeatureLevel(p.leadership.broker.machine, subs); err != nil {
		return err
	}
	p.mu.Lock()
	for wait && !p.closed && !l.sealed && !l.room() {
		l.watched++
		p.hurry()
		changed := l.changed
		p.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		p.mu.Lock()
		l.watched--
		if ctx.Err() != nil {
			p.mu.Unlock()
			return ctx.Err()
		}
	}
	defer p.mu.Unlock()
	switch {
	case p.closed:
		if !wait { // nobody else tells who waits for the lane that it was not written
			n := uint64(len(subs))
			l.sent, l.lost, l.finished = l.sent+n, l.lost+n, l.finished+n
		}
		return errorf(NotLeader, "NOT_LEADER - this node no longer leads")
	case wait && l.sealed:
		return errGone
	}
	now := time.Now()
	for i := range subs {
		if s := &subs[i]; s.settling != nil {
			s.size, l.open = s.settling.size(), s.settling
		} else if _, ok := s.command.(*fsm.Transaction); ok { // what it settles must not return in front of it
			l.open = nil
		}
		l.bytes += subs[i].size
		p.bytes += subs[i].size
		p.uncut += subs[i].size
		l.sent++
		subs[i].flowing = subs[i].isPublish() && l.goesOn(now) && !subs[i].answered()
		p.submitted(&subs[i])
		if s := subs[i].settling; s == nil || s.kind != fsm.Acknowledge {
			l.shown = l.sent
		}
	}
	if len(subs) > 0 {
		subs[0].since = now
	}
	l.makeRoom(len(subs))
	l.queue = append(l.queue, subs...)
	l.peak = max(l.peak, len(l.queue))
	l.waiting += len(subs)
	if !l.active && len(subs) > 0 {
		l.active = true
		if l.first {
			p.active = slices.Insert(p.active, 0, l)
		} else {
			p.active = append(p.active, l)
		}
	}
	if p.due() {
		p.ready.Signal()
	}
	return nil
}

// flush proposes the lane's waiting commands without further delay.
func (l *lane) flush() {
	l.proposer.mu.Lock()
	defer l.proposer.mu.Unlock()
	if l.active {
		l.proposer.hurry()
	}
}

// makeRoom moves what waits to where the commands that were cut lay, before the queue grows: one that never runs empty keeps memory
// for what waits only. The caller holds mu.
func (l *lane) makeRoom(n int) {
	waiting := len(l.queue) - l.head
	if len(l.queue)+n <= cap(l.queue) || l.head < waiting {
		return
	}
	copy(l.queue, l.queue[l.head:])
	clear(l.queue[waiting:])
	l.queue, l.head = l.queue[:waiting], 0
}

// spareCommands is for how many commands an empty lane keeps room in any case.
const spareCommands = 64

// trim is called now and then. It lets go of the room that a burst took: small commands are far larger here than in the log, and each
// connection would keep megabytes.
func (l *lane) trim() {
	l.proposer.mu.Lock()
	defer l.proposer.mu.Unlock()
	if !l.active && cap(l.queue) > 4*max(l.peak, spareCommands) {
		l.queue = nil
	}
	l.peak = len(l.queue)
}

// errGone is for requests that are still being served when their client has gone.
var errGone = errors.New("the client has gone")

// seal takes no more of the client's requests, all of which wait for room; what ends with the client still goes in.
func (l *lane) seal() {
	l.proposer.mu.Lock()
	defer l.proposer.mu.Unlock()
	l.sealed = true
	l.wake()
}

// position says how many commands were submitted so far, for waitFor.
func (l *lane) position() uint64 {
	l.proposer.mu.Lock()
	defer l.proposer.mu.Unlock()
	return l.sent
}

// show waits until the messages that were submitted or returned so far are in their queues.
func (l *lane) show(ctx context.Context) error {
	l.proposer.mu.Lock()
	target := l.shown
	l.proposer.mu.Unlock()
	return l.waitFor(ctx, target)
}

// wait waits until everything submitted so far has been finished. It is an error when the leadership ended before.
func (l *lane) wait(ctx context.Context) error { return l.waitFor(ctx, l.position()) }

// waitFor waits until what was submitted up to a position has been finished.
func (l *lane) waitFor(ctx context.Context, target uint64) error {
	p := l.proposer
	p.mu.Lock()
	defer p.mu.Unlock()
	for l.finished < target && ctx.Err() == nil {
		l.watched++
		p.hurry()
		changed := l.changed
		p.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		p.mu.Lock()
		l.watched--
	}
	if target > l.sent-l.lost {
		return errorf(LeadershipLost, "LEADERSHIP_LOST - the leader changed before the outcome was known")
	}
	return ctx.Err()
}

// inRange refuses what the log cannot hold, before it is in an entry.
func inRange(c fsm.Command) error {
	if err := fsm.Check(c); err != nil {
		return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - the request has a value out of its range: %v", err)
	}
	return nil
}

// call submits one command and waits for its result.
func (l *lane) call(ctx context.Context, c fsm.Command) (fsm.Result, error) {
	if err := inRange(c); err != nil {
		return fsm.Result{}, err
	}
	return l.callSubmission(ctx, submission{command: c, size: fsm.Size(c)})
}

func (l *lane) callSubmission(ctx context.Context, s submission) (fsm.Result, error) {
	done := make(chan fsm.Result, 1)
	s.done = CompleterFunc(func(r fsm.Result) { done <- r })
	if err := l.submit(ctx, true, s); err != nil {
		return fsm.Result{}, err
	}
	select {
	case r := <-done:
		return r, resultError(r)
	case <-ctx.Done():
		return fsm.Result{}, ctx.Err()
	}
}
