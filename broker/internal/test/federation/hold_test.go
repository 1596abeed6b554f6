package federation_test

import (
	"testing"
	"time"
)

const (
	restoreHeld = "/api/restore?hold-links=true"
	localShovel = `{"value": {"src-uri": "amqp:///v", "src-queue": "from", "dest-uri": "amqp:///v", "dest-queue": "to"}}`
)

func (s *site) empty() {
	s.api.Must("DELETE", "/api/global-parameters/cluster_name", "")
	s.api.Must("DELETE", "/api/vhosts/v", "")
}

func TestRestoreHoldsLinksUntilTheyAreReleased(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		up, down := w.site("up"), w.site("down")
		down.subscribe("a")
		down.federate(up)
		down.api.Must("PUT", "/api/parameters/shovel/v/s", localShovel)
		backup := down.api.Must("GET", "/api/backup", "").Body
		down.disconnect(up)
		down.empty()
		up.publish("fed", "a", "backlog")
		advance(10 * time.Second)
		connections := len(up.list("connections"))

		down.api.Expect("POST", restoreHeld, backup[:len(backup)-1], 400, "truncated")
		down.api.Expect("DELETE", "/api/link-hold", "", 404, "")
		if r := down.api.Must("GET", restoreHeld, ""); r.Header.Get("Warren-Hold-Links") != "true" {
			t.Errorf("the check has the headers %v", r.Header)
		}
		down.api.Expect("POST", "/api/restore", backup, 200,
			`"held_links":2,"links":[{"component":"shovel","vhost":"v","name":"s"},{"component":"federation-upstream",`)
		down.restartLeader()
		down.awaitLinks("warren links release")
		down.api.Expect("DELETE", "/api/shovels/vhost/v/s/restart", "", 400, "warren links release")
		advance(time.Minute)
		down.api.Expect("GET", "/api/shovels", "", 200, "warren links release")
		down.awaitProblem("warren links release", true)
		down.awaitProblem("is down", false)
		down.expect()

		// Removing a held link leaves its queue, and a backup keeps the hold.
		backup = down.api.Must("GET", "/api/backup", "").Body
		down.empty()
		advance(time.Minute)
		down.api.Expect("POST", "/api/restore", backup, 200, `"held_links":2`)
		advance(time.Minute)
		if n := len(up.list("connections")); n != connections {
			t.Errorf("the upstream has %d connections, want %d", n, connections)
		}

		down.connect()
		down.api.Expect("DELETE", "/api/link-hold", "", 204, "")
		down.expect("backlog")
		down.awaitProblem("warren links release", false)
		advance(time.Minute)
		down.api.Expect("GET", "/api/shovels", "", 200, `"state":"running"`)
	})
}

func TestRestoreWithoutAHold(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		old, current := w.site("old", beforeFederation), w.site("current")
		backup := old.api.Must("GET", "/api/backup", "").Body
		old.api.Must("PUT", "/api/parameters/shovel/v/s", localShovel)
		withShovel := old.api.Must("GET", "/api/backup", "").Body
		old.empty()
		old.api.Expect("POST", "/api/restore", withShovel, 409, "needs feature level 18")
		old.api.Expect("POST", "/api/restore", backup, 200, `"held_links":0`)
		old.api.Expect("DELETE", "/api/link-hold", "", 404, "")

		current.empty()
		current.api.Expect("POST", restoreHeld, backup, 200, `"held_links":0`)
		current.api.Expect("DELETE", "/api/link-hold", "", 404, "")
	})
}
