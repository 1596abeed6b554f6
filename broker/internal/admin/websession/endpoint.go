package websession

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/httpauth"
	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
)

// Path is where a browser logs in (POST), reads its session (GET) and logs out (DELETE).
const Path = "/v1/session"

var errNoTag = errors.New("the console needs one of the tags management, policymaker, monitoring and administrator")

// Access checks logins against this node's state, so only LogOut needs the leader. *broker.Broker
// implements it.
type Access interface {
	httpauth.Authenticator
	Principal(id *auth.Identity) (*auth.Principal, error)
	StatusNeedsLogin() bool
	AuditRefusal(id *auth.Identity, client broker.Client, request string, err error)
	Ticket(id *auth.Identity, session string, expires time.Time) string
	LoggedOut(session string) bool
	LogOut(ctx context.Context, id *auth.Identity) error
	AwaitMembers(ctx context.Context) (missing []string)
}

// Config holds what Wrap needs. NodeID and Version are shown to users who are logged in.
type Config struct {
	Access          Access
	Leader          http.Handler // takes a request for Path to the leader's EndOnLeader
	NodeID, Version string
	Provider        *oauth.Client // nil if the console offers no login at an identity provider
}

type endpoint struct {
	Config
	origin        *http.CrossOriginProtection
	anyone, users slots
}

type sessionBody struct {
	User         *userBody `json:"user"` // nil if the client is not logged in
	StatusAccess bool      `json:"status_access"`
	NodeID       string    `json:"node_id"`
	Version      string    `json:"version"`
	OAuth        string    `json:"oauth,omitempty"` // "offered" or "required" if there is a provider
}

type userBody struct {
	Name string   `json:"name"`
	Tags []string `json:"tags"`
}

type tokenBody struct {
	Token     string  `json:"token"`
	Renewal   string  `json:"renewal,omitempty"`    // the sealed refresh token
	ExpiresIn float64 `json:"expires_in,omitempty"` // seconds; only for a login at the provider
}

type errorBody struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

func (e *endpoint) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	if e.origin.Check(r) != nil {
		writeJSON(w, http.StatusForbidden, errorBody{"forbidden", "cross-origin requests may not make changes"})
		return
	}
	if step, ok := strings.CutPrefix(r.URL.EscapedPath(), providerPath); ok {
		e.serveProvider(w, r, step)
		return
	}
	switch r.Method {
	case http.MethodGet, http.MethodHead:
		e.describe(w, r)
	case http.MethodPost:
		e.logIn(w, r)
	case http.MethodDelete:
		e.logOut(w, r)
	default:
		w.Header().Set("Allow", "DELETE, GET, HEAD, POST")
		writeJSON(w, http.StatusMethodNotAllowed, errorBody{"method_not_allowed", "use GET, POST or DELETE"})
	}
}

// describe succeeds without a login too, because the console asks before it shows the login form.
func (e *endpoint) describe(w http.ResponseWriter, r *http.Request) {
	session := sessionBody{StatusAccess: !e.Access.StatusNeedsLogin()}
	if e.Provider != nil {
		session.OAuth = "offered"
		if e.Provider.Required() {
			session.OAuth = "required"
		}
	}
	switch _, user, failure := e.user(r); {
	case failure == nil:
		session.User = &userBody{user.Name, append([]string{}, user.Tags...)}
		session.StatusAccess = session.StatusAccess || user.Is(auth.Monitoring)
		session.NodeID, session.Version = e.NodeID, e.Version
	case failure.Status != http.StatusUnauthorized:
		writeFailure(w, failure)
		return
	}
	writeJSON(w, http.StatusOK, session)
}

func (e *endpoint) logIn(w http.ResponseWriter, r *http.Request) {
	if e.Provider != nil && e.Provider.Required() {
		writeJSON(w, http.StatusForbidden, errorBody{"forbidden", "the console accepts only logins at the identity provider"})
		return
	}
	credentials := r.Header.Get("Authorization")
	if strings.HasPrefix(credentials, httpauth.TicketScheme) { // the new session would outlast a logout
		writeFailure(w, httpauth.Unauthorized("a session cannot begin another; log in with a password"))
		return
	}
	id, _, failure := e.user(r)
	if failure != nil {
		writeFailure(w, failure)
		return
	}
	key, expires := newKey(), time.Now().Add(lifetime)
	if ticket := e.Access.Ticket(id, sessionID(key), expires); ticket != "" {
		credentials = httpauth.TicketScheme + ticket
	}
	setCookie(w, r, cookieName(r), key, int(lifetime.Seconds()))
	writeJSON(w, http.StatusOK, tokenBody{Token: seal(credentials, key, expires)})
}

// user returns the request's login and user if it may use the management API.
func (e *endpoint) user(r *http.Request) (*auth.Identity, *auth.Principal, *httpauth.Failure) {
	id, failure := httpauth.Login(e.Access, r)
	if failure != nil {
		return nil, nil, failure
	}
	user, err := e.Access.Principal(id)
	switch {
	case err != nil:
		return nil, nil, httpauth.Unauthorized(err.Error())
	case !user.Is(auth.Management):
		e.Access.AuditRefusal(id, broker.Client{Peer: r.RemoteAddr, Protocol: protocols.HTTP.Name()}, r.Method+" "+Path, errNoTag)
		return nil, nil, httpauth.Unauthorized(errNoTag.Error())
	}
	return id, user, nil
}

func writeFailure(w http.ResponseWriter, f *httpauth.Failure) {
	f.SetHeaders(w.Header())
	writeJSON(w, f.Status, errorBody{f.Code, f.Reason})
}

func writeJSON[Body sessionBody | tokenBody | startBody | errorBody](w http.ResponseWriter, status int, body Body) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has disconnected
}
