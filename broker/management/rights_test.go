package management_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

func TestRightsFollowThePermissionPatterns(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.root.PutUser("ann", "management")
		w.root.Permit("%2F", "ann", "^mine", "^amq[.]default$", "^(?!secret)")
		w.root.PutUser("admin", "administrator")
		ann, admin := w.relayed.As("ann"), w.direct.As("admin")
		for _, c := range []struct {
			client     webtest.Client
			path, want string
		}{
			{ann, "queues/%2F/mine", `{"configure":true,"write":false,"read":true}`},
			{ann, "queues/%2F/secret", `{"configure":false,"write":false,"read":false}`},
			{ann, "exchanges/%2F/amq.default", `{"configure":false,"write":true,"read":true}`},
			{admin, "queues/%2F/mine", `{"configure":false,"write":false,"read":false}`},
		} {
			c.client.Expect("GET", "/api/whoami/"+c.path, "", 200, c.want)
		}
		ann.Expect("GET", "/api/whoami/queues/missing/q", "", 404, "")
		if n := w.log.Count("refused"); n != 0 {
			w.t.Errorf("asking for rights logged %d refusals", n)
		}
	})
}
