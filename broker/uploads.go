package broker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/connio"
	"github.com/warrenmq/warren/fsm"
)

const (
	// maxSessionUploads limits the uploads of one session that are open or refused.
	maxSessionUploads = fsm.MaxTransactionOperations
	// admissionRetry is the interval at which a waiting upload asks for memory.
	admissionRetry = 10 * time.Millisecond
	// finishTimeout is how long after a session's last part its open uploads may still be finishing.
	finishTimeout = 2 * time.Second
)

// uploadGate admits uploads by their declared size, because every node holds an upload in memory
// until it is published and written to a message file. Safe for concurrent use.
//
// A session cannot finish one upload while it waits to begin another, since they share a socket or
// a transaction. The session with the oldest open uploads therefore never waits for other sessions.
// It passes that right on if it stalls.
type uploadGate struct {
	pool *connio.Pool // nil without a memory budget

	mu       sync.Mutex      // also guards every sessionUploads
	sessions []*Session      // those with open uploads, oldest first
	waiting  []*uploadWaiter // oldest first
	applying int             // publishes of uploads above connio.MediumBody that are submitted but not applied
}

// sessionUploads holds the uploads that a session has begun, and has neither published nor dropped.
type sessionUploads struct {
	open     map[uint64]int64 // declared sizes by upload number
	refused  map[uint64]error
	bytes    int64     // sum of open
	since    time.Time // when open ceased to be empty; restarted by an alarm
	progress time.Time // when the session last sent a part or had to wait
	lastPart time.Time // when it last sent a part, or could not because of an alarm
}

// uploadWaiter is an upload that the pool has no memory for. Only the oldest waiter of each vhost
// and size class has a place in the pool's line, so vhosts take turns.
type uploadWaiter struct {
	vhost uint64
	size  int64
	since time.Time // zero until it has to wait
}

func sameSizeClass(a, b int64) bool { return a > connio.MediumBody == (b > connio.MediumBody) }

// uploadSource tells how an upload is admitted.
type uploadSource uint8

const (
	fromClient  uploadSource = iota // waits for memory, and is refused if it can never fit
	fromStorage                     // a stored message, which waits but is never refused
	inProgress                      // has been admitted by another leader, if any, and cannot wait
)

// admitUpload reserves the memory for an upload. It does nothing for one that is open, and repeats
// the error for one that it has refused.
func (s *Session) admitUpload(ctx context.Context, upload, total uint64, source uploadSource) error {
	g := &s.leadership.uploads
	if g.pool == nil {
		return nil
	}
	w := &uploadWaiter{vhost: s.Vhost.Number, size: int64(total)}
	done, err := g.tryAdmit(ctx, s, w, upload, source)
	if done {
		return err
	}
	defer func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.waiting = slices.DeleteFunc(g.waiting, func(other *uploadWaiter) bool { return other == w })
	}()
	s.rateLimited.Add(1) // shows the connection's state as flow
	defer s.rateLimited.Add(-1)
	for ; !done; done, err = g.tryAdmit(ctx, s, w, upload, source) {
		select {
		case <-time.After(admissionRetry):
		case <-s.ended:
			return nil // the caller's submission will fail with the cause
		case <-ctx.Done():
		}
	}
	return err
}

// tryAdmit is one attempt of admitUpload. done is false if the upload must wait.
func (g *uploadGate) tryAdmit(ctx context.Context, s *Session, w *uploadWaiter, upload uint64, source uploadSource) (done bool, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	u, b, total := &s.incomplete.uploads, s.leadership.broker, uint64(w.size)
	u.progress = time.Now()
	if ctx.Err() != nil { // a cancelled upload may have been dropped already
		return true, ctx.Err()
	}
	if size, open := u.open[upload]; open {
		if u.lastPart = u.progress; total > uint64(size) {
			err = errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - upload %d was begun with a total of %d bytes, not %d",
				upload, size, total)
		}
		return true, err
	}
	if b.flow.Blocked() { // an alarm is not the session's fault
		u.lastPart = u.progress
	}
	limits := b.sizeLimits()
	if source == fromClient && u.mustFinishOthers(limits, upload, total) {
		return false, nil
	}
	if err := u.check(limits, upload, total, source); err != nil {
		return true, err
	}
	g.releaseEnded()
	size := int64(total)
	switch {
	case source == inProgress:
		g.pool.Acquire(size)
	case g.isNext(w) && g.pool.TryAcquire(s.serial, size):
	case len(g.sessions) > 0 && g.sessions[0] == s &&
		(size <= connio.MediumBody || g.applying == 0 && b.flow.Backlog() == 0):
		g.pool.Acquire(size)
	default:
		if w.since.IsZero() {
			w.since, g.waiting = u.progress, append(g.waiting, w)
		}
		return false, nil
	}
	if u.open == nil {
		u.open, u.since, g.sessions = map[uint64]int64{}, u.progress, append(g.sessions, s)
	}
	u.open[upload], u.bytes, u.lastPart = size, u.bytes+size, u.progress
	return true, nil
}

