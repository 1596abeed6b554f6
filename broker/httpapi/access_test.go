package httpapi_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/httpapi"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
)

const (
	members = "/v1/cluster/members/"
	remote  = "192.0.2.1"
	local   = "127.0.0.1"
)

// class is the kind of protection that a route has.
type class uint8

const (
	open   class = iota
	status       // needs the monitoring tag if the status needs a login
	admin        // needs an administrator
	change       // needs an administrator or anonymous access
	host         // as status on the node's host, and as admin elsewhere
)

// entries gives each route's class and a path that reaches it.
var entries = map[string]struct {
	path string
	class
}{
	"GET /healthz/live":                 {"/healthz/live", open},
	"GET /healthz/ready":                {"/healthz/ready", open},
	"GET /console/":                     {"/console/main.js", open},
	"GET /status":                       {"/status", status},
	"GET /{$}":                          {"/", status},
	"GET /v1/cluster":                   {"/v1/cluster", status},
	"GET /v1/diagnostics":               {"/v1/diagnostics", status},
	"GET /v1/problems":                  {"/v1/problems", status},
	"GET /v1/events":                    {"/v1/events", status},
	"GET /metrics":                      {"/metrics", status},
	"GET /metrics/per-object":           {"/metrics/per-object", status},
	"GET /metrics/detailed":             {"/metrics/detailed", status},
	"GET /debug/pprof/{name...}":        {"/debug/pprof/threadcreate", admin},
	"DELETE /v1/cluster/members/{node}": {members + "FOLLOWER", change},
	"POST /v1/cluster/transfer-leader":  {httpapi.TransferLeaderPath, change},
	"PUT /v1/cluster/stop":              {"/v1/cluster/stop?state=none", host},
}

func TestMatrixCoversEveryRoute(t *testing.T) {
	got, want := slices.Sorted(maps.Keys(entries)), slices.Sorted(slices.Values(httpapi.Routes()))
	if !slices.Equal(got, want) {
		t.Errorf("the matrix has entries for %q, but the routes are %q", got, want)
	}
}

// world is a three-node cluster in virtual time.
type world struct {
	*webtest.Cluster
	log       nodetest.Log
	leader    *nodetest.Node
	followers []*nodetest.Node
	root      webtest.Client
}

func inWorld(t *testing.T, anonymous string, statusLogin bool, test func(*testing.T, *world)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &world{}
		w.Cluster = webtest.Start(t, w.log.Capture, func(c *server.Config) {
			c.Broker.Anonymous, c.Broker.StatusLogin = anonymous, statusLogin
		})
		w.leader, w.followers = w.Roles()
		w.root = w.Client(remote, w.leader).As(webtest.Root)
		time.Sleep(5 * time.Second) // until the feature level has risen
		test(t, w)
	})
}

func (w *world) size() int { return len(w.leader.Broker().Where().Members) }

// caller is a kind of client. user is "" for one without credentials.
type caller struct {
	host, user, password string
	monitors, removes    bool
}

// addCallers creates a user for each tag and kind of permission entry, and returns them with the
// clients that have no valid login.
func (w *world) addCallers(anonymous string) []caller {
	list := []caller{
		{host: remote, removes: anonymous == "any"},
		{host: local, removes: anonymous != "none"},
		{host: local, user: webtest.Root, password: "wrong"},
	}
	w.root.Must("PUT", "/api/vhosts/other", "")
	for _, tag := range []string{"", "impersonator", "management", "policymaker", "monitoring", "administrator"} {
		for kind, entry := range map[string][]string{"none": {"%2F", "", "", ""}, "configure": {"%2F", ".*", "", ""},
			"write": {"%2F", "", ".*", ""}, "read": {"%2F", "", "", ".*"}, "other": {"other", ".*", ".*", ".*"},
			"no-entry": nil} {
			name := tag + "-" + kind
			w.root.PutUser(name, tag)
			if entry != nil {
				w.root.Permit(entry[0], name, entry[1], entry[2], entry[3])
			}
			list = append(list, caller{local, name, webtest.Password,
				tag == "monitoring" || tag == "administrator", tag == "administrator"})
		}
	}
	return list
}

