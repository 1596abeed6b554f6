package httpapi

import (
	"net/http"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/httpauth"
	"github.com/warrenmq/warren/broker/internal/socket/netio"
)

// hostLogin requires the administrator tag, except from a client on the node's own host, which only
// has to be allowed to read the status.
func (a *api) hostLogin(r *http.Request) (*auth.Identity, *httpauth.Failure) {
	if isFromOwnHost(r) {
		return a.statusLogin(r)
	}
	return a.administratorLogin(r)
}

// isFromOwnHost relies on the listener, which gives a request through a proxy no local address.
func isFromOwnHost(r *http.Request) bool { return netio.IsOwnHost(r.RemoteAddr, netio.DialledAddr(r)) }

// announceStop lets this node's stop guard tell the guards of the other nodes about itself.
func (a *api) announceStop(w http.ResponseWriter, r *http.Request) {
	if a.AnnounceStop == nil {
		writeError(w, http.StatusServiceUnavailable, "unavailable", "this node is not part of a cluster")
	} else if err := a.AnnounceStop(r.URL.Query().Get("state")); err != nil {
		writeError(w, http.StatusBadRequest, "bad_request", err.Error())
	} else {
		w.WriteHeader(http.StatusNoContent)
	}
}
