package broker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

// rights holds a session's login and its current permissions.
type rights struct {
	identity atomic.Pointer[auth.Identity] // replaced by UpdateSecret
	access   atomic.Pointer[auth.Access]   // written with mu held, once the session is open

	mu        sync.Mutex
	answering int    // calls of Answering in progress; guarded by mu
	lost      string // why the session must end; "" while it may stay; guarded by mu
}

func (s *Session) access() *auth.Access { return s.rights.access.Load() }

// grantAccess sets the permissions of a new session. It fails if the user may not open it.
func (s *Session) grantAccess(id *auth.Identity) error {
	user, err := s.control.verifiedPrincipal(id)
	if err != nil {
		return err
	}
	access := auth.ClientAccess(user, s.Vhost, s.mqttID)
	if !s.mayStay(access) {
		err := errorf(fsm.NotAllowed, "NOT_ALLOWED - %s", s.vhostRefusal())
		s.control.audit.Refusal(s.actor(), auth.WithScopes(err, id))
		return err
	}
	s.rights.identity.Store(id)
	s.rights.access.Store(access)
	return nil
}

// mayStay reports whether a user with the given access may have this session. An administrator may
// manage a vhost without having permissions in it.
func (s *Session) mayStay(a *auth.Access) bool {
	if s.Vhost.Number == 0 {
		return a.Is(auth.Management)
	}
	return a.Connects || s.operator && a.Is(auth.Administrator)
}

func (s *Session) vhostRefusal() string {
	return fmt.Sprintf("access to vhost '%s' refused for user '%s'", s.Vhost.Name, s.Client.User)
}

// accessChanged refreshes the sessions of the named users, and those of anonymous clients if their
// mode has changed. It delays the results of all clients, so it leaves other sessions alone.
func (l *leadership) accessChanged(users []string) {
	l.control.changes.Add(1)
	l.notifyParameters()
	changed := make(map[string]bool, len(users)+1)
	for _, name := range users {
		changed[name] = true
	}
	mode := l.control.users.Anonymous()
	changed[""], l.anonymous = mode != l.anonymous, mode
	shadowed := auth.ShadowedBy(users)
	var affected []*Session
	l.mu.Lock()
	for _, s := range l.sessions {
		if changed[s.Client.User] || shadowed(s.rights.identity.Load()) {
			affected = append(affected, s)
		}
	}
	l.mu.Unlock()
	deadline := time.Now().Add(maxInlineRevocation)
	if affected = slices.DeleteFunc(affected, func(s *Session) bool { return s.refreshAccess(deadline) }); len(affected) > 0 {
		l.revokeLater(affected)
	}
}

// refreshAccess applies the user's current permissions. It cancels the consumers of queues that the
// user may no longer read, and ends the session if the user may no longer have it. The
// deadline and the result are those of revokeUnreadable.
func (s *Session) refreshAccess(deadline time.Time) bool {
	r := &s.rights
	if r.identity.Load().IsEmbedded() {
		return true
	}
	r.mu.Lock()
	access := auth.Revoked(s.Client.User)
	if user, err := s.control.users.Resolve(r.identity.Load()); err != nil {
		r.lost = cmp.Or(r.lost, err.Error())
	} else if current := auth.ClientAccess(user, s.Vhost, s.mqttID); s.mayStay(current) && r.lost == "" {
		access = current
	} else if _, exists := s.machine.Vhost(s.Vhost.Name); !exists && s.Vhost.Number != 0 {
		r.lost = cmp.Or(r.lost, fmt.Sprintf("vhost '%s' is deleted", s.Vhost.Name))
	} else {
		r.lost = cmp.Or(r.lost, s.vhostRefusal())
	}
	r.access.Store(access)
	staying := r.lost == ""
	r.mu.Unlock()
	if !staying {
		deadline = time.Time{} // no pattern runs
	}
	defer s.endIfLost()
	return s.revokeUnreadable(staying, deadline)
}

// endIfLost ends a session whose user has lost access to it, unless a response is pending.
func (s *Session) endIfLost() {
	r := &s.rights
	r.mu.Lock()
	reason, pending := r.lost, r.answering > 0
	r.mu.Unlock()
	if reason == "" || pending || s.operator {
		return
	}
	select {
	case <-s.ended:
	default:
		s.log.Info("closing connection", "connection", s.Name(), "peer", s.Client.Peer, "reason", reason)
		s.end(reason)
	}
}

// Answering calls respond, which runs a request and sends its response. If the user loses access
// meanwhile, as by deleting itself, further requests are refused at once, but the session ends only
// after respond has returned.
func (s *Session) Answering(respond func()) {
	add := func(n int) {
		s.rights.mu.Lock()
		defer s.rights.mu.Unlock()
		s.rights.answering += n
	}
	add(1)
	respond()
	add(-1)
	s.endIfLost()
}

// checkExpiry ends the session if its token has expired.
func (s *Session) checkExpiry() {
	if id := s.rights.identity.Load(); auth.HasToken(id) && id.Expired(time.Now()) {
		s.refreshAccess(time.Time{})
	}
}

// UpdateSecret replaces the session's token with another one for the same user, whose permissions
// and expiry then apply. It fails with NotAllowed if that token is refused. It does nothing for a
// session that did not log in with a token.
func (s *Session) UpdateSecret(ctx context.Context, secret string) error {
	if !auth.HasToken(s.rights.identity.Load()) {
		return nil
	}
	id, failure := s.control.authenticate(ctx, auth.Login{Method: auth.ByToken, User: s.Client.User, Secret: secret,
		Peer: s.Client.Peer, Protocol: s.Client.Protocol})
	if failure != nil {
		return errorf(fsm.NotAllowed, "NOT_ALLOWED - New secret was refused: %v", failure)
	}
	if id.Name != s.Client.User {
		err := errorf(fsm.NotAllowed, "NOT_ALLOWED - New secret was refused: it is for user '%s', not '%s'",
			id.Name, s.Client.User)
		s.control.audit.Refusal(s.actor(), err)
		return err
	}
	s.rights.identity.Store(id)
	s.refreshAccess(time.Time{})
	return nil
}
