package server_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm/store/vfs/vfstest"
)

// startSmallDisksWeb is startSmallDisks for tests with HTTP clients.
func startSmallDisksWeb(t *testing.T, change func(*server.Config)) (*smallDisks, *webtest.Cluster) {
	web := webtest.Start(t, change, func(c *server.Config) {
		dir := t.TempDir()
		c.Cluster.DataDir, c.Cluster.Files = dir, unsyncedDisk{vfstest.NewSmall(dir, diskSize)}
		c.MinDiskFree = tinyFree
	})
	web.AwaitFeatureLevel()
	<-time.After(time.Second)
	return &smallDisks{testCluster: testCluster{web.Cluster, t}}, web
}

// nativeStatus returns the text of the status that a node gives to a user of the native protocol.
func (s *smallDisks) nativeStatus(n *nodetest.Node, user string) string {
	c, err := client.Dial(s.t.Context(), []string{n.NativeAddr()}, client.WithDialer(s.Dialer("client")),
		client.WithCredentials(user, webtest.Password))
	if err != nil {
		s.t.Fatal(err)
	}
	defer c.Close(s.t.Context())
	status, err := c.ClusterStatus(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	return fmt.Sprint(status)
}

func TestFullNodeAdmitsOnlyUnchangedUsers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		s, web := startSmallDisksWeb(t, func(c *server.Config) { c.Broker.StatusLogin = true })
		leader, followers := s.Roles()
		full, root := followers[0], web.Client("192.0.2.1", leader).As(webtest.Root)
		for _, user := range []string{"kept", "deleted", "demoted", "rekeyed"} {
			root.PutUser(user, "monitoring")
		}
		s.AwaitConvergence()
		connected, refusal := full.Broker().Authenticate(t.Context(), auth.Login{User: "deleted", Secret: webtest.Password})
		if refusal != nil {
			t.Fatal(refusal)
		}
		s.leave(full, 0)
		s.awaitPaused(full)
		root.Must("DELETE", "/api/users/deleted", "")
		root.PutUser("demoted", "")
		root.Must("PUT", "/api/users/rekeyed", `{"password_hash":"","tags":"monitoring"}`)
		check := func() {
			t.Helper()
			if full.Broker().PermitStatus(connected) == nil {
				t.Error("an open connection of the deleted user may read the status")
			}
			c := web.Client("192.0.2.2", full)
			for _, path := range []string{"/metrics", "/v1/cluster", "/v1/session", "/api/health/checks/node-is-quorum-critical"} {
				c.As("kept").Expect("GET", path, "", 200, "")
				c.As(webtest.Root).Expect("GET", path, "", 200, "")
				for _, user := range []string{"deleted", "demoted", "rekeyed"} {
					c.As(user).Expect("GET", path, "", 503, "use another node")
				}
			}
		}
		check()
		full.Restart()
		s.awaitPaused(full)
		s.Await("a leader", func() bool { return full.Node().Leadership().Server != "" })
		check()
		diskOf(full).Take(0)
		s.awaitRecovery(full)
		web.Client("192.0.2.2", full).As("deleted").Expect("GET", "/metrics", "", 401, "")
	})
}

func TestAlarmNamesItsVhostOnlyToMonitoringUsers(t *testing.T) {
	t.Parallel()
	for _, level := range []uint16{8, 9} { // an older release would pass the name on to anyone
		synctest.Test(t, func(t *testing.T) {
			s, web := startSmallDisksWeb(t, func(c *server.Config) {
				c.BlockOnAnyFullDisk, c.Cluster.MaxFeatureLevel = true, &level
			})
			leader := s.Leader()
			anyone := web.Client("192.0.2.1", leader)
			root := anyone.As(webtest.Root)
			root.PutUser("ann", "management")
			root.Permit("%2F", "ann", ".*", ".*", ".*")
			root.Must("PUT", "/api/vhosts/payroll", "")
			root.Must("PUT", "/api/queues/payroll/q", `{"durable":true}`)
			root.Must("POST", "/api/exchanges/payroll/amq.default/publish", fmt.Sprintf(
				`{"properties":{},"routing_key":"q","payload_encoding":"string","payload":%q}`, strings.Repeat("x", 4*tinyBody)))
			s.leave(leader, tinyFree/2)
			s.Await("the alarm", leader.Broker().Blocked)
			check := func(what, text string, monitors bool) {
				if !strings.Contains(text, "the disk has less") || strings.Contains(text, "payroll") != (monitors && level == 9) {
					t.Errorf("level %d, %s, monitoring tag %v: got %.300s", level, what, monitors, text)
				}
			}
			for _, path := range []string{"/v1/problems", "/v1/cluster", "/v1/events", "/status", "/"} {
				check(path, web.Client("127.0.0.1", leader).Must("GET", path, "").Body, false)
				check(path, anyone.As("ann").Must("GET", path, "").Body, false)
				check(path, root.Must("GET", path, "").Body, true)
			}
			check("native", s.nativeStatus(leader, "ann"), false)
			check("native", s.nativeStatus(leader, webtest.Root), true)
			if body := anyone.Do("GET", "/healthz/ready", "").Body; strings.Contains(body, "payroll") {
				t.Errorf("the readiness check returned %s", body)
			}
		})
	}
}