// isNext reports whether no older upload of w's vhost and size class waits. The caller holds mu.
func (g *uploadGate) isNext(w *uploadWaiter) bool {
	i := slices.IndexFunc(g.waiting, func(o *uploadWaiter) bool { return o.vhost == w.vhost && sameSizeClass(o.size, w.size) })
	return i < 0 || g.waiting[i] == w
}

// mustFinishOthers reports whether an upload would fit without the session's open ones, and those are
// making progress. Channels submit independently, so a message can begin here before one that
// preceded it on the socket has ended.
func (u *sessionUploads) mustFinishOthers(limits sizeLimits, upload, total uint64) bool {
	return time.Since(u.lastPart) < finishTimeout && u.refused[upload] == nil &&
		limits.checkBody(total) == nil && limits.checkUploads(uint64(u.bytes)+total) != nil
}

// check returns why an upload is refused, and remembers that for its later parts and its publish.
func (u *sessionUploads) check(limits sizeLimits, upload, total uint64, source uploadSource) error {
	if err := u.refused[upload]; err != nil || source == fromStorage {
		return err
	}
	if len(u.open)+len(u.refused) >= maxSessionUploads {
		return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - a connection may have at most %d unfinished uploads", maxSessionUploads)
	}
	err := limits.checkBody(total)
	if err == nil {
		err = limits.checkUploads(uint64(u.bytes) + total)
	}
	if err != nil {
		if u.refused == nil {
			u.refused = map[uint64]error{}
		}
		u.refused[upload] = err
	}
	return err
}

// uploadRefusal returns why an upload was refused, or nil. It forgets the refusal.
func (s *Session) uploadRefusal(upload uint64) error {
	g, u := &s.leadership.uploads, &s.incomplete.uploads
	g.mu.Lock()
	defer g.mu.Unlock()
	err := u.refused[upload]
	delete(u.refused, upload)
	return err
}

// closeUploads ends uploads whose publish or removal has been submitted. Their memory stays reserved
// until that is applied; from then on, the nodes report it as their backlog.
func (s *Session) closeUploads(uploads ...uint64) {
	g, u := &s.leadership.uploads, &s.incomplete.uploads
	var sizes []int64
	g.mu.Lock()
	for _, upload := range uploads {
		if size, open := u.open[upload]; open {
			sizes, u.bytes = append(sizes, size), u.bytes-size
		}
		delete(u.open, upload)
		delete(u.refused, upload)
	}
	if len(sizes) == 0 {
		g.mu.Unlock()
		return
	}
	huge := 0
	if slices.Max(sizes) > connio.MediumBody {
		huge = 1
	}
	if g.applying += huge; len(u.open) == 0 {
		u.open, g.sessions = nil, slices.DeleteFunc(g.sessions, func(other *Session) bool { return other == s })
	}
	g.mu.Unlock()
	position := s.submissions.Position()
	s.leadership.start(func() {
		_ = s.submissions.WaitFor(s.leadership.context, position) // fails only after the leadership has ended
		for _, size := range sizes {
			if size > connio.MediumBody {
				s.leadership.broker.flow.ExpectBacklog(size)
			}
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		g.applying -= huge
		for _, size := range sizes {
			g.pool.Release(size)
		}
	})
}

// releaseEnded frees the uploads of the sessions that have ended. The caller holds mu.
func (g *uploadGate) releaseEnded() {
	g.sessions = slices.DeleteFunc(g.sessions, func(s *Session) bool {
		select {
		case <-s.ended:
		default:
			return false
		}
		u := &s.incomplete.uploads
		for _, size := range u.open {
			g.pool.Release(size)
		}
		u.open, u.bytes = nil, 0
		return true
	})
}

// stalled returns the sessions whose uploads have made no progress for stallTimeout and use memory
// that others are waiting for. No upload can progress while blocked is true. If the oldest session
// has stalled, it becomes the newest.
func (g *uploadGate) stalled(blocked bool) (list []*Session) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.releaseEnded()
	for _, s := range g.sessions {
		u := &s.incomplete.uploads
		if blocked {
			u.progress = time.Now()
		}
		if s.operator || time.Since(u.progress) < stallTimeout {
			continue
		}
		for _, size := range u.open {
			if g.pool.Contended(size) {
				list = append(list, s)
				break
			}
		}
	}
	// The others may be waiting for each other, in a size class that the oldest session does not use.
	if len(g.sessions) > 1 && time.Since(g.sessions[0].incomplete.uploads.progress) >= stallTimeout {
		g.sessions = slices.Concat(g.sessions[1:], g.sessions[:1])
	}
	return list
}

