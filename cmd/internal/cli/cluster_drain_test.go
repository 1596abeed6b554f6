//go:build unix

package cli

import (
	"net"
	"testing"

	"github.com/warrenmq/warren/cluster/loopback"
)

func TestDrainAndReviveANodeOfServe(t *testing.T) {
	amqp, err := loopback.Addresses(1) // no other process may take the port while it is closed
	must(t, err)
	node := startNode(t, append(anyPorts(t.TempDir()), "--node-id", "n1", "--amqp-addr", amqp[0])...)
	other := startNode(t, anyPorts(t.TempDir())...)
	t.Setenv("WARREN_SERVERS", node.native)
	expectOpen := func(want bool) {
		t.Helper()
		c, err := net.Dial("tcp", node.amqp)
		if err == nil {
			must(t, c.Close())
		}
		if (err == nil) != want {
			t.Errorf("connecting to the AMQP port: got %v, want success: %v", err, want)
		}
	}
	runSteps(t, step{"cluster drain n2 --timeout 1m", 1, "", "no member has the node ID n2"},
		step{"cluster drain n1 --timeout 1m --http " + other.http, 1, "", `send the request to the HTTP port of "n1"`})
	expectOpen(true)
	runSteps(t, step{"cluster drain n1 --timeout 1m", 0, "drained node n1", ""})
	expectOpen(false)
	runSteps(t, step{"cluster status --timeout 1m", 0, "n1 is drained", ""})
	runSteps(t, step{"cluster revive n1 --timeout 1m", 0, "revived node n1", ""})
	expectOpen(true)
	runSteps(t, step{"cluster drain n1 --timeout 1m --http " + other.http + "," + node.http, 0, "drained node n1", ""})
	expectOpen(false)
}
