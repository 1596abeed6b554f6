package server_test

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
)

func withGuest(c *server.Config) { c.Broker.DefaultUser, c.Broker.DefaultPassword = "", "" }

func TestRestartedNodeChecksNoPasswordBeforeItHasItsUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := webtest.Start(t, withGuest)
		leader, followers := c.Roles()
		guest := c.Client("127.0.0.1", leader).Login("guest", "guest")
		guest.PutUser("admin", "administrator")
		guest.Must("DELETE", "/api/users/guest", "")
		for _, n := range c.Nodes {
			n.Stop()
		}
		followers[0].Restart()
		alone := c.Client("127.0.0.1", followers[0])
		for _, client := range []webtest.Client{alone.Login("guest", "guest"), alone.As("admin")} {
			client.Expect("GET", "/api/health/checks/local-alarms", "", 503, "cannot check the login")
		}
		alone.Login("guest", "guest").Expect("POST", "/v1/session", "", 503, "cannot check the login")
	})
}

func TestExposureOfNodeOnLoopback(t *testing.T) {
	local := server.Config{NativeAddr: "127.0.0.1:1", AMQPAddr: "127.0.0.1:2",
		Cluster: cluster.Config{RaftAddr: "127.0.0.1:3", GossipAddr: "127.0.0.1:4"}}
	local.Broker.Anonymous = "any"
	proxied := local
	proxied.ClientTLS.ProxyFrom = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	for want, c := range map[string]server.Config{"": local, "without a login through the native port": proxied} {
		if got := c.Exposure(); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAnonymousAccessThatOutlivesGuestIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log nodetest.Log
		c := webtest.Start(t, withGuest, log.Capture, func(c *server.Config) { c.Broker.Anonymous = "any" })
		leader, _ := c.Roles()
		guest := c.Client("127.0.0.1", leader).Login("guest", "guest")
		guest.PutUser("admin", "administrator")
		if got := guest.Must("DELETE", "/api/users/guest", "").Header.Get("Warning"); !strings.Contains(got, "--anonymous") {
			t.Errorf("got the header Warning %q, want one about anonymous access", got)
		}
		if log.Count("level=WARN", "anonymous access remains") != 1 {
			t.Error("the leader did not log that anonymous access remains")
		}
	})
}

func TestDifferentAccessSettingsAreAProblem(t *testing.T) {
	for setting, change := range map[string]func(*broker.Config){
		"":                 func(c *broker.Config) { c.DefaultUser, c.DefaultPassword = "", "" }, // the cluster stores these
		"--loopback-users": func(c *broker.Config) { c.LoopbackUsers = []string{"another"} },
		"--anonymous":      func(c *broker.Config) { c.Anonymous = "loopback" },
	} {
		synctest.Test(t, func(t *testing.T) {
			c := webtest.Start(t, func(c *server.Config) {
				if c.Cluster.NodeID == "n2" {
					change(&c.Broker)
				}
			})
			leader, _ := c.Roles()
			got := c.Client("127.0.0.1", leader).Must("GET", "/v1/problems", "").Body
			_, found, differ := strings.Cut(got, "access settings")
			if differ != (setting != "") || !strings.Contains(found, setting) {
				t.Errorf("with another %q: got %s", setting, got)
			}
		})
	}
}

func TestDroppedDeadLetterIsAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log nodetest.Log
		c := webtest.Start(t, log.Capture)
		leader, followers := c.Roles()
		root := c.Client("127.0.0.1", leader).As(webtest.Root)
		expect := func(n *nodetest.Node, want bool) {
			t.Helper()
			time.Sleep(5 * time.Second)
			got := c.Client("127.0.0.1", n).Must("GET", "/v1/problems", "").Body
			if strings.Contains(got, "messages-are-dropped") != want {
				t.Errorf("want a problem = %v, got %s", want, got)
			}
		}
		root.Must("PUT", "/api/queues/%2F/q", `{"durable":true,"arguments":{"x-dead-letter-exchange":"nosuch"}}`)
		root.Must("POST", "/api/exchanges/%2F/amq.default/publish",
			`{"properties":{},"routing_key":"q","payload":"x","payload_encoding":"string"}`)
		expect(leader, false)
		root.Must("POST", "/api/queues/%2F/q/get", `{"count":1,"ackmode":"reject_requeue_false"}`)
		expect(leader, true)
		expect(followers[0], true)
		if log.Count("level=WARN", "dropped") == 0 {
			t.Error("no node logged the loss")
		}
		followers[0].Restart()
		expect(followers[0], false) // replaying the log drops nothing
	})
}

func TestExposureIsInEveryNodesStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		last := nodetest.Start(t, 3, func(c *server.Config) { c.Broker.LoopbackUsers, c.Cluster.GossipAddr = nil, "" }).Nodes[2]
		time.Sleep(5 * time.Second)
		status, err := last.Broker().Status(t.Context())
		got := status.Warnings()
		if err != nil || len(got) != 1 || !strings.HasPrefix(got[0], "n1, n2, n3: other hosts can read and change") ||
			!strings.Contains(got[0], "the Raft port (") || status.Members[0].ClusterTLS != "off" {
			t.Errorf("got warnings %q in %+v, error %v", got, status, err)
		}
	})
}
