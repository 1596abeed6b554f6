package websession

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/httpauth"
	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/fsm"
)

// logoutTimeout limits the leader's part of a logout.
const logoutTimeout = 10 * time.Second

// logOut deletes the cookie in any case. It answers 204 only if every node refuses the session, and
// the provider has revoked its refresh token.
func (e *endpoint) logOut(w http.ResponseWriter, r *http.Request) {
	body, _ := readRequest(w, r) // the body is optional
	setCookie(w, r, cookieName(r), "", -1)
	refresh, _ := refreshToken(r, body)
	ctx := context.WithoutCancel(r.Context()) // the page may close
	forward := withCredentials(r.WithContext(ctx), r.Header.Get(tokenHeader))
	forward.Body, forward.ContentLength, forward.TransferEncoding = http.NoBody, 0, nil
	result := e.askLeader(forward)
	if refresh.Text != "" && e.Provider != nil {
		release := e.admit(r)
		if release == nil {
			writeBusy(w)
			return
		}
		defer release()
		var err error
		if result.status == http.StatusUnauthorized {
			result, refresh, err = e.renewToLogOut(forward, refresh)
		}
		if err = cmp.Or(err, e.Provider.Revoke(ctx, r.Header.Get("Origin"), refresh)); err != nil {
			writeJSON(w, http.StatusServiceUnavailable, errorBody{"service_unavailable",
				"the identity provider has not revoked the refresh token: " + err.Error()})
			return
		}
	}
	result.report(w)
}

// renewToLogOut ends a session whose access token has expired, because the leader needs a login. It
// returns the refresh token that remains to be revoked.
func (e *endpoint) renewToLogOut(r *http.Request, refresh oauth.Credential) (*leaderAnswer, oauth.Credential, error) {
	grant, err := e.Provider.Renew(r.Context(), r.Header.Get("Origin"), refresh)
	if err != nil { // even after a refusal, because a copy may have replaced the refresh token
		return nil, refresh, err
	}
	if grant.Refresh.Text != "" {
		refresh = grant.Refresh
	}
	r.Header.Set("Authorization", "Bearer "+grant.Access)
	return e.askLeader(r), refresh, nil
}

func (e *endpoint) askLeader(r *http.Request) *leaderAnswer {
	answer := &leaderAnswer{header: http.Header{}}
	if r.Header.Get(httpauth.SessionHeader) == "" { // there is no cookie
		answer.status = http.StatusUnauthorized
	} else {
		e.Leader.ServeHTTP(answer, r)
	}
	return answer
}

// leaderAnswer is an http.ResponseWriter that keeps the response of EndOnLeader, or of the way there.
type leaderAnswer struct {
	bytes.Buffer
	header http.Header
	status int
}

func (a *leaderAnswer) Header() http.Header    { return a.header }
func (a *leaderAnswer) WriteHeader(status int) { a.status = status }

// report passes the answer on to the browser.
func (a *leaderAnswer) report(w http.ResponseWriter) {
	var body struct {
		Message string `json:"message"`
		Reason  string `json:"reason"` // from the relay
	}
	_ = json.Unmarshal(a.Bytes(), &body) // without a text, the status suffices
	const stillValid = "a copy of the session may still be valid: "
	switch reason := stillValid + cmp.Or(body.Message, body.Reason, http.StatusText(a.status)); a.status {
	case http.StatusNoContent, http.StatusUnauthorized: // the latter session had already ended
		w.WriteHeader(http.StatusNoContent)
	case http.StatusAccepted:
		writeJSON(w, a.status, errorBody{"unconfirmed", body.Message})
	case http.StatusForbidden:
		writeJSON(w, a.status, errorBody{"forbidden", reason})
	case http.StatusNotFound: // the leader's release is older
		reason = stillValid + fmt.Sprintf("a logout needs feature level %d; upgrade every node", fsm.LevelLogouts)
		fallthrough
	default:
		writeJSON(w, http.StatusServiceUnavailable, errorBody{"service_unavailable", reason})
	}
}

// EndOnLeader returns the handler for the requests that Config.Leader takes to the leader.
func EndOnLeader(access Access) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), logoutTimeout)
		defer cancel()
		if !access.LoggedOut(r.Header.Get(httpauth.SessionHeader)) {
			id, failure := httpauth.Login(access, r)
			if failure != nil {
				if failure.OnlyLoopback {
					failure.Status, failure.Reason = http.StatusForbidden, "its user may only connect from localhost"
				}
				writeFailure(w, failure)
				return
			}
			if err := access.LogOut(ctx, id); err != nil {
				writeJSON(w, http.StatusServiceUnavailable, errorBody{"service_unavailable", err.Error()})
				return
			}
		}
		if missing := access.AwaitMembers(ctx); missing != nil {
			writeJSON(w, http.StatusAccepted, errorBody{"unconfirmed", "the session has ended, but these nodes may " +
				"show their status to a copy of it until they catch up: " + strings.Join(missing, ", ")})
			return
		}
		w.WriteHeader(http.StatusNoContent)
	})
}
