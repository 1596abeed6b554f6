package auth

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func sessionLogin(user string, session int) *Identity {
	l := Login{User: user, Session: fmt.Sprint(session)}
	return &Identity{Name: user, kind: storedUser, session: &loginSession{secret: l.Session, key: l.key()}}
}

func TestFloodOfSessionsEvictsItsOwnLogins(t *testing.T) {
	var o OpenLogins
	for i := range 100 {
		o.Keep(sessionLogin(fmt.Sprint("quiet", i), 0))
	}
	for i := range maxOpenLogins + 1000 {
		o.Keep(sessionLogin("flood", i))
	}
	if len(o.logins) != maxOpenLogins {
		t.Errorf("got %d logins, want %d", len(o.logins), maxOpenLogins)
	}
	for i := range 100 {
		if o.find(sessionLogin(fmt.Sprint("quiet", i), 0).session.key) == nil {
			t.Fatalf("the login of user %d was evicted", i)
		}
	}
}

func TestCopyingDoesNotProlongALogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var first, second OpenLogins
		id := sessionLogin("ann", 0)
		first.Keep(id)
		time.Sleep(openLoginTime - time.Second)
		first.CopyTo(second.Apply)
		if second.find(id.session.key) == nil {
			t.Error("the copy lacks the login")
		}
		time.Sleep(time.Second)
		if second.find(id.session.key) != nil {
			t.Error("the copy has outlived the login")
		}
	})
}
