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
	StatusIsOpen() bool
	PermitStatus(id *auth.Identity) error
	Principal(id *auth.Identity) (*auth.Principal, error)
	RemoveAs(ctx context.Context, id *auth.Identity, client broker.Client, nodeID string, force bool) error
}

// requirement checks what a route requires of its client, and returns the login if it needs one.
type requirement func(r *http.Request) (*auth.Identity, *httpauth.Failure)

func (*api) noLogin(*http.Request) (*auth.Identity, *httpauth.Failure) { return nil, nil }

// statusLogin requires a login of other hosts, or what the node's settings require instead. It uses
// this node's state, so it needs no leader.
func (a *api) statusLogin(r *http.Request) (*auth.Identity, *httpauth.Failure) {
	if a.statusIsOpenTo(r) {
		return nil, nil
	}
	return a.localLogin(r, a.Access.PermitStatus)
}

// metricsLogin is statusLogin, but a login must have the monitoring tag: metrics name every vhost.
func (a *api) metricsLogin(r *http.Request) (*auth.Identity, *httpauth.Failure) {
	if a.statusIsOpenTo(r) {
		return nil, nil
	}
	return a.localLogin(r, a.permitRole(auth.Monitoring))
}

func (a *api) statusIsOpenTo(r *http.Request) bool {
	return a.Access == nil || a.Access.StatusIsOpen() || !a.Access.StatusNeedsLogin() && isFromOwnHost(r)
}

// administratorLogin requires the administrator tag, whatever the node's settings. It needs no leader either.
func (a *api) administratorLogin(r *http.Request) (*auth.Identity, *httpauth.Failure) {
	if a.Access == nil {
		return nil, &httpauth.Failure{Status: http.StatusServiceUnavailable, Code: "unavailable",
			Reason: "this route needs an administrator, and this server has no users"}
	}
	return a.localLogin(r, a.permitRole(auth.Administrator))
}

// permitRole returns a check for localLogin.
func (a *api) permitRole(role auth.Role) func(*auth.Identity) error {
	return func(id *auth.Identity) error {
		user, err := a.Access.Principal(id)
		if err != nil {
			return err
		}
		return cmp.Or(a.Access.PermitStatus(id), permit.Require(user, role))
	}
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
	id, failure := httpauth.Login(a.Access, r)
	if failure != nil {
		return false
	}
	user, err := a.Access.Principal(id)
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
