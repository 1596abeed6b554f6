package auth

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/webservice"
)

const (
	// openLoginTime is how long a login is remembered after its session was last seen.
	openLoginTime = 5 * time.Minute
	// openLoginRenewal is how often the leader repeats a login to the other nodes.
	openLoginRenewal = time.Minute

	maxOpenLogins  = 16384
	evictionSample = 32
)

// loginKey identifies a session together with its credentials. Login.Session salts the password.
type loginKey [sha256.Size]byte

func (l *Login) key() loginKey {
	user := l.User
	if l.Method == ByToken {
		user = "" // the name that accompanies a token proves nothing
	}
	return sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q %q %t", l.Protocol, l.Session, l.Vhost, user, l.Secret,
		isLoopback(l.Peer)))
}

// LoginChange passes a change of the leader's OpenLogins to another node.
type LoginChange struct {
	_msgpack struct{} `msgpack:",omitempty"` //lint:ignore U1000 read by the encoder

	Key       []byte
	Ended     bool
	Identity  []byte        // unless empty, the change replaces the whole login
	Lifetime  time.Duration // only with Identity
	Decisions []byte        // from webservice.Decisions
}

// OpenLogins remembers the logins of sessions that must log in again while they stay open: a native
// client and a shovel under each leader, and the console for each request. Such a login stands if LDAP,
// the web service or the token issuer is unavailable then. The leader copies its logins to every node,
// which keeps them only in memory.
//
// The zero value is empty, and nil remembers nothing. Safe for concurrent use.
type OpenLogins struct {
	// Announce, unless nil, receives the changes for other nodes in order. It must not block. Set it
	// before any other use.
	Announce func(*LoginChange)

	mu     sync.Mutex // precedes the locks of the Decisions
	logins map[loginKey]*openLogin
	byUser map[string]map[loginKey]struct{}
}

// openLogin is immutable, except for expires.
type openLogin struct {
	user      string
	identity  []byte
	decisions *webservice.Decisions // nil unless the web service decides
	renewal   time.Time             // when to announce it again; zero if it came from another node
	expires   time.Time             // guarded by the mu of OpenLogins
}

// Keep remembers or renews the login of an open session. It ignores a login without Login.Session, and
// one that Warren has checked by itself.
func (o *OpenLogins) Keep(id *Identity) {
	if o == nil || id.session == nil {
		return
	}
	identity, err := id.MarshalBinary()
	if err != nil {
		return
	}
	key, now := id.session.key, time.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	if l := o.logins[key]; l != nil && now.Before(l.renewal) && l.decisions == DecisionsOf(id) && bytes.Equal(l.identity, identity) {
		l.expires = now.Add(openLoginTime)
		return
	}
	l := &openLogin{user: id.Name, identity: identity, decisions: DecisionsOf(id), renewal: now.Add(openLoginRenewal),
		expires: now.Add(openLoginTime)}
	o.put(key, l)
	l.decisions.Watch(func(encoded []byte) { o.announce(&LoginChange{Key: key[:], Decisions: encoded}) })
	l.copyTo(key, o.announce)
}

// Drop undoes Keep.
func (o *OpenLogins) Drop(id *Identity) {
	if id.session != nil {
		o.drop(id.session.key)
	}
}

func (o *OpenLogins) drop(key loginKey) {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.logins[key] != nil {
		o.remove(key)
		o.announce(&LoginChange{Key: key[:], Ended: true})
	}
}

// Forget drops a user's logins on this node only.
func (o *OpenLogins) Forget(user string) {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for key := range o.byUser[user] {
		o.remove(key)
	}
}

// CopyTo passes every login to send, which must not block. It is for a node that has missed changes.
func (o *OpenLogins) CopyTo(send func(*LoginChange)) {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for key, l := range o.logins {
		if l.hasExpired() {
			o.remove(key)
		} else {
			l.copyTo(key, send)
		}
	}
}

// Apply makes a change that the leader has announced. It ignores a malformed one.
func (o *OpenLogins) Apply(c *LoginChange) {
	if o == nil || c == nil || len(c.Key) != len(loginKey{}) {
		return
	}
	key := loginKey(c.Key)
	var id Identity
	o.mu.Lock()
	defer o.mu.Unlock()
	if c.Ended {
		o.remove(key)
	} else if id.UnmarshalBinary(c.Identity) == nil {
		o.put(key, &openLogin{user: id.Name, identity: c.Identity, decisions: DecisionsOf(&id),
			expires: time.Now().Add(c.Lifetime)})
	}
	if l := o.logins[key]; l != nil {
		l.decisions.Apply(c.Decisions)
	}
}

// find returns a new copy of a remembered identity, which shares its decisions, or nil.
func (o *OpenLogins) find(key loginKey) *Identity {
	o.mu.Lock()
	defer o.mu.Unlock()
	l, id := o.logins[key], new(Identity)
	if l == nil || l.hasExpired() || id.UnmarshalBinary(l.identity) != nil || id.Expired(time.Now()) {
		return nil
	}
	if id.service != nil {
		id.service.Decisions = l.decisions
	}
	return id
}

func (o *OpenLogins) announce(c *LoginChange) {
	if o.Announce != nil {
		o.Announce(c)
	}
}

func (l *openLogin) hasExpired() bool { return !time.Now().Before(l.expires) }

func (l *openLogin) copyTo(key loginKey, send func(*LoginChange)) {
	l.decisions.Copy(func(encoded []byte) {
		send(&LoginChange{Key: key[:], Identity: l.identity, Lifetime: time.Until(l.expires), Decisions: encoded})
	})
}

// put adds or replaces a login. The caller holds mu.
func (o *OpenLogins) put(key loginKey, l *openLogin) {
	o.remove(key)
	o.evict()
	if o.logins == nil {
		o.logins, o.byUser = map[loginKey]*openLogin{}, map[string]map[loginKey]struct{}{}
	}
	if o.byUser[l.user] == nil {
		o.byUser[l.user] = map[loginKey]struct{}{}
	}
	o.logins[key] = l
	o.byUser[l.user][key] = struct{}{}
}

// evict removes the expired logins of a random sample. If the table is still full, it removes one of
// the sampled user with the most. The caller holds mu.
func (o *OpenLogins) evict() {
	var victim loginKey
	seen, most := 0, 0
	for key, l := range o.logins {
		if n := len(o.byUser[l.user]); l.hasExpired() {
			o.remove(key)
		} else if n > most {
			victim, most = key, n
		}
		seen++
		if seen == evictionSample {
			break
		}
	}
	if len(o.logins) >= maxOpenLogins {
		o.remove(victim)
	}
}

// remove deletes a login, if it exists. The caller holds mu.
func (o *OpenLogins) remove(key loginKey) {
	l := o.logins[key]
	if l == nil {
		return
	}
	l.decisions.Watch(nil)
	delete(o.logins, key)
	delete(o.byUser[l.user], key)
	if len(o.byUser[l.user]) == 0 {
		delete(o.byUser, l.user)
	}
}
