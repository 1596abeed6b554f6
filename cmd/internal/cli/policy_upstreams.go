package cli

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/fsm"
)

// adviceTimeout keeps an unreachable HTTP port from delaying a command that needs it only for
// warnings.
const adviceTimeout = 5 * time.Second

// checkFederationKey warns if a policy's federation key selects no upstream.
func (s *setPolicy) checkFederationKey(ctx context.Context, std Streams, definition []byte) {
	key, value, _ := fsm.FederationKey(definition)
	if key == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	api, err := s.admin(ctx)
	type member struct{ Upstream string }
	type upstream struct{ Name string }
	var set struct{ Value []member }
	selects := func(u upstream) bool { return slices.Contains(set.Value, member{u.Name}) }
	switch {
	case key == upstreamComponent:
		set.Value = []member{{value}}
	case key != upstreamSetComponent:
		pattern, err := fsm.CompilePattern(value)
		if err != nil {
			warn(std.Err, key+" has no effect: "+err.Error())
			return
		}
		selects = func(u upstream) bool { return pattern.MatchString(u.Name) }
	case value == "all":
		selects = func(upstream) bool { return true }
	case err == nil:
		err = api.Get(ctx, adminapi.Path("parameters", key, s.Vhost, value), &set)
	}
	var upstreams []upstream
	if err == nil {
		err = api.Get(ctx, adminapi.Path("parameters", upstreamComponent, s.Vhost)+"?hide_passwords=true", &upstreams)
	}
	// Any other failure leaves the question open, as for a user who may not look up the HTTP ports.
	if known := err == nil || adminapi.Status(err) == http.StatusNotFound; known && !slices.ContainsFunc(upstreams, selects) {
		warn(std.Err, key+" selects no upstream, so it has no effect yet; see warren federation upstreams list")
	}
}
