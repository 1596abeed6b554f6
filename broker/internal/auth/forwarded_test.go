package auth

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/broker/internal/socket/netio"
)

// slowIssuer accepts each token after a delay.
type slowIssuer time.Duration

func (s slowIssuer) Verify(ctx context.Context, _ string) (*oauth.Token, error) {
	select {
	case <-time.After(time.Duration(s)):
		return &oauth.Token{User: "service"}, nil
	case <-ctx.Done():
		return nil, oauth.ErrUnavailable
	}
}

func TestFewForwardedLoginsWaitLong(t *testing.T) {
	token := Login{Method: ByToken, Secret: "token", Peer: "other:1"}
	throttled := Login{User: "alice", Secret: "test12", Peer: remote}
	for name, c := range map[string]struct {
		login    Login
		delay    time.Duration
		relay    string
		accepted int64
	}{
		"slow issuer":   {token, time.Second, "follower", 16},
		"prompt issuer": {token, 100 * time.Millisecond, "follower", 100},
		"not forwarded": {token, time.Second, "", 100},
		"throttled":     {throttled, 0, "follower", 16},
	} {
		synctest.Test(t, func(t *testing.T) {
			state := new(oneUser)
			state.create(1)
			a := newTestAuthenticator(state, upToDate)
			a.tokens = slowIssuer(c.delay)
			var logins sync.WaitGroup
			for i := range 60 {
				logins.Go(func() { _, _ = a.Authenticate(t.Context(), Login{User: "bob", Secret: fmt.Sprint(i), Peer: remote}) })
			}
			logins.Wait()
			var accepted atomic.Int64
			for range 100 {
				logins.Go(func() {
					if _, err := a.Authenticate(netio.WithRelay(t.Context(), c.relay), c.login); err == nil {
						accepted.Add(1)
					} else if err.Outcome == Refused {
						t.Errorf("%s: a correct login was refused", name)
					}
				})
			}
			logins.Wait()
			if left := a.issuerWaits.waiting + a.throttleWaits.waiting; accepted.Load() != c.accepted || left != 0 {
				t.Errorf("%s: %d logins were accepted, want %d; %d still count", name, accepted.Load(), c.accepted, left)
			}
		})
	}
}
