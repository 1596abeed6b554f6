package nativecheck

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/client"
)

// ledger records what the clients observe. It is safe for concurrent use until the check begins.
type ledger struct {
	mu        sync.Mutex  // guards the fields below, and all sessions and receipts
	published []time.Time // by message number
	answered  int         // how many of them; any answer but a confirm is a violation
	sessions  []*session
	receipts  []*receipt   // in the order of arrival
	done      map[int]bool // messages of the shared queue that an acknowledgement may have removed
	freezes   []Trouble
}

// session is the record of one client.Connection.
type session struct {
	name, host string
	queue      string    // that it consumes; may be ""
	ready      time.Time // when it last became ready for requests
	outages    []*outage
	losses     []*loss
	latest     int // highest message number received, or -1
}

// loss is a call of the loss handler.
type loss struct {
	client.Loss
	at     time.Time
	outage *outage // the latest one; nil if there was none
}

// receipt is a delivery that an application has received.
type receipt struct {
	session          *session
	message, attempt int
	received         time.Time
	settling         time.Time // when the application asked to settle it
	settled          time.Time // when it got the result
	requeued         bool      // otherwise acknowledged
	interrupted      bool      // its handler returned the error of its context, and left the requeue to Handle
	err              error
	loss             *loss // that accounts for it; set by the checker
}

func (l *ledger) locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// publishing returns the number of the next message.
func (l *ledger) publishing() (number int) {
	l.locked(func() { number, l.published = len(l.published), append(l.published, time.Now()) })
	return number
}

func (l *ledger) open(name, host, queue string) *session {
	s := &session{name: name, host: host, queue: queue, ready: time.Now(), latest: -1}
	l.locked(func() { l.sessions = append(l.sessions, s) })
	return s
}

// current returns the outage that has not ended, or nil. The caller holds the ledger's mu.
func (s *session) current() *outage {
	if n := len(s.outages); n > 0 && s.outages[n-1].End.IsZero() {
		return s.outages[n-1]
	}
	return nil
}

// broke records the end of a network connection, and reports whether an outage begins with it.
func (l *ledger) broke(s *session, node int, cause string) (began bool) {
	l.locked(func() {
		if began = s.current() == nil; began {
			s.outages = append(s.outages, &outage{Period: Period{Start: time.Now()}, host: s.host, since: s.ready})
		}
		o := s.current()
		o.breaks = append(o.breaks, linkBreak{time.Now(), node, cause})
	})
	return began
}

// endOutage ends a session's current outage, if any.
func (l *ledger) endOutage(s *session) {
	l.locked(func() {
		if o := s.current(); o != nil {
			o.End, s.ready = time.Now(), time.Now()
		}
	})
}

// closed records a call of Connection.Close, which a fault can keep from reaching the leader.
func (l *ledger) closed(s *session, node int, began time.Time) {
	l.endOutage(s)
	l.locked(func() {
		s.outages = append(s.outages, &outage{Period: Period{began, time.Now()}, host: s.host, since: s.ready,
			breaks: []linkBreak{{time.Now(), node, "closed"}}, closing: true})
	})
}

func (l *ledger) lost(s *session, reported client.Loss) {
	l.locked(func() {
		entry := &loss{Loss: reported, at: time.Now()}
		for _, o := range s.outages {
			if !o.closing {
				entry.outage = o
			}
		}
		s.losses = append(s.losses, entry)
	})
}

func (l *ledger) received(s *session, message, attempt int) *receipt {
	r := &receipt{session: s, message: message, attempt: attempt, received: time.Now()}
	l.locked(func() { l.receipts, s.latest = append(l.receipts, r), max(s.latest, message) })
	return r
}

// settle records an acknowledgement or a requeue, which do performs.
func (l *ledger) settle(r *receipt, requeue bool, do func() error) error {
	began := time.Now()
	err := do()
	l.locked(func() {
		r.settling, r.settled, r.requeued, r.err = began, time.Now(), requeue, err
		if r.message >= 0 && r.session.queue == jobQueue && !requeue && (err == nil || errors.Is(err, client.ErrOutcomeUnknown)) {
			l.done[r.message] = true
		}
	})
	return err
}

// interrupted records that a handler's context has ended. err is nil if Handle is stopping.
func (l *ledger) interrupted(r *receipt, err error) {
	l.locked(func() {
		r.settling, r.settled, r.requeued, r.interrupted, r.err = time.Now(), time.Now(), true, true, err
	})
}

// froze records a freeze that has ended.
func (l *ledger) froze(hosts []string, p Period) {
	l.locked(func() {
		for _, host := range hosts {
			l.freezes = append(l.freezes, Trouble{Period: p, Kind: frozen, Node: -1, Host: host})
		}
	})
}

// connected reports whether no client on the given hosts is in an outage.
func (l *ledger) connected(hosts []string) (ok bool) {
	l.locked(func() {
		ok = !slices.ContainsFunc(l.sessions, func(s *session) bool {
			return s.current() != nil && slices.Contains(hosts, s.host)
		})
	})
	return ok
}

// drained reports whether the workers have finished all messages, which are confirmed.
func (l *ledger) drained() (ok bool) {
	l.locked(func() { ok = l.answered == len(l.published) && len(l.done) == l.answered })
	return ok
}

// workersProgress rises with each step towards drained.
func (l *ledger) workersProgress() (n int) {
	l.locked(func() { n = l.answered + len(l.done) })
	return n
}

// subscribersProgress rises with each step towards subscribersReached. Later messages do not count,
// because one subscriber may receive them while another is stuck.
func (l *ledger) subscribersProgress(message int) (n int) {
	l.locked(func() {
		for _, s := range l.sessions {
			if s.subscribes() {
				n += min(s.latest, message) + 1
			}
		}
	})
	return n
}

// subscribersReached reports whether each subscriber has received a message or a later one.
func (l *ledger) subscribersReached(message int) (ok bool) {
	l.locked(func() {
		ok = !slices.ContainsFunc(l.sessions, func(s *session) bool { return s.subscribes() && s.latest < message })
	})
	return ok
}

func (s *session) subscribes() bool { return s.queue != "" && s.queue != jobQueue }

// outagesDuring returns the outages that overlap a period.
func (s *session) outagesDuring(start, end time.Time) []*outage {
	return slices.DeleteFunc(slices.Clone(s.outages), func(o *outage) bool { return !o.overlaps(start, end) })
}

// unacknowledged returns how many messages of the shared queue have no confirmed acknowledgement.
func (l *ledger) unacknowledged() (n int) {
	l.locked(func() {
		acknowledged := map[int]bool{}
		for _, r := range l.receipts {
			if r.session.queue == jobQueue && !r.requeued && r.err == nil {
				acknowledged[r.message] = true
			}
		}
		n = len(l.published) - len(acknowledged)
	})
	return n
}

func (l *ledger) isPublished(message int) (ok bool) {
	l.locked(func() { ok = message >= 0 && message < len(l.published) })
	return ok
}