func TestMatrix(t *testing.T) {
	for anonymous, statusLogin := range map[string]bool{"any": true, "loopback": false, "none": true} {
		t.Run(fmt.Sprintf("anonymous=%s,login=%v", anonymous, statusLogin), func(t *testing.T) {
			inWorld(t, anonymous, statusLogin, func(t *testing.T, w *world) {
				for _, c := range w.addCallers(anonymous) {
					for _, node := range []*nodetest.Node{w.leader, w.followers[0]} {
						w.tryRoutes(t, c, node, statusLogin)
					}
				}
			})
		})
	}
}

func (w *world) tryRoutes(t *testing.T, c caller, node *nodetest.Node, statusLogin bool) {
	client := w.Client(c.host, node)
	if c.user != "" {
		client = client.Login(c.user, c.password)
	}
	for route, e := range entries {
		method, _, _ := strings.Cut(route, " ")
		path, body, want, part := e.path, "", 200, ""
		switch {
		case path == httpapi.TransferLeaderPath:
			if body = naming(w.leader.ID); !c.removes {
				want = 401
			}
		case e.class == host && c.host == local && (c.monitors || !statusLogin):
			want = 204
		case e.class == host:
			want = 401
		case e.class == status && statusLogin && !c.monitors, e.class == status && c.host == remote && path != "/":
			want = 401
		case e.class == admin && !strings.HasPrefix(c.user, "administrator-"):
			want = 401
		case e.class == change && !c.removes:
			path, want = path+"?force=true", 401
		case e.class == change && (node == w.leader || c.host == local): // a follower forwards for its own host
			want, part = 409, "?force=true"
		case e.class == change:
			path, want, part = path+"?force=true", 409, "NOT_LEADER"
		}
		got := client.Do(method, strings.Replace(path, "FOLLOWER", w.followers[1].ID, 1), body)
		if got.Status != want || !strings.Contains(got.Body, part) || w.size() != 3 {
			t.Fatalf("%s on %s by %+v: %d %.300s with %d members left; want %d with %q",
				route, node.ID, c, got.Status, got.Body, w.size(), want, part)
		}
		if want == 401 && (strings.Contains(got.Body, w.leader.ID) || got.Header.Get("WWW-Authenticate") == "") {
			t.Errorf("%s by %+v: the refusal names a node or has no challenge: %s", route, c, got.Body)
		}
	}
}

func TestOtherNodesSeeAnAnnouncedStop(t *testing.T) {
	inWorld(t, "none", false, func(t *testing.T, w *world) {
		const path = "/v1/cluster/stop?state="
		guard := w.Client(local, w.followers[0])
		expect := func(want string) {
			t.Helper()
			w.root.Expect("GET", "/v1/cluster", "", 200, `"stop": "`+want+`"`)
			if got := strings.Count(w.root.Do("GET", "/v1/cluster", "").Body, `"stop": "none"`); (got == 3) != (want == "none") {
				t.Errorf("%d members are not stopping, and one should be %s", got, want)
			}
		}
		guard.Expect("PUT", path+"soon", "", 400, "must be waiting")
		w.Client(remote, w.followers[0]).As(webtest.Root).Expect("PUT", path+"waiting", "", 204, "")
		expect("waiting")
		time.Sleep(time.Minute) // the guard was killed
		expect("none")
		guard.Expect("PUT", path+"imminent", "", 204, "")
		expect("imminent")
		w.root.Expect("GET", "/api/health/checks/node-is-quorum-critical", "", 503, "is about to stop")
		time.Sleep(time.Minute)
		expect("allowed")
		if err := w.followers[0].Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		expect("drained")
		if err := w.followers[0].Revive(); err != nil {
			t.Fatal(err)
		}
		expect("none")
	})
}

func TestStatusLoginNeedsNoLeader(t *testing.T) {
	inWorld(t, "none", true, func(t *testing.T, w *world) {
		w.root.PutUser("watcher", "monitoring")
		w.root.PutUser("app", "management")
		client := w.Client(remote, w.followers[0])
		client.As("app").Expect("GET", "/metrics", "", 401, "monitoring tag")
		w.followers[1].Stop()
		time.Sleep(5 * time.Second)
		w.leader.Stop()
		time.Sleep(30 * time.Second)
		for _, path := range []string{"/", "/metrics", "/v1/cluster"} {
			client.As("watcher").Expect("GET", path, "", 200, "")
			client.As(webtest.Root).Expect("GET", path, "", 200, "")
			client.As("app").Expect("GET", path, "", 401, "monitoring tag")
			client.As("unknown").Expect("GET", path, "", 503, "leader")
			client.Expect("GET", path, "", 401, "Login failed")
		}
		client.Expect("GET", "/healthz/live", "", 200, "live")
	})
}

