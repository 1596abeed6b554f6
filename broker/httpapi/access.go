package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/httpauth"
	"github.com/warrenmq/warren/broker/internal/auth/permit"
)

// Access decides which clients may use the endpoints. *broker.Broker implements it.
type Access interface {
	httpauth.Authenticator
	StatusNeedsLogin() bool
	PermitStatus(id *auth.Identity) error
	RemoveAs(ctx context.Context, id *auth.Identity, client broker.Client, nodeID string, force bool) error
}

// userResolver is an Access that knows the users' tags.
type userResolver interface {
	Principal(*auth.Identity) (*auth.Principal, error)
}

// requirement checks what a route requires of its client, and returns the login if it needs one.
type requirement func(r *http.Request) (*auth.Identity, *httpauth.Failure)

func (*api) noLogin(*http.Request) (*auth.Identity, *httpauth.Failure) { return nil, nil }

// statusLogin requires the monitoring tag if the node's settings restrict its status. It uses this
// node's state, so it needs no leader.
func (a *api) statusLogin(r *http.Request) (*auth.Identity, *httpauth.Failure) {
	if a.Access == nil || !a.Access.StatusNeedsLogin() {
		return nil, nil
	}
	return a.localLogin(r, a.Access.PermitStatus)
}

// administratorLogin requires the administrator tag, whatever the node's settings. It needs no leader either.
func (a *api) administratorLogin(r *http.Request) (*auth.Identity, *httpauth.Failure) {
	if _, ok := a.Access.(userResolver); !ok {
		return nil, &httpauth.Failure{Status: http.StatusServiceUnavailable, Code: "unavailable",
			Reason: "this route needs an administrator, and this server has no users"}
	}
	return a.localLogin(r, a.permitAdministrator)
}

func (a *api) permitAdministrator(id *auth.Identity) error {
	user, err := a.Access.(userResolver).Principal(id)
	if err != nil {
		return err
	}
	return cmp.Or(permit.Require(user, auth.Administrator), a.Access.PermitStatus(id))
}

// localLogin logs the client in, and checks its user on this node's state.
func (a *api) localLogin(r *http.Request, check func(*auth.Identity) error) (*auth.Identity, *httpauth.Failure) {
	id, failure := httpauth.Login(a.Access, r)
	if failure != nil {
		return nil, failure
	}
	err := check(id)
	if err != nil && a.barrier(r.Context()) == nil { // a follower may not have applied a new tag yet
		err = check(id)
	}
	if err != nil {
		return nil, refused(err)
	}
	return id, nil
}

// monitors reports whether a request that has passed statusLogin has the monitoring tag.
func (a *api) monitors(r *http.Request) bool {
	if a.Access == nil || a.Access.StatusNeedsLogin() {
		return true
	}
	users, ok := a.Access.(userResolver)
	id, failure := httpauth.Login(a.Access, r)
	if !ok || failure != nil {
		return false
	}
	user, err := users.Principal(id)
	return err == nil && user.Is(auth.Monitoring)
}

// changeLogin requires a user or anonymous access. The handler passes the login to the broker,
// which checks on the leader's state that it may make the change.
func (a *api) changeLogin(r *http.Request) (*auth.Identity, *httpauth.Failure) {
	if a.Access == nil {
		return nil, nil
	}
	return httpauth.LoginOrAnonymous(a.Access, r)
}

// refused converts the broker's AccessRefused error.
func refused(err error) *httpauth.Failure {
	if reason, retry := strings.CutPrefix(err.Error(), "NO_LEADER - "); retry {
		return &httpauth.Failure{Status: http.StatusServiceUnavailable, Code: "unavailable", Reason: reason}
	}
	return httpauth.Unauthorized(strings.TrimPrefix(err.Error(), "ACCESS_REFUSED - "))
}

func writeFailure(w http.ResponseWriter, f *httpauth.Failure) {
	f.SetHeaders(w.Header())
	writeError(w, f.Status, f.Code, f.Reason)
}
