package ldap

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync/atomic"
	"time"

	goldap "github.com/go-ldap/ldap/v3"

	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
)

const (
	// wrongPasswordPause exceeds the time for which lockout policies usually count a failed bind.
	// Active Directory's default is 30 minutes.
	wrongPasswordPause = time.Hour
	// blockedPause follows a refusal that does not count towards a lockout.
	blockedPause = time.Minute
	// trustTime is how long after a successful bind further ones may run concurrently.
	trustTime = time.Second
)

var (
	errServiceRefused = errors.New("the directory refuses the service account in --ldap-bind-dn")

	// blockedAccount matches Active Directory's codes for a restricted, expired, disabled or locked account.
	blockedAccount = regexp.MustCompile(`\bdata (53[0-3]|701|773|775)\b`)
)

// serviceAccount keeps a wrong password from locking the account, which all nodes share.
type serviceAccount struct {
	dn, password string
	accepted     atomic.Pointer[time.Time]      // the last successful bind
	refusal      atomic.Pointer[serviceRefusal] // nil once a retry has succeeded
}

type serviceRefusal struct {
	err   error
	retry time.Time
}

// paused returns the last refusal until the password may be sent again.
func (a *serviceAccount) paused() error {
	if r := a.refusal.Load(); r != nil && time.Now().Before(r.retry) {
		return r.err
	}
	return nil
}

// bind sends the password, one bind at a time unless it has just worked. Each server has its own
// semaphore, turn, so that one that hangs does not delay the next.
func (a *serviceAccount) bind(ctx context.Context, conn *goldap.Conn, turn chan struct{}) error {
	if !fairshare.Acquire(ctx, turn) {
		return errTimeout
	}
	if at := a.accepted.Load(); at != nil && time.Since(*at) < trustTime {
		<-turn
	} else {
		defer func() { <-turn }()
	}
	previous := a.refusal.Load()
	if err := a.paused(); err != nil {
		return err
	}
	err := conn.Bind(a.dn, a.password)
	if err == nil {
		a.accepted.Store(new(time.Now()))
		a.refusal.CompareAndSwap(previous, nil)
	}
	if !goldap.IsErrorWithCode(err, goldap.LDAPResultInvalidCredentials) {
		return wrap("bind as the service account in --ldap-bind-dn", err)
	}
	pause := wrongPasswordPause
	if blockedAccount.MatchString(err.Error()) {
		pause = blockedPause
	}
	err = fmt.Errorf("%w: %w", errServiceRefused, wrap("bind", err))
	a.refusal.Store(&serviceRefusal{err, time.Now().Add(pause)})
	return err
}

// ServiceRetry reports whether the directory has refused the service account, and from when a login
// will try it again.
func (c *Client) ServiceRetry() (at time.Time, refused bool) {
	if r := c.service.refusal.Load(); r != nil {
		return r.retry, true
	}
	return time.Time{}, false
}
