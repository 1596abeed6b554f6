package access

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	warren "github.com/warrenmq/warren/client"
)

const (
	ownHost   = "127.0.0.1"
	otherHost = "192.0.2.1"
)

// defaultsCluster is three nodes whose only access settings are those of the default user.
type defaultsCluster struct {
	*webtest.Cluster
	t   *testing.T
	log nodetest.Log
}

func withDefaults(t *testing.T, user, password string, test func(*testing.T, *defaultsCluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &defaultsCluster{t: t}
		c.Cluster = webtest.Start(t, c.log.Capture, func(c *server.Config) {
			c.Broker = broker.Config{DefaultUser: user, DefaultPassword: password}
		})
		c.AwaitFeatureLevel()
		test(t, c)
	})
}

// dial connects a native client that runs on a node's host, or on none if on is nil. It knows all nodes.
func (c *defaultsCluster) dial(on *nodetest.Node, options ...warren.Option) (*warren.Connection, error) {
	dialer := func(ctx context.Context, address string) (net.Conn, error) {
		if on != nil && address == on.NativeAddr() {
			return c.Dialer(ownHost)(ctx, address)
		}
		return c.Dialer(otherHost)(ctx, address)
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	conn, err := warren.Dial(ctx, []string{"n1:5670", "n2:5670", "n3:5670"}, append(options, warren.WithDialer(dialer))...)
	if err == nil {
		c.t.Cleanup(func() { _ = conn.Close(context.Background()) })
	}
	return conn, err
}

func (c *defaultsCluster) expectRefusal(on *nodetest.Node, part string) {
	c.t.Helper()
	if _, err := c.dial(on); !errors.Is(err, warren.ErrAccessRefused) || !strings.Contains(err.Error(), part) {
		c.t.Errorf("got %v for a client without a login, want a refusal with %q", err, part)
	}
}

// expectLogin tries a login on every node, from the node's own host.
func (c *defaultsCluster) expectLogin(user, password string, status int) {
	c.t.Helper()
	for _, n := range c.Nodes {
		c.Client(ownHost, n).Login(user, password).Expect("GET", "/api/users", "", status, "")
		_, err := n.Broker().Authenticate(c.t.Context(), auth.Login{User: user, Secret: password, Peer: ownHost + ":1"})
		if (err == nil) != (status == 200) {
			c.t.Errorf("login of %s with %q on %s: got error %v, want status %d", user, password, n.ID, err, status)
		}
	}
}

// restart gives a node other settings for the default user.
func (c *defaultsCluster) restart(n *nodetest.Node, user, password string) {
	n.Config.Broker.DefaultUser, n.Config.Broker.DefaultPassword = user, password
	n.Restart()
	c.Leader()
	time.Sleep(5 * time.Second)
}

// lead makes a node the leader.
func (c *defaultsCluster) lead(n *nodetest.Node) {
	if _, err := c.Leader().Broker().TransferLeaderAs(c.t.Context(), auth.Embedded(""), broker.Client{}, n.ID); err != nil {
		c.t.Fatal(err)
	}
	c.Await("the transfer", n.Serving)
	c.Leader()
}

func TestOtherHostsNeedALogin(t *testing.T) {
	withDefaults(t, "", "", func(t *testing.T, c *defaultsCluster) {
		c.expectRefusal(nil, "--default-user admin --default-password-file")
		leader, followers := c.Roles()
		for _, n := range c.Nodes {
			c.Client(otherHost, n).Expect("POST", "/v1/cluster/transfer-leader", "", 401, "log in")
		}
		c.Client(otherHost, leader).Expect("DELETE", "/v1/cluster/members/"+followers[0].ID+"?force=true", "", 401, "log in")
	})
}

func TestClientOnAFollowersHostNeedsNoLogin(t *testing.T) {
	withDefaults(t, "", "", func(t *testing.T, c *defaultsCluster) {
		leader, followers := c.Roles()
		conn, err := c.dial(followers[0])
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.dial(followers[0], warren.WithCredentials("guest", "guest")); err != nil {
			t.Errorf("as guest: %v", err)
		}
		status, err := warren.StatusOf(t.Context(), followers[0].NativeAddr(), warren.WithDialer(c.Dialer(ownHost)))
		if err != nil || status.NodeID != followers[0].ID {
			t.Errorf("got the status of %q and error %v, want that of the follower", status.NodeID, err)
		}
		c.Client(ownHost, followers[0]).Expect("DELETE", "/v1/cluster/members/n9", "", 409, "no such member")
		leader.Kill()
		if _, err := c.dial(followers[0]); err != nil {
			t.Errorf("during an election: %v", err)
		}
		if err := conn.PutVhost(t.Context(), "after-the-failover"); err != nil {
			t.Error(err)
		}
	})
}

func TestClientWithoutALoginHasTheRightsOfGuest(t *testing.T) {
	withDefaults(t, "", "", func(t *testing.T, c *defaultsCluster) {
		leader := c.Leader()
		guest := c.Client(ownHost, leader).Login("guest", "guest")
		guest.PutUser("admin", "administrator")
		admin := c.Client(otherHost, leader).As("admin")
		conn, err := c.dial(leader)
		if err != nil {
			t.Fatal(err)
		}
		admin.Must("PUT", "/api/users/guest", `{"password":"guest","tags":"management"}`)
		if err := conn.PutVhost(t.Context(), "v"); !errors.Is(err, warren.ErrAccessRefused) {
			t.Errorf("got %v after guest lost its tag, want ErrAccessRefused", err)
		}
		admin.Must("PUT", "/api/users/guest", `{"password":"another","tags":"administrator"}`)
		c.expectRefusal(leader, "log in")
		admin.Must("DELETE", "/api/users/guest", "")
		c.expectRefusal(leader, "log in")
		if err := conn.PutVhost(t.Context(), "v"); err == nil {
			t.Error("an open connection outlived guest")
		}
	})
}

func TestOwnHostIncludesTheDialledAddress(t *testing.T) {
	withDefaults(t, "", "", func(t *testing.T, c *defaultsCluster) {
		for _, test := range []struct {
			login auth.Login
			want  bool
		}{
			{auth.Login{Method: auth.Anonymously, Peer: "192.0.2.7:9", Local: "192.0.2.7:5670"}, true},
			{auth.Login{Method: auth.Anonymously, Peer: "192.0.2.7:9", Local: "[::ffff:192.0.2.7]:5670"}, true},
			{auth.Login{Method: auth.Anonymously, Peer: "192.0.2.8:9", Local: "192.0.2.7:5670"}, false},
			{auth.Login{Method: auth.Anonymously, Peer: "192.0.2.7:9 (proxy)", Local: "192.0.2.7:5670"}, false},
			{auth.Login{Method: auth.Anonymously}, false},
			{auth.Login{User: "guest", Secret: "guest", Protocol: "HTTP", Peer: "192.0.2.7:9", Local: "192.0.2.7:15672"}, true},
			{auth.Login{User: "guest", Secret: "guest", Protocol: "AMQP 0-9-1", Peer: "192.0.2.7:9", Local: "192.0.2.7:5672"}, false},
		} {
			if _, err := c.Leader().Broker().Authenticate(t.Context(), test.login); (err == nil) != test.want {
				t.Errorf("%+v: got error %v, want success = %v", test.login, err, test.want)
			}
		}
	})
}

func TestLeavingOutTheDefaultUserChangesNothing(t *testing.T) {
	for name, left := range map[string]struct{ user, password string }{
		"the password": {"admin", ""}, "the name": {"", "first"}, "both": {}, "built-in values": {"guest", "guest"},
	} {
		t.Run(name, func(t *testing.T) {
			withDefaults(t, "admin", "first", func(t *testing.T, c *defaultsCluster) {
				n := c.Followers()[0]
				c.restart(n, left.user, left.password)
				c.lead(n)
				c.expectLogin("admin", "first", 200)
				c.expectLogin("admin", "guest", 401)
				c.expectLogin("guest", "guest", 401)
				c.expectLogin("guest", "first", 401)
				c.expectRefusal(n, "log in")
				admin := c.Client(otherHost, n).Login("admin", "first")
				admin.Must("PUT", "/api/vhosts/new", "")
				admin.Must("PUT", "/api/queues/new/q", "{}")
				admin.Must("POST", "/api/definitions", admin.Must("GET", "/api/definitions", "").Body)
				admin.Expect("GET", "/api/whoami", "", 200, "admin")
				for _, other := range c.Others(n) {
					other.Stop()
				}
				time.Sleep(time.Minute)
				admin.Expect("GET", "/metrics", "", 200, "") // without a leader
			})
		})
	}
}

func TestNewDefaultPasswordReplacesTheStoredOneForGood(t *testing.T) {
	withDefaults(t, "admin", "first", func(t *testing.T, c *defaultsCluster) {
		followers := c.Followers()
		c.restart(followers[0], "", "second")
		c.expectLogin("admin", "second", 200)
		c.expectLogin("admin", "first", 401)
		c.restart(followers[1], "admin", "first")
		c.lead(followers[1])
		c.expectLogin("admin", "second", 200)
		c.expectLogin("admin", "first", 401)
		if c.log.Count("level=WARN", "ignoring --default-password") == 0 || c.log.Count("audit=user.default") != 2 {
			t.Errorf("the log lacks the two logins or the warning about the replaced one:\n%s", &c.log)
		}
		c.AwaitConvergence()
	})
}

func TestDeletedDefaultUserStaysDeletedWithoutTheSetting(t *testing.T) {
	withDefaults(t, "", "first", func(t *testing.T, c *defaultsCluster) {
		n := c.Followers()[0]
		c.restart(n, "", "")
		c.lead(n)
		c.Client(ownHost, n).Login("guest", "first").Must("DELETE", "/api/users/guest", "")
		for _, n := range c.Nodes {
			n.Restart()
			time.Sleep(5 * time.Second)
		}
		c.expectLogin("guest", "first", 401)
		c.expectLogin("guest", "guest", 401)
		c.restart(c.Followers()[0], "", "recovered")
		c.expectLogin("guest", "recovered", 200)
	})
}

func TestStatusNeedsALoginFromOtherHosts(t *testing.T) {
	withDefaults(t, webtest.Root, webtest.Password, func(t *testing.T, c *defaultsCluster) {
		root := c.Client(otherHost, c.Leader()).As(webtest.Root)
		root.PutUser("app", "management")
		root.PutUser("watcher", "monitoring")
		for _, n := range c.Nodes {
			other := c.Client(otherHost, n)
			for path, forApp := range map[string]int{"/metrics": 401, "/metrics/per-object": 401, "/metrics/detailed": 401,
				"/status": 200, "/v1/cluster": 200, "/v1/diagnostics": 200, "/v1/problems": 200, "/v1/events": 200} {
				other.Expect("GET", path, "", 401, "Login failed")
				c.Client(ownHost, n).With("Via", "1.1 proxy").Expect("GET", path, "", 401, "Login failed")
				other.As("app").Expect("GET", path, "", forApp, "")
				other.As("watcher").Expect("GET", path, "", 200, "")
				c.Client(ownHost, n).Expect("GET", path, "", 200, "")
			}
			other.As("app").Expect("GET", "/metrics", "", 401, "monitoring tag")
			other.Expect("GET", "/healthz/live", "", 200, "live")
			if page := other.Must("GET", "/", "").Body; strings.Contains(page, c.Leader().Node().ClusterID()) {
				t.Errorf("the console's page holds the status:\n%s", page)
			}
		}
	})
}
