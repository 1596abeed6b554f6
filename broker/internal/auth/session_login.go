package auth

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/throttle"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
)

// outagePatience is how long a remembered login waits for a provider that is known to be failing.
const outagePatience = 250 * time.Millisecond

// loginSession ties an identity to its entry in OpenLogins.
type loginSession struct {
	secret   string // Login.Session
	key      loginKey
	recalled bool // the provider has not checked this login
}

// SessionOf returns the Login.Session with which an identity's token may be replaced, or "".
func SessionOf(id *Identity) string {
	if id.session == nil {
		return ""
	}
	return id.session.secret
}

// OnlyResumes reports whether a login was accepted only because its session is open. It must open no other.
func OnlyResumes(id *Identity) bool { return id.session != nil && id.session.recalled }

// checkSession is checkCredentials, but lets an open session keep its login while the provider that
// has accepted it is unavailable.
func (a *Authenticator) checkSession(ctx context.Context, l Login) (*Identity, *LoginError) {
	hasProvider := l.Method == ByToken || a.usesLDAP(l) || a.usesService(l)
	if a.open == nil || l.Session == "" || !hasProvider {
		return a.checkCredentials(ctx, l)
	}
	key := l.key()
	if a.open.find(key) != nil && (a.service.FailsLogins() || a.ldap != nil && a.ldap.Unavailable()) {
		l.patience = outagePatience
	}
	id, failure := a.checkCredentials(ctx, l)
	switch former := a.open.find(key); {
	case failure == nil:
		if former != nil && former.service != nil && id.service != nil {
			id.service.Decisions = former.service.Decisions
		}
	case failure.outage && former != nil:
		id = former
	default:
		if failure.Outcome == Refused {
			a.open.drop(key)
		}
		return nil, failure
	}
	id.session = &loginSession{secret: l.Session, key: key, recalled: failure != nil}
	if protocols.Named(l.Protocol).LogsInPerRequest() { // its requests are the only sign of the session
		a.open.Keep(id)
	}
	return id, nil
}

// mismatch returns the function with which a provider reports a wrong password that it does not return.
func (a *Authenticator) mismatch(l Login, attempt throttle.Attempt) func() {
	return func() {
		a.throttle.Failed(attempt)
		a.open.drop(l.key())
	}
}
