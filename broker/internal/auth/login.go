package auth

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/ldap"
	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/broker/internal/auth/password"
	"github.com/warrenmq/warren/broker/internal/auth/throttle"
	"github.com/warrenmq/warren/broker/internal/auth/webservice"
)

// Method is the kind of credentials that a client presents.
type Method uint8

// The login methods.
const (
	ByPassword    Method = iota // Secret is the password of User, or an OAuth 2 token
	ByToken                     // Secret is an OAuth 2 token
	ByCertificate               // User comes from a verified client certificate; "" if there is none
	Anonymously
	Malformed // the mechanism is unknown or the credentials cannot be parsed; always refused
	ByTicket  // Secret comes from Directory.Ticket
)

// Login is one attempt to log in.
type Login struct {
	Method       Method
	User, Secret string
	// OtherUser is RabbitMQ's spelling of the name in a certificate, if that differs. It applies unless
	// User exists.
	OtherUser string `msgpack:",omitempty"`
	// Unnamed means that the client named no user, and the protocol has filled in guest.
	Unnamed  bool   `msgpack:",omitempty"`
	Peer     string // the client's address, as HOST:PORT
	Protocol string // for the audit log
	// UsersOutdated means that the node has not replayed its log, and so cannot tell which users exist.
	UsersOutdated bool
	// The web service is told the Vhost of an MQTT, STOMP or HTTP client, and an MQTT client's ID.
	Vhost, ClientID string `msgpack:",omitempty"`
	// Session, unless "", is a secret that all logins of one session share; see OpenLogins.
	Session string `msgpack:",omitempty"`

	Local string // the address that the client has dialled, as HOST:PORT; may be ""

	// These fields only describe the login in events. They may be zero.
	Mechanism string
	TLS       bool

	patience time.Duration // unless zero, the longest wait for LDAP or the web service
}

// ClaimedUser returns User in a form that is safe to log: shortened, and never a token that a client
// sent in place of the name.
func (l *Login) ClaimedUser() string {
	if oauth.LooksLikeToken(l.User) {
		return "(token)"
	}
	if l.Method == ByCertificate {
		return clip(cmp.Or(l.OtherUser, l.User)) // the administrator needs the whole name to create the user
	}
	return l.User[:min(len(l.User), 64)]
}

// Outcome classifies a failed login.
type Outcome uint8

// The outcomes of a failed login. The client may retry after all but Refused.
const (
	Refused     Outcome = iota // the credentials are wrong
	Throttled                  // not checked, because the source has failed too often
	Unavailable                // this node cannot check the credentials now
)

// LoginError describes a failed login.
type LoginError struct {
	Outcome Outcome
	// Detail may be sent to the client. It is "" if any detail would help to guess credentials.
	Detail     string
	RetryAfter time.Duration // if Outcome is Throttled

	reason    string // for the log
	authentic bool   // the credentials are genuine, so the failure is not a guess
	outage    bool   // LDAP, the web service or the token issuer has not decided
}

func (e *LoginError) Error() string {
	if e.Detail == "" {
		return "login was refused"
	}
	return e.Detail
}

func refuse(reason string) *LoginError { return &LoginError{reason: reason} }

func explain(outcome Outcome, detail string) *LoginError {
	return &LoginError{Outcome: outcome, Detail: detail, reason: detail}
}

// outage returns the error for a provider that has not decided. Only the log gets the cause.
func outage(cause error, detail string) *LoginError {
	return &LoginError{Outcome: Unavailable, Detail: detail, reason: cause.Error(), outage: true}
}

// TokenVerifier checks OAuth 2 tokens. *oauth.Verifier implements it.
type TokenVerifier interface {
	Verify(ctx context.Context, raw string) (*oauth.Token, error)
}

// ErrOutdated means that a node could not catch up, and may not even know that the default user has
// been changed.
var ErrOutdated = errors.New("this node has not applied its log since it started")

// Authenticator checks logins. Safe for concurrent use.
type Authenticator struct {
	directory *Directory
	tokens    TokenVerifier
	ldap      *ldap.Client       // nil if LDAP is not configured
	service   *webservice.Client // likewise for HTTP authentication
	open      *OpenLogins        // nil without a provider
	catchUp   func(context.Context) error
	audit     *Audit
	hasher    *password.Hasher
	throttle  *throttle.Throttle

	providerWaits, issuerWaits, throttleWaits forwardedWaits
}

// NewAuthenticator returns an Authenticator. tokens is nil if OAuth 2 is not configured. catchUp
// waits until the local state includes every confirmed change, and fails if there is no leader.
func NewAuthenticator(d *Directory, tokens TokenVerifier, catchUp func(context.Context) error,
	audit *Audit) *Authenticator {
	providers, ok := tokens.(Providers)
	if !ok {
		providers.TokenVerifier = tokens
	}
	d.service = providers.Service
	return &Authenticator{directory: d, tokens: providers.TokenVerifier, ldap: providers.LDAP, service: providers.Service,
		open: providers.Open, catchUp: catchUp, audit: audit, hasher: password.NewHasher(), throttle: throttle.New()}
}

