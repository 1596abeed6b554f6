package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// login is how a client authenticates. Each login option replaces the previous one.
type login struct {
	mechanism string // SASL mechanism
	user      string
	secret    string                                // password or token
	token     func(context.Context) (string, error) // if set, it supplies the secret
}

func (l login) isAnonymous() bool { return l.mechanism == "" || l.mechanism == "ANONYMOUS" }

// WithCredentials authenticates with a user name and password (SASL PLAIN). By default the client
// logs in anonymously.
func WithCredentials(user, password string) Option {
	return func(o *options) { o.login = login{mechanism: "PLAIN", user: user, secret: password} }
}

// WithExternalAuth logs in as the user that the client certificate names (SASL EXTERNAL). Pass the
// certificate to [WithTLS].
func WithExternalAuth() Option {
	return func(o *options) { o.login = login{mechanism: "EXTERNAL"} }
}

// WithToken logs in with an OAuth 2 access token. The client calls token before every attempt to
// connect, which can be many times a second during a failover, so the function should cache its
// result. It must return when its context ends. An error fails [Dial]; during a reconnection, the
// client tries again.
//
// The broker disconnects a client whose token has expired, and the client reconnects with a new
// one. If that is refused, the client keeps trying for a minute, at most once a second, before the
// connection ends. To avoid the interruption, call [Connection.UpdateSecret] in time.
func WithToken(token func(ctx context.Context) (string, error)) Option {
	return func(o *options) { o.login = login{mechanism: "PLAIN", token: token} }
}

// tokenTimeout limits one call of the function given to WithToken.
const tokenTimeout = 30 * time.Second

const (
	// tokenGracePeriod is how long a reconnection continues while its tokens are refused.
	tokenGracePeriod = time.Minute

	// refusedTokenPause is the shortest pause after a refused token. A node's budget for failed
	// logins refills at this rate, so one client does not exhaust it.
	refusedTokenPause = time.Second
)

// tokenGrace gives a token source time to replace a refused token during one reconnection.
type tokenGrace struct {
	since time.Time // start of the current series of refusals; zero if there is none
}

// review takes a round's failures and the error with which they would end the connection, if any.
// It returns the shortest pause before the next round, or the error if it stands.
func (g *tokenGrace) review(failed failedProbes, final error) (time.Duration, error) {
	switch cause := failed.cause(); {
	case errors.Is(final, ErrAccessRefused):
		if g.since.IsZero() {
			g.since = time.Now()
		}
		if time.Since(g.since) < tokenGracePeriod {
			return refusedTokenPause, nil
		}
	case final == nil:
		if _, accepted := failed.followers(); !accepted &&
			(errors.Is(cause, ErrAccessRefused) || errors.Is(cause, ErrOverloaded)) {
			return refusedTokenPause, nil
		}
		g.since = time.Time{}
	}
	return 0, final
}

// errNoToken marks a failure of the function given to WithToken.
var errNoToken = errors.New("cannot get a token")

// hello returns the frame that is sent first on every network connection.
func (o *options) hello(ctx context.Context, as login) (*native.Hello, error) {
	if as.token != nil {
		ctx, cancel := context.WithTimeout(ctx, tokenTimeout)
		defer cancel()
		var err error
		if as.secret, err = as.token(ctx); err != nil {
			return nil, fmt.Errorf("%w: %w", errNoToken, err)
		}
		if as.secret == "" {
			return nil, fmt.Errorf("%w: the token is empty", errNoToken)
		}
	}
	hello := native.Hello{Head: native.Head{RID: 2}, Version: native.ProtocolVersion, ClientName: o.name,
		Vhost: o.vhost, Mechanism: as.mechanism, FrameMax: native.DefaultFrameMax,
		Heartbeat: uint32((o.heartbeat + time.Second - 1) / time.Second)}
	if as.mechanism == "PLAIN" {
		hello.Response = []byte("\x00" + as.user + "\x00" + as.secret)
	}
	return &hello, nil
}

// UpdateSecret replaces the token that the connection logged in with by a newer one for the same
// user, whose expiry and scopes then apply. It returns [ErrNotAllowed] if the broker rejects the
// token.
//
// After [WithCredentials], reconnections use the new secret as the password. If the connection
// logged in with a real password, that is the only effect, and the broker does not check it.
func (c *Connection) UpdateSecret(ctx context.Context, secret string) error {
	k := &call{recent: true, onSuccess: func(*call) { c.login.secret = secret }}
	return c.do(ctx, k, func(rid uint64) native.Frame {
		return &native.UpdateSecret{Head: controlHead(rid), Secret: secret}
	})
}
