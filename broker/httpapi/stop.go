package httpapi

import (
	"net"
	"net/http"
	"net/netip"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/httpauth"
)

// hostLogin requires the administrator tag, except from a client on the node's own host, which only
// has to be allowed to read the status.
func (a *api) hostLogin(r *http.Request) (*auth.Identity, *httpauth.Failure) {
	if isFromOwnHost(r) {
		return a.statusLogin(r)
	}
	return a.administratorLogin(r)
}

func isFromOwnHost(r *http.Request) bool {
	local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if !ok || r.Header.Get("Forwarded")+r.Header.Get("X-Forwarded-For")+r.Header.Get("X-Real-Ip") != "" {
		return false
	}
	to, _ := netip.ParseAddrPort(local.String())
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	return err == nil && (from.Addr().IsLoopback() || from.Addr() == to.Addr())
}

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
