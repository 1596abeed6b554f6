package relay

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cluster"
)

// A leader that is elected again during a dial serves the client in its new term.
func TestOnlyAnotherLeaderEndsARelayedConnection(t *testing.T) {
	for leader, want := range map[string]string{"n1": "", "n2": leaderChanged, "": leaderChanged} {
		synctest.Test(t, func(t *testing.T) {
			upstream, _ := net.Pipe()
			r := &connection{upstream: upstream, leader: "n1"}
			r.observe(cluster.Leadership{Server: leader, Term: 3})
			time.Sleep(leaderGrace)
			synctest.Wait()
			if r.reason != want {
				t.Errorf("under the leader %q: got the close reason %q, want %q", leader, r.reason, want)
			}
		})
	}
}
