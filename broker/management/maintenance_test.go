package management_test

import (
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
)

func (w *world) expectDrained(n *nodetest.Node, want bool) {
	w.t.Helper()
	status, text := 200, ""
	if want {
		status, text = 503, "drained"
	}
	w.Client("192.0.2.3", n).Expect("GET", "/healthz/ready", "", status, text)
}

func TestDrainAndReviveChangeOnlyTheNamedNode(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		follower, onFollower := w.followers[0], w.relayed.As(webtest.Root)
		path := "/api/nodes/" + follower.ID
		w.root.Expect("PUT", path+"/drain", "", 421, "this is node "+w.leader.ID)
		onFollower.Expect("PUT", path+"/drain?dry_run=true", "", 400, "dry_run")
		w.expectDrained(follower, false)
		for range 2 {
			onFollower.Expect("PUT", path+"/drain", "", 204, "")
			w.expectDrained(follower, true)
		}
		w.expectDrained(w.leader, false)
		onFollower.Expect("PUT", "/api/nodes/warren@"+follower.ID+"/revive/", "", 204, "")
		w.expectDrained(follower, false)

		w.root.Expect("PUT", "/api/nodes/"+w.leader.ID+"/drain", "", 204, "")
		if w.Leader() == w.leader {
			t.Error("the drained node still leads")
		}
		w.root.Expect("PUT", "/api/nodes/"+w.leader.ID+"/revive", "", 204, "")
		for action, want := range map[string]int{"node.drain": 3, "node.revive": 2} {
			if got := w.log.Count("audit=" + action + " user=root"); got != want {
				t.Errorf("%s was audited %d times, want %d", action, got, want)
			}
		}
	})
}

func TestDrainAndReviveNeedACurrentAdministrator(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		follower := w.followers[0]
		path := "/api/nodes/" + follower.ID
		w.root.PutUser("monitor", "monitoring")
		w.root.PutUser("former", "administrator")
		w.relayed.As("former").Expect("PUT", path+"/revive", "", 204, "")
		w.relayed.Expect("PUT", path+"/drain", "", 401, "")
		w.relayed.As("monitor").Expect("PUT", path+"/drain", "", 401, "Not administrator")
		w.expectDrained(follower, false)

		heal := w.Partition(follower)
		w.root.Must("DELETE", "/api/users/former", "")
		w.relayed.As("former").Expect("PUT", path+"/drain", "", 503, "leader")
		heal()
		w.AwaitConvergence()
		w.expectDrained(follower, false)
	})
}