// HashPassword computes the slow hash of a new password.
func (a *Authenticator) HashPassword(ctx context.Context, secret string) (password.Hash, error) {
	return a.hasher.Hash(ctx, secret)
}

// Authenticate checks a login and logs a failure. It may block for a slow hash, the token issuer,
// LDAP, the web service or the leader.
func (a *Authenticator) Authenticate(ctx context.Context, l Login) (*Identity, *LoginError) {
	if l.Method == ByPassword && a.tokens != nil && oauth.LooksLikeToken(l.Secret) {
		l.Method = ByToken
	}
	var id *Identity
	var err *LoginError
	switch kind := l.kind(); {
	case kind != "" && slices.Contains(a.directory.settings.RefusedLogins, kind):
		err = explain(Refused, "this node does not accept "+kind+" logins")
	case l.administersAsGuest() && slices.Contains(a.directory.settings.RefusedLogins, guestPasswordLogin):
		err = explain(Refused, "this port does not accept the password guest; change it, or log in as another user")
	case l.Method == Anonymously:
		id = &Identity{kind: anonymousClient, local: a.directory.isLocal(l)}
		if _, refusal := a.directory.resolveAnonymous(id); refusal != nil {
			err = explain(Refused, refusal.Error())
		}
	case l.Method == Malformed:
		err = refuse("unsupported mechanism or malformed credentials")
	default:
		id, err = a.checkConsole(ctx, l)
	}
	if err != nil {
		a.audit.loginFailed(l, err)
		return nil, err
	}
	return id, nil
}

// Withdraw logs and returns the failure of a login that was accepted on a state that may be outdated.
func (a *Authenticator) Withdraw(l Login, why error) *LoginError {
	err := explain(Unavailable, why.Error())
	a.audit.loginFailed(l, err)
	return err
}

// checkCredentials checks a login, unless its source is throttled.
func (a *Authenticator) checkCredentials(ctx context.Context, l Login) (id *Identity, err *LoginError) {
	attempt := throttle.Attempt{Source: l.Peer, User: l.User, Secret: l.Secret}
	if l.Method == ByToken {
		attempt.User = "" // the name that accompanies a token proves nothing
	} else if a.usesLDAP(l) {
		attempt.User = ldap.Fold(l.User)
	}
	if err := a.awaitTurn(ctx, attempt); err != nil {
		return nil, err
	}
	if l.Method == ByToken {
		id, err = a.checkToken(ctx, l)
		if err != nil && err.Outcome == Refused && !err.authentic {
			a.throttle.Failed(attempt)
		}
	} else {
		id, err = a.checkCurrentUser(ctx, l, attempt)
	}
	if err == nil {
		a.throttle.Succeeded(attempt)
	}
	return id, err
}

// checkCurrentUser is checkUser, but does not rely on users that may be outdated.
func (a *Authenticator) checkCurrentUser(ctx context.Context, l Login, attempt throttle.Attempt) (*Identity, *LoginError) {
	if l.UsersOutdated && errors.Is(a.catchUp(ctx), ErrOutdated) {
		return nil, explain(Unavailable, noLeader)
	}
	check := a.userCheck(ctx, l, attempt)
	id, err := check()
	if err == nil || err.Outcome != Refused {
		return id, err
	}
	if a.directory.awaitNewLogin(ctx, l) {
		if id, err := check(); err == nil {
			return id, nil
		}
	}
	if l.Method != ByToken {
		a.throttle.Failed(attempt)
	}
	if l.User == "" {
		return nil, err
	}
	return a.recheckUser(ctx, l, check, err)
}

// recheckUser repeats a refused login after this node has caught up with the leader, because the
// user or its password may be new. If it cannot catch up, only the default user's refusal is final.
func (a *Authenticator) recheckUser(ctx context.Context, l Login, check func() (*Identity, *LoginError),
	refusal *LoginError) (*Identity, *LoginError) {
	switch err := a.catchUp(ctx); {
	case err == nil:
		return check() // the hasher remembers its result for an unchanged hash
	case a.directory.IsDefaultUser(l.User) && !errors.Is(err, ErrOutdated):
		return nil, refusal
	}
	return nil, explain(Unavailable, noLeader)
}

