package httpapi_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/admin/websession"
	"github.com/warrenmq/warren/broker/internal/auth/oauth/oauthtest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

const (
	browserHost = "192.0.2.1"
	loggedOut   = `"user":null`
)

// loginCluster is a three-node cluster in virtual time whose status needs a login.
type loginCluster struct {
	*webtest.Cluster
	t         *testing.T
	log       nodetest.Log
	leader    *nodetest.Node
	followers []*nodetest.Node
	root      webtest.Client
}

func withLoginCluster(t *testing.T, test func(*loginCluster), configure ...func(*server.Config)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &loginCluster{t: t}
		w.Cluster = webtest.Start(t, append(configure, w.log.Capture, func(c *server.Config) {
			c.Broker.StatusLogin, c.Broker.LoopbackUsers = true, []string{"local"}
		})...)
		w.leader, w.followers = w.Roles()
		w.root = w.Client(browserHost, w.leader).As(webtest.Root)
		time.Sleep(5 * time.Second) // until the feature level has risen
		test(w)
	})
}

// session is what a browser keeps after a login.
type session struct {
	token string
	key   *http.Cookie
}

func (w *loginCluster) logIn(c webtest.Client) session {
	w.t.Helper()
	response := c.Must("POST", websession.Path, "")
	var body struct{ Token string }
	if err := json.Unmarshal([]byte(response.Body), &body); err != nil {
		w.t.Fatal(err)
	}
	key, err := http.ParseSetCookie(response.Header.Get("Set-Cookie"))
	if err != nil {
		w.t.Fatal(err)
	}
	return session{body.Token, key}
}

func (s session) cookie() string { return s.key.Name + "=" + s.key.Value }

func (s session) on(c webtest.Client) webtest.Client {
	return c.With("Warren-Session", s.token).With("Cookie", s.cookie())
}

func TestSessionWorksOnEveryNodeAndWithoutALeader(t *testing.T) {
	withLoginCluster(t, func(w *loginCluster) {
		s := w.logIn(w.root)
		for _, node := range w.Nodes {
			s.on(w.Client(browserHost, node)).Expect("GET", "/api/whoami", "", 200, `"name":"root"`)
		}
		survivor := s.on(w.Client(browserHost, w.followers[0]))
		w.leader.Stop()
		w.Await("a new leader", func() bool { return survivor.Do("PUT", "/api/vhosts/v", "").Status == 201 })

		w.followers[1].Stop()
		w.Await("no leader", func() bool { return survivor.Do("GET", "/api/whoami", "").Status == 503 })
		survivor.Expect("GET", "/v1/cluster", "", 200, `"members"`)
		fresh := w.Client(browserHost, w.followers[0])
		w.logIn(fresh.As(webtest.Root)).on(fresh).Expect("GET", websession.Path, "", 200, `"status_access":true`)
	})
}

func TestSessionNeedsBothTokenAndCookie(t *testing.T) {
	withLoginCluster(t, func(w *loginCluster) {
		s, other, browser := w.logIn(w.root), w.logIn(w.root), w.Client(browserHost, w.followers[0])
		if !s.key.HttpOnly || s.key.SameSite != http.SameSiteStrictMode || s.key.Secure {
			t.Errorf("the cookie is %s", s.key)
		}
		if behindProxy := w.root.With("Origin", "https://"+w.leader.HTTPAddr()); !w.logIn(behindProxy).key.Secure {
			t.Error("the cookie of an HTTPS page is not secure")
		}
		browser.With("Cookie", s.cookie()).Expect("PUT", "/api/vhosts/v", "", 401, "Login failed")
		for name, c := range map[string]webtest.Client{
			"no cookie":          browser.With("Warren-Session", s.token),
			"another key":        session{s.token, other.key}.on(browser),
			"cached credentials": browser.As(webtest.Root).With("Warren-Session", "none"),
		} {
			c.Expect("GET", websession.Path, "", 200, `{"user":null,"status_access":false,"node_id":"","version":""}`)
			if r := c.Expect("PUT", "/api/vhosts/v", "", 401, ""); r.Header.Get("WWW-Authenticate") != "" {
				t.Errorf("%s: the response makes the browser ask for a password", name)
			}
		}
		for _, request := range [][2]string{{"PUT", "/api/vhosts/v"}, {"POST", websession.Path}, {"DELETE", websession.Path}} {
			s.on(browser).With("Sec-Fetch-Site", "cross-site").Expect(request[0], request[1], "", 403, "cross-origin")
		}
		w.root.Expect("GET", "/api/vhosts/v", "", 404, "")
		s.on(browser).Expect("POST", websession.Path, "", 401, "Login failed") // a session cannot renew itself
	})
}

func TestSessionFollowsItsUser(t *testing.T) {
	withLoginCluster(t, func(w *loginCluster) {
		browser := w.Client(browserHost, w.leader)
		w.root.PutUser("ann", "management")
		ann := w.logIn(browser.As("ann")).on(browser)
		ann.Expect("GET", websession.Path, "", 200, `"tags":["management"]},"status_access":false,"node_id":"n`)
		ann.Expect("GET", "/api/users", "", 401, "Not administrator")

		w.root.PutUser("ann", "")
		ann.Expect("GET", websession.Path, "", 200, loggedOut)
		browser.As("ann").Expect("POST", websession.Path, "", 401, "needs one of the tags")
		if n := w.log.Count("request.refused", "user=ann", "POST /v1/session"); n != 1 {
			t.Errorf("the audit log has %d lines for the refused login", n)
		}
		w.root.Must("PUT", "/api/users/ann", `{"password_hash":"","tags":"management"}`)
		ann.Expect("GET", websession.Path, "", 200, loggedOut)

		w.root.PutUser("local", "management")
		onHost := w.Client("127.0.0.1", w.leader)
		local := w.logIn(onHost.As("local"))
		local.on(onHost).Expect("GET", "/api/whoami", "", 200, "local")
		local.on(browser).Expect("GET", "/api/whoami", "", 401, "")

		if cookie := local.on(onHost).Must("DELETE", websession.Path, "").Header.Get("Set-Cookie"); !strings.Contains(cookie, "Max-Age=0") {
			t.Errorf("the logout sets the cookie %q", cookie)
		}
	})
}

func TestSessionEndsWithItsOAuthToken(t *testing.T) {
	issuer := oauthtest.NewTLS(t) // has a real socket, so it runs outside the bubble
	withLoginCluster(t, func(w *loginCluster) {
		browser := w.Client(browserHost, w.followers[0])
		token := issuer.TokenUntil(time.Now().Add(20*time.Second), "bob", "tag:management", "read:*/*")
		bob := w.logIn(browser.Login("", token)).on(browser)
		bob.Expect("GET", websession.Path, "", 200, `"name":"bob"`)
		bob.Expect("GET", "/api/whoami/queues/%2F/q", "", 200, `{"configure":false,"write":false,"read":true}`)
		w.Await("the token to expire", func() bool {
			<-time.After(5 * time.Second)
			return strings.Contains(bob.Do("GET", websession.Path, "").Body, loggedOut)
		})
	}, func(c *server.Config) {
		c.OAuth = server.OAuth{Issuer: issuer.URL, Audience: oauthtest.Audience, CAFile: issuer.CAFile}
	})
}