// overShare returns a session that must give way to another vhost's upload, or nil. The upload has
// waited for stallTimeout, and the session's uploads have been open that long. The session's vhost
// holds more than the other will with the upload, so two slow clients cannot displace each other in turn.
// Nothing gives way while blocked is true, nor to a body that waits for the nodes' backlog.
func (g *uploadGate) overShare(blocked, backlog bool) *Session {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.releaseEnded()
	type share struct {
		vhost uint64
		huge  bool
	}
	held := map[share]int64{}
	for _, s := range g.sessions {
		if blocked {
			s.incomplete.uploads.since = time.Now()
		}
		for _, size := range s.incomplete.uploads.open {
			held[share{s.Vhost.Number, size > connio.MediumBody}] += size
		}
	}
	for _, w := range g.waiting {
		huge := w.size > connio.MediumBody
		if time.Since(w.since) < stallTimeout || huge && backlog || !g.isNext(w) {
			continue
		}
		for _, s := range g.sessions {
			u := &s.incomplete.uploads
			if !s.operator && time.Since(u.since) >= stallTimeout &&
				held[share{s.Vhost.Number, huge}] > held[share{w.vhost, huge}]+w.size &&
				slices.ContainsFunc(slices.Collect(maps.Values(u.open)), func(size int64) bool { return sameSizeClass(size, w.size) }) {
				return s
			}
		}
	}
	return nil
}

// endStalledUploads closes the connections that keep other clients from publishing large messages.
func (l *leadership) endStalledUploads() {
	end := func(s *Session, format string) {
		reason := fmt.Sprintf(format, stallTimeout/time.Second)
		l.broker.log.Warn("closing connection", "connection", s.Name(), "peer", s.Client.Peer, "reason", reason)
		s.end(reason)
	}
	blocked := l.broker.flow.Blocked()
	for _, s := range l.uploads.stalled(blocked) {
		end(s, "incomplete messages on this connection made no progress for %d s, and other clients "+
			"need the memory that is reserved for them")
	}
	if s := l.uploads.overShare(blocked, l.broker.flow.Backlog() > 0); s != nil {
		end(s, "large messages on this connection were incomplete for %d s, and another virtual host needs the "+
			"memory that is reserved for them; send them faster or raise --memory")
	}
}

// reserveStored reserves the memory to read a stored message of a queue and to upload it again. It
// does not wait. If ok is true, the caller calls release once its command is applied.
func (l *leadership) reserveStored(queue uint64, bytes int) (release func(), ok bool) {
	outgoing, waiter := l.broker.outgoing, operatorUpload|queue // distinct from the numbers of sessions
	if !outgoing.ReserveFor(waiter, bytes) {
		return nil, false
	}
	if !l.uploads.pool.TryAcquire(waiter, int64(bytes)) {
		outgoing.Release(bytes)
		return nil, false
	}
	return func() {
		l.uploads.pool.Release(int64(bytes))
		outgoing.Release(bytes)
	}, true
}
