package doctor

import (
	"context"
	"strings"

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/broker/server"
)

const checkHTTPAuth = "authentication service"

// HTTPAuth asks each URL of the authentication service from this host. The settings must be valid.
func HTTPAuth(ctx context.Context, settings server.HTTPAuth) (results []diagnosis.Result) {
	if !settings.Enabled() {
		return nil
	}
	if err := settings.Check(ctx); err == nil {
		results = append(results, diagnosis.Found(checkHTTPAuth, "all four URLs answer"))
	} else {
		for failure := range strings.SplitSeq(err.Error(), "\n") {
			results = append(results, diagnosis.Found(checkHTTPAuth, "%s", failure).
				As(diagnosis.Fail, "check the service and the --auth-http settings"))
		}
	}
	if settings.AllowPlain = false; len(settings.Problems()) > 0 {
		results = append(results, diagnosis.Found(checkHTTPAuth, "requests leave this host unencrypted").
			As(diagnosis.Warn, "use https:// URLs, and unset --auth-http-allow-plain"))
	}
	return results
}
