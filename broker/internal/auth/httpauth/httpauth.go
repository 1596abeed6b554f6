package httpauth

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
	"github.com/warrenmq/warren/broker/internal/socket/netio"
)

// loginFailed is RabbitMQ's reason for missing or wrong credentials.
const loginFailed = "Login failed"

// SessionHeader has the auth.Login.Session of a request from the console. A client that sets it gains
// only what a login at the console would give.
const SessionHeader = "Warren-Session-Id"

// TicketScheme precedes a ticket in the Authorization header; see auth.Directory.Ticket.
const TicketScheme = "Warren-Ticket "

// Authenticator checks logins. *broker.Broker implements it.
type Authenticator interface {
	Authenticate(ctx context.Context, l auth.Login) (*auth.Identity, *auth.LoginError)
}

// Failure describes the response to a request whose client is not logged in.
type Failure struct {
	Status int    // 401, 429 or 503
	Code   string // names the status in an error body
	Reason string // safe to send to the client
	// OnlyLoopback is set if the login could succeed from a loopback address.
	OnlyLoopback bool

	retryAfter time.Duration
	bearer     bool // the client sent a Bearer token
}

// Unauthorized returns a failure with status 401, which asks the client for other credentials.
func Unauthorized(reason string) *Failure {
	return &Failure{Status: http.StatusUnauthorized, Code: "not_authorized", Reason: reason}
}

// SetHeaders adds the headers that tell the client how or when to try again.
func (f *Failure) SetHeaders(h http.Header) {
	switch {
	case f.Status != http.StatusUnauthorized:
		seconds := max(1, (f.retryAfter+time.Second-1)/time.Second)
		h.Set("Retry-After", strconv.FormatInt(int64(seconds), 10))
	case f.bearer:
		h.Set("WWW-Authenticate", `Bearer realm="Warren", error="invalid_token"`)
	default:
		h.Set("WWW-Authenticate", `Basic realm="RabbitMQ Management"`) // some monitors answer no other realm
	}
}

type localKey struct{}

// AsLocalAdministrator returns a request that Login accepts as auth.LocalAdministrator.
func AsLocalAdministrator(r *http.Request, name string) *http.Request {
	r = r.WithContext(context.WithValue(r.Context(), localKey{}, auth.LocalAdministrator(name)))
	r.RemoteAddr = "local"
	return r
}

// LocalAdministrator returns the name that was given to AsLocalAdministrator.
func LocalAdministrator(r *http.Request) (name string, ok bool) {
	if id, ok := r.Context().Value(localKey{}).(*auth.Identity); ok {
		return id.Name, true
	}
	return "", false
}

// Login checks a request's credentials. A request without any is refused, but is neither logged nor
// counted as a failed login: many clients send credentials only after a 401.
func Login(a Authenticator, r *http.Request) (*auth.Identity, *Failure) { return LoginFor(a, r, "") }

// LoginFor is Login for a request about a vhost, whose name only the web service uses.
func LoginFor(a Authenticator, r *http.Request, vhost string) (*auth.Identity, *Failure) {
	if id, ok := r.Context().Value(localKey{}).(*auth.Identity); ok {
		return id, nil
	}
	if !hasCredentials(r) {
		return nil, Unauthorized(loginFailed)
	}
	l, ok := credentials(r)
	if !ok {
		_, _ = authenticate(a, r, auth.Login{Method: auth.Malformed}) // logs the refusal
		return nil, Unauthorized(loginFailed +
			": the Authorization header must hold Basic credentials or a Bearer token")
	}
	l.Vhost, l.Session = vhost, r.Header.Get(SessionHeader)
	return authenticate(a, r, l)
}

// LoginOrAnonymous is like Login, but attempts an anonymous login for a request without
// credentials. Wrong credentials never fall back to anonymous access.
func LoginOrAnonymous(a Authenticator, r *http.Request) (*auth.Identity, *Failure) {
	if _, local := LocalAdministrator(r); local || hasCredentials(r) {
		return Login(a, r)
	}
	return authenticate(a, r, auth.Login{Method: auth.Anonymously})
}

func hasCredentials(r *http.Request) bool { return r.Header.Get("Authorization") != "" }

// credentials parses the Authorization header.
func credentials(r *http.Request) (l auth.Login, ok bool) {
	if user, secret, ok := r.BasicAuth(); ok {
		return auth.Login{Method: auth.ByPassword, User: user, Secret: secret}, true
	}
	if ticket, ok := strings.CutPrefix(r.Header.Get("Authorization"), TicketScheme); ok {
		return auth.Login{Method: auth.ByTicket, Secret: ticket}, true
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if token = strings.TrimSpace(token); token == "" || !strings.EqualFold(scheme, "Bearer") {
		return auth.Login{}, false
	}
	return auth.Login{Method: auth.ByToken, Secret: token}, true
}

func authenticate(a Authenticator, r *http.Request, l auth.Login) (*auth.Identity, *Failure) {
	l.Peer, l.Local, l.Protocol = r.RemoteAddr, netio.DialledAddr(r), protocols.HTTP.Name()
	id, err := a.Authenticate(r.Context(), l)
	switch {
	case err == nil:
		fairshare.Connection(r.Context()).Assign(fairshare.Owner{User: id.Name})
		return id, nil
	case err.Outcome == auth.Throttled:
		return nil, &Failure{Status: http.StatusTooManyRequests, Code: "too_many_requests",
			Reason: err.Error(), retryAfter: err.RetryAfter}
	case err.Outcome == auth.Unavailable:
		return nil, &Failure{Status: http.StatusServiceUnavailable, Code: "service_unavailable",
			Reason: err.Error()}
	}
	f := Unauthorized(loginFailed)
	if err.Detail != "" {
		f.Reason += ": " + err.Detail
	}
	f.bearer, f.OnlyLoopback = l.Method == auth.ByToken, err.OnlyLoopback()
	return nil, f
}
