package websession

import (
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/httpauth"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
)

// Path is where a browser logs in (POST), reads its session (GET) and logs out (DELETE).
const Path = "/v1/session"

var errNoTag = errors.New("the console needs one of the tags management, policymaker, monitoring and administrator")

// Access checks logins against this node's state, so it needs no leader. *broker.Broker implements
// it.
type Access interface {
	httpauth.Authenticator
	Principal(id *auth.Identity) (*auth.Principal, error)
	StatusNeedsLogin() bool
	AuditRefusal(id *auth.Identity, client broker.Client, request string, err error)
}

// Config holds what Wrap needs. NodeID and Version are shown to users who are logged in.
type Config struct {
	Access          Access
	NodeID, Version string
}

type endpoint struct {
	Config
	origin *http.CrossOriginProtection
}

type sessionBody struct {
	User         *userBody `json:"user"` // nil if the client is not logged in
	StatusAccess bool      `json:"status_access"`
	NodeID       string    `json:"node_id"`
	Version      string    `json:"version"`
}

type userBody struct {
	Name string   `json:"name"`
	Tags []string `json:"tags"`
}

type tokenBody struct {
	Token string `json:"token"`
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
	switch r.Method {
	case http.MethodGet, http.MethodHead:
		e.describe(w, r)
	case http.MethodPost:
		e.logIn(w, r)
	case http.MethodDelete:
		setKey(w, r, "", -1)
		w.WriteHeader(http.StatusNoContent)
	default:
		w.Header().Set("Allow", "DELETE, GET, HEAD, POST")
		writeJSON(w, http.StatusMethodNotAllowed, errorBody{"method_not_allowed", "use GET, POST or DELETE"})
	}
}

// describe succeeds without a login too, because the console asks before it shows the login form.
func (e *endpoint) describe(w http.ResponseWriter, r *http.Request) {
	session := sessionBody{StatusAccess: !e.Access.StatusNeedsLogin()}
	switch user, failure := e.user(r); {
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
	if _, failure := e.user(r); failure != nil {
		writeFailure(w, failure)
		return
	}
	token, key, err := seal(r.Header.Get("Authorization"), time.Now().Add(lifetime))
	if err != nil {
		writeJSON(w, http.StatusInternalServerError, errorBody{"internal", err.Error()})
		return
	}
	setKey(w, r, key, int(lifetime.Seconds()))
	writeJSON(w, http.StatusOK, tokenBody{token})
}

// user returns the request's user if it may use the management API.
func (e *endpoint) user(r *http.Request) (*auth.Principal, *httpauth.Failure) {
	id, failure := httpauth.Login(e.Access, r)
	if failure != nil {
		return nil, failure
	}
	user, err := e.Access.Principal(id)
	switch {
	case err != nil:
		return nil, httpauth.Unauthorized(err.Error())
	case !user.Is(auth.Management):
		e.Access.AuditRefusal(id, broker.Client{Peer: r.RemoteAddr, Protocol: protocols.HTTP.Name()}, r.Method+" "+Path, errNoTag)
		return nil, httpauth.Unauthorized(errNoTag.Error())
	}
	return user, nil
}

func writeFailure(w http.ResponseWriter, f *httpauth.Failure) {
	f.SetHeaders(w.Header())
	writeJSON(w, f.Status, errorBody{f.Code, f.Reason})
}

func writeJSON[Body sessionBody | tokenBody | errorBody](w http.ResponseWriter, status int, body Body) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has disconnected
}
