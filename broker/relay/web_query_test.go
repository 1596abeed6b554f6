package relay

import (
	"strings"
	"testing"
)

func TestUnparsableQueryReachesTheLeader(t *testing.T) {
	n := newFakeCluster()
	n.startWeb(t, "a")
	follower := n.startWeb(t, "b")
	n.lead("a")
	for _, path := range []string{"/api/q?if-empty=true;if-unused=true", "/api/q?if-empty=%zz"} {
		if _, seen := ask(t, follower, path, ""); !strings.HasPrefix(seen, "a PUT "+path+" ") {
			t.Errorf("%s arrived as %q", path, seen)
		}
	}
}