func (a *Authenticator) checkToken(ctx context.Context, l Login) (*Identity, *LoginError) {
	if a.tokens == nil {
		return nil, explain(Refused, "this node does not accept tokens; set --oauth-issuer")
	}
	waiting, end := a.issuerWaits.begin(ctx)
	token, err := a.tokens.Verify(waiting, l.Secret)
	end()
	switch {
	case errors.Is(err, oauth.ErrUnavailable), err != nil && ctx.Err() != nil:
		return nil, outage(err, "this node cannot fetch the token issuer's keys")
	case err != nil:
		failure := explain(Refused, err.Error())
		if r, ok := errors.AsType[*oauth.Refusal](err); ok {
			failure.reason, failure.authentic = failure.reason+" ("+r.Claims+")", r.Authentic
		}
		return nil, failure
	case !isLoopback(l.Peer) && slices.Contains(a.directory.settings.LoopbackUsers, token.User):
		return nil, &LoginError{reason: onlyLoopback, authentic: true}
	case !oauth.IsLoginOnly(token):
		return &Identity{Name: token.User, kind: tokenUser, token: token}, nil
	}
	l.User = token.User
	id, failure := a.checkCurrentUser(ctx, l, throttle.Attempt{})
	if failure != nil {
		failure.authentic = true
		return nil, failure
	}
	id.token = token
	return id, nil
}

const (
	wrongPassword = "wrong user name or password"
	onlyLoopback  = "this user may only connect from localhost; see --loopback-users"
	// The beginning of noLeader is protocol: the warren command recognizes it.
	noLeader = "this node cannot check the login because it cannot reach a leader or catch up with it"
)

// checkUser checks a login against the local state. A certificate or token has already proved the name.
func (a *Authenticator) checkUser(ctx context.Context, l Login, attempt throttle.Attempt) (*Identity, *LoginError) {
	d := a.directory
	if l.OtherUser != "" {
		if _, stored := d.state.User(l.User); !stored && !d.IsDefaultUser(l.User) {
			l.User = l.OtherUser
		}
	}
	id := &Identity{Name: l.User, kind: storedUser, local: d.isLocal(l)}
	user, stored := d.state.User(l.User)
	id.number = user.Number
	switch {
	case l.Method == ByCertificate && l.User == "":
		return nil, explain(Refused, "EXTERNAL needs a client certificate that contains a user name")
	case d.IsDefaultUser(l.User):
		if err := a.checkDefaultUser(ctx, l, id, attempt); err != nil {
			return nil, err
		}
	case l.Method == ByCertificate && !stored:
		return nil, refuse("the user named in the client certificate does not exist")
	case l.Method == ByToken && !stored:
		return nil, explain(Refused, "the token is for user '"+l.User+"', which does not exist")
	case l.Method == ByCertificate, l.Method == ByToken:
	case !d.state.AccessDefaults().UsersCreated && !stored:
		return nil, refuse(wrongPassword) // there are no user names to hide
	default:
		hash := password.Hash{Algorithm: user.Algorithm, Text: user.Hash}
		if hash.Text == "" {
			hash = password.DecoyFor(l.User) // take as long as for a user with a password
		}
		if err := a.checkPassword(ctx, hash, attempt); err != nil {
			if a.ldap != nil && err.Outcome == Refused {
				err.reason = d.whyNotLDAP(l.User)
			} else if a.service != nil && err.Outcome == Refused {
				err.reason += "; the authentication service is not asked about the name of a stored user"
			}
			return nil, err
		}
		id.hash = user.Hash
	}
	if !id.local && slices.Contains(d.settings.LoopbackUsers, l.User) {
		return nil, refuse(onlyLoopback)
	}
	return id, nil
}

// checkDefaultUser checks the default user's password, if the login needs one, and completes id.
func (a *Authenticator) checkDefaultUser(ctx context.Context, l Login, id *Identity, attempt throttle.Attempt) *LoginError {
	login := a.directory.DefaultLogin()
	id.kind, id.hash, id.number = defaultUser, login.Hash.Text, 0
	if id.hash == "" && !a.directory.settings.SetsDefaultLogin() {
		id.number = builtInLogin
	}
	switch {
	case l.Method != ByPassword:
	case login.Password == "":
		return a.checkPassword(ctx, login.Hash, attempt)
	case !constantTimeEqual(l.Secret, login.Password):
		return refuse(wrongPassword)
	}
	return nil
}

func (a *Authenticator) checkPassword(ctx context.Context, hash password.Hash, attempt throttle.Attempt) *LoginError {
	matches, err := a.hasher.Verify(ctx, hash, attempt.Secret, func() error {
		if refusal := a.admit(attempt); refusal != nil {
			return refusal
		}
		return nil
	})
	if errors.Is(err, password.ErrMismatch) {
		a.throttle.Failed(attempt) // the right password would have passed at once
	}
	if refusal, ok := errors.AsType[*LoginError](err); ok {
		return refusal
	}
	switch {
	case err != nil:
		return explain(Unavailable, "this node is checking too many passwords; try again later")
	case !matches:
		return refuse(wrongPassword)
	}
	return nil
}

// constantTimeEqual compares two strings. Its timing reveals nothing about the content of want.
func constantTimeEqual(given, want string) bool {
	a, b := sha256.Sum256([]byte(given)), sha256.Sum256([]byte(want))
	return subtle.ConstantTimeCompare(a[:], b[:]) == 1
}