func TestProfilesNeedNoLeader(t *testing.T) {
	inWorld(t, "any", false, func(t *testing.T, w *world) {
		const path = "/debug/pprof/goroutine?debug=1"
		w.root.PutUser("watcher", "monitoring")
		client := w.Client(remote, w.followers[0])
		client.As("watcher").Expect("GET", path, "", 401, "administrator")
		w.followers[1].Stop()
		time.Sleep(5 * time.Second)
		w.leader.Stop()
		time.Sleep(30 * time.Second)
		root := client.As(webtest.Root)
		root.Expect("GET", path, "", 200, "goroutine profile: total")
		root.Expect("GET", "/debug/pprof/", "", 200, "heap\n")
		root.Expect("GET", "/debug/pprof/cmdline", "", 404, "no profile")
		root.Expect("GET", "/debug/pprof/profile?seconds=301", "", 400, "from 1 to 300")
		root.Expect("GET", "/debug/pprof/heap?seconds=5", "", 400, "does not apply")
		root.Expect("POST", path, "", 405, "use GET")
		client.As("watcher").Expect("GET", path, "", 401, "administrator")
		client.Expect("GET", path, "", 401, "Login failed")
	})
}

func TestRemoveRunningMember(t *testing.T) {
	inWorld(t, "none", false, func(t *testing.T, w *world) {
		path := members + w.followers[0].ID
		w.root.With("Sec-Fetch-Site", "cross-site").Expect("DELETE", path+"?force=true", "", 403, "cross-origin")
		w.root.With("Origin", "http://other.example").Expect("DELETE", path+"?force=true", "", 403, "cross-origin")
		w.root.Expect("DELETE", path+"?force=false", "", 409, "?force=true")
		w.root.Expect("DELETE", path+"?force=true&dry_run=true", "", 400, "dry_run")
		w.root.Expect("DELETE", members+w.leader.ID, "", 409, "is the leader")
		w.root.Expect("DELETE", members+"n9", "", 409, "no such member")
		if w.size() != 3 {
			t.Fatal("a refused request removed a member")
		}
		w.root.Expect("DELETE", path+"?force=True", "", 204, "")
		if w.size() != 2 {
			t.Error("the member was not removed")
		}
		if w.log.Count("audit=member.remove user=root", "protocol=HTTP name="+w.followers[0].ID+" force=true\n") != 1 {
			t.Error("the removal was not audited")
		}
	})
}

func TestRemoveStoppedMemberAnonymously(t *testing.T) {
	inWorld(t, "loopback", false, func(t *testing.T, w *world) {
		path := members + w.followers[0].ID
		w.followers[0].Stop()
		w.Client(remote, w.leader).Expect("DELETE", path, "", 401, "log in as a user")
		w.Client(local, w.leader).Expect("DELETE", path, "", 204, "")
		if w.size() != 2 {
			t.Errorf("%d members are left, want 2", w.size())
		}
	})
}

// stalledNode writes no entry, so its broker never starts to serve.
type stalledNode struct{ broker.Node }

func (stalledNode) Propose(_ []byte, done func(error)) { done(cluster.ErrNotWritten) }

// A leader that has not applied its log may not know yet that anonymous access is restricted.
func TestLeaderThatIsNotServingRemovesNoMember(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		raft := map[*broker.Broker]broker.Node{}
		c := webtest.Start(t, func(c *server.Config) {
			c.Broker.Anonymous = "any"
			c.WrapNode = func(n broker.Node, b *broker.Broker) broker.Node { raft[b] = n; return stalledNode{n} }
		})
		var leader int
		c.Await("an election", func() bool {
			leader = slices.IndexFunc(c.Nodes, func(n *nodetest.Node) bool { return raft[n.Broker()].Leadership().Local })
			return leader >= 0
		})
		path := members + c.Nodes[(leader+1)%3].ID + "?force=true"
		c.Client(remote, c.Nodes[leader]).Expect("DELETE", path, "", 409, "_LEADER")
		if n := len(raft[c.Nodes[leader].Broker()].Members()); n != 3 {
			t.Errorf("%d members are left", n)
		}
	})
}
