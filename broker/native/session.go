package native

import (
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/leader/clientsession"
	"github.com/warrenmq/warren/protocol/native"
)

// session is a broker session, which may move from one connection to the next. It is that session's
// broker.Receiver.
type session struct {
	*broker.Session
	output atomic.Pointer[connection] // nil between two connections

	// The mu of resumableSessions guards these fields.
	owner *connection // it must close the session, unless another one takes it
	key   sessionKey
}

// Deliver implements broker.Receiver. broker.Session.Reattach requeues a delivery that is not sent.
func (s *session) Deliver(d broker.Delivery) {
	if n := s.output.Load(); n != nil {
		n.sendDelivery(&d)
	}
}

// Writable implements broker.Receiver.
func (s *session) Writable() bool {
	n := s.output.Load()
	return n != nil && n.Writable()
}

// Full implements broker.Receiver.
func (s *session) Full() bool {
	n := s.output.Load()
	return n == nil || n.Full()
}

// Cancelled implements broker.Receiver.
func (s *session) Cancelled(c broker.Cancellation) {
	if n := s.output.Load(); n != nil {
		n.send(&native.Cancel{Head: native.Head{Channel: c.Channel}, ConsumerTag: c.ConsumerTag, QueueGone: c.Cause == broker.QueueGone})
	}
}

// maxExpiredRanges keeps a native.Expired within the smallest frame size.
const maxExpiredRanges = 1024

// Expired tells the client which deliveries have timed out. tags is ascending.
func (s *session) Expired(channel uint32, tags []uint64) {
	n, f := s.output.Load(), native.Expired{Head: native.Head{Channel: channel}}
	for i := 0; n != nil && i < len(tags); i++ {
		if last := len(f.Ranges) - 1; last >= 0 && f.Ranges[last].To+1 == tags[i] {
			f.Ranges[last].To++
		} else {
			f.Ranges = append(f.Ranges, native.Range{From: tags[i], To: tags[i]})
		}
		if len(f.Ranges) == maxExpiredRanges || i == len(tags)-1 {
			n.send(&f)
			f.Ranges = nil
		}
	}
}

func (s *session) hasEnded() bool {
	select {
	case <-s.Ended():
		return true
	default:
		return false
	}
}

// sessionKey identifies a client by its secret, its login and its vhost.
type sessionKey struct {
	client clientsession.Digest
	vhost  string
}

// resumableSessions holds the sessions whose clients have sent a resume request. Safe for concurrent
// use.
type resumableSessions struct {
	mu    sync.Mutex
	byKey map[sessionKey]*session
}

func (all *resumableSessions) add(key sessionKey, s *session) {
	all.mu.Lock()
	defer all.mu.Unlock()
	s.key, all.byKey[key] = key, s
}

// has reports whether take would succeed.
func (all *resumableSessions) has(key sessionKey) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.byKey[key]
	return s != nil && !s.hasEnded()
}

// take makes n the owner of a client's session, and returns the former owner. s is nil if the client
// has none.
func (all *resumableSessions) take(key sessionKey, n *connection) (s *session, former *connection) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if s = all.byKey[key]; s == nil || s.hasEnded() {
		return nil, nil
	}
	former, s.owner = s.owner, n
	close(former.replaced)
	return s, former
}

// remove reports whether n still owns s. If so, no other connection can take it afterwards.
func (all *resumableSessions) remove(s *session, n *connection) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	if s.owner == n && all.byKey[s.key] == s {
		delete(all.byKey, s.key)
	}
	return s.owner == n
}
