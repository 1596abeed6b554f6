package holder

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/internode/link/stream"
)

// uplink is the link to one leadership. It implements link.Holder by passing each message to its
// session, unless the session has been reported to a later leadership.
type uplink struct {
	holder *Holder
	id     stream.ID
	leader link.Leader
	stream *stream.Stream // nil if this node is the leader

	version  atomic.Uint64 // the current link.Target.Version
	ready    atomic.Bool   // the leader has sent link.Ready
	reported bool          // used only by Run

	once    sync.Once
	ended   chan struct{}
	endedAt time.Time // the last contact; set before ended is closed
}

// install makes u the current link, and reports whether it is newer than the previous one.
func (h *Holder) install(u *uplink) bool {
	h.mu.Lock()
	old := h.uplink
	if h.closed || old != nil && old.id.Compare(u.id) >= 0 {
		h.mu.Unlock()
		return false
	}
	h.uplink = u
	h.mu.Unlock()
	if old != nil {
		old.close()
	}
	signal(h.wake)
	return true
}

// Attach implements link.Local.
func (h *Holder) Attach(id stream.ID, l link.Leader) (link.Holder, <-chan struct{}, func()) {
	u := &uplink{holder: h, id: id, leader: l, ended: make(chan struct{})}
	if !h.install(u) {
		u.close()
	}
	return u, u.ended, u.close
}

// accept starts a link to a leader on another node.
func (h *Holder) accept(id stream.ID) *stream.Stream {
	u := &uplink{holder: h, id: id, ended: make(chan struct{})}
	if u.stream, u.leader = link.NewHolderStream(id, u); !h.install(u) {
		return nil
	}
	return u.stream
}

func (h *Holder) streamEnded(s *stream.Stream, err error) {
	h.mu.RLock()
	u := h.uplink
	h.mu.RUnlock()
	if u.stream == s {
		h.log.Debug("link to the leader ended", "term", u.id.Term, "error", err)
		u.close()
	}
}

// close ends the link. It does not block.
func (u *uplink) close() {
	u.once.Do(func() {
		u.endedAt = u.lastContact()
		close(u.ended)
		if u.stream != nil {
			u.stream.Close()
		}
	})
}

func (u *uplink) hasEnded() bool {
	select {
	case <-u.ended:
		return true
	default:
		return false
	}
}

// lastIndex returns the index of a log entry that precedes any command sent from now on.
func (u *uplink) lastIndex() uint64 { return max(u.id.Fence, u.holder.applied.Load()) }

// lastContact returns when the leader was last known to be there.
func (u *uplink) lastContact() time.Time {
	switch {
	case u.hasEnded():
		return u.endedAt
	case u.stream != nil:
		return u.stream.Heard()
	}
	return time.Now()
}

// lock returns the session of a lane with its mu held, or nil if it does not listen to this link.
func (u *uplink) lock(lane uint64) *Session {
	u.holder.mu.RLock()
	s := u.holder.sessions[lane]
	u.holder.mu.RUnlock()
	if s == nil {
		return nil
	}
	s.mu.Lock()
	if s.uplink != u || s.over {
		s.mu.Unlock()
		return nil
	}
	return s
}

func (u *uplink) Result(lane, op uint64, o link.Outcome) {
	if s := u.lock(lane); s != nil {
		s.completePublish(op, o)
		s.dropAnswered()
		s.mu.Unlock()
	}
}

func (u *uplink) Applied(lane, op uint64) {
	if s := u.lock(lane); s != nil {
		s.noteApplied(op)
		s.mu.Unlock()
	}
}

func (u *uplink) Deliver(lane uint64, d link.Delivery) {
	if s := u.lock(lane); s != nil {
		s.deliver(&d)
		s.mu.Unlock()
	}
}

func (u *uplink) Answer(lane uint64, a *link.Answer) {
	if s := u.lock(lane); s != nil {
		s.answer(a)
		s.mu.Unlock()
	}
}

func (u *uplink) Event(lane uint64, e *link.Event) {
	switch e.Kind {
	case link.Ready:
		u.raiseVersion(e.Number)
		u.ready.Store(true)
		signal(u.holder.wake)
	case link.Invalidate:
		u.raiseVersion(e.Number)
	case link.Forget:
		u.holder.service.Forget(e.Reason)
		u.holder.logins.Forget(e.Reason)
	case link.OpenLogin:
		u.holder.logins.Apply(e.Login)
	case link.Progress:
		u.holder.NoteApplied(e.Number)
	case link.Alarm:
		if !u.hasEnded() {
			u.holder.alarm.set(e.Reason, e.Short, !u.ready.Load())
		}
	default:
		if s := u.lock(lane); s != nil {
			s.handleEvent(e)
			s.mu.Unlock()
		}
	}
}

func (u *uplink) raiseVersion(version uint64) {
	for old := u.version.Load(); old < version && !u.version.CompareAndSwap(old, version); {
		old = u.version.Load()
	}
}
