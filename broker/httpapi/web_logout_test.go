package httpapi_test

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/admin/websession"
	"github.com/warrenmq/warren/broker/internal/auth/oauth/oauthtest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

// credentials decrypts the session, as the holder of a copy can.
func (s session) credentials(t *testing.T) string {
	t.Helper()
	key, _ := base64.RawURLEncoding.DecodeString(s.key.Value)
	sealed, _ := base64.RawURLEncoding.DecodeString(s.token)
	block, err := aes.NewCipher(key)
	if err != nil {
		t.Fatal(err)
	}
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	plain, err := aead.Open(nil, nil, sealed, nil)
	if err != nil {
		t.Fatal(err)
	}
	const expiryBytes = 8
	return string(plain[expiryBytes:])
}

func (w *loginCluster) expectEnded(s session, nodes ...*nodetest.Node) {
	w.t.Helper()
	for _, node := range nodes {
		browser := s.on(w.Client(browserHost, node))
		browser.Expect("GET", websession.Path, "", 200, loggedOut)
		browser.Expect("GET", "/v1/cluster", "", 401, "")
		browser.Expect("GET", "/api/whoami", "", 401, "")
	}
}

func TestLogoutEndsACopyOnEveryNode(t *testing.T) {
	withLoginCluster(t, func(w *loginCluster) {
		w.root.PutUser("ann", "monitoring")
		var ended, kept []session
		for i, user := range []string{webtest.Root, "ann"} {
			browser := w.Client(browserHost, w.Nodes[i])
			s := w.logIn(browser.As(user))
			ended, kept = append(ended, s), append(kept, w.logIn(browser.As(user)))
			s.on(w.Client(browserHost, w.followers[0])).Expect("DELETE", websession.Path, "", 204, "")
			w.expectEnded(s, w.Nodes...)
			s.on(browser).Expect("DELETE", websession.Path, "", 204, "")
		}
		for _, node := range w.Nodes {
			node.Restart()
			w.Leader()
		}
		for _, node := range w.Nodes {
			for _, s := range kept {
				browser := s.on(w.Client(browserHost, node))
				w.Await("the other session", func() bool { return browser.Do("GET", "/api/whoami", "").Status == 200 })
			}
			for _, s := range ended {
				w.expectEnded(s, node)
			}
		}
		kept[0].on(w.root).Expect("DELETE", websession.Path, "", 204, "")
		w.expectEnded(ended[0], w.Nodes...)
	})
}

func TestRestartedNodeWithoutALeaderAcceptsNoEndedSession(t *testing.T) {
	withProvider(t, oauthtest.Client{ID: "c"}, func(w *providerCluster) {
		bob := w.logInAtProvider()
		sessions := []session{w.logIn(w.root), {bob.Token, bob.cookie}}
		for _, s := range sessions {
			s.on(w.next()).Expect("DELETE", websession.Path, "", 204, "")
		}
		alone := w.followers[0]
		w.leader.Stop()
		w.followers[1].Stop()
		alone.Restart()
		for _, s := range sessions {
			s.on(w.Client(browserHost, alone)).Expect("GET", "/v1/cluster", "", 503, "cannot check the login")
		}
	})
}

func TestSessionHasNoPassword(t *testing.T) {
	withLoginCluster(t, func(w *loginCluster) {
		w.root.PutUser("ann", "management")
		browser := w.Client(browserHost, w.followers[0])
		for _, user := range []string{webtest.Root, "ann"} {
			s := w.logIn(browser.As(user))
			credentials := s.credentials(t)
			if strings.Contains(credentials, base64.StdEncoding.EncodeToString([]byte(user+":"+webtest.Password))) {
				t.Fatalf("the session of %s has the password", user)
			}
			// Its contents must not yield a session that outlasts the logout.
			thief := browser.With("Authorization", credentials)
			thief.Expect("GET", "/api/whoami", "", 401, "")
			thief.With("Warren-Session-Id", "other").Expect("GET", "/api/whoami", "", 401, "")
			thief.With("Warren-Session-Id", s.id()).Expect("GET", "/api/whoami", "", 200, user)
			thief.With("Warren-Session-Id", s.id()).Expect("POST", websession.Path, "", 401, "")
		}
	})
}

func TestSessionEndsWithItsPasswordOrUser(t *testing.T) {
	withLoginCluster(t, func(w *loginCluster) {
		const user = `{"password_hash":"kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR","tags":"monitoring"}`
		w.root.Must("PUT", "/api/users/ann", user)
		ann := w.logIn(w.root.Login("ann", "test12"))
		w.root.Must("DELETE", "/api/users/ann", "")
		w.root.Must("PUT", "/api/users/ann", user)
		w.expectEnded(ann, w.leader)

		root := w.logIn(w.root)
		w.root.Must("PUT", "/api/users/root", `{"tags":"administrator,other"}`) // stores the default user
		root.on(w.root).Expect("GET", "/api/whoami", "", 200, "other")
		w.root.Must("PUT", "/api/users/root", `{"password":"another","tags":"administrator"}`)
		w.expectEnded(root, w.leader)
	})
}

func TestSessionEndsWithTheDefaultPassword(t *testing.T) {
	withLoginCluster(t, func(w *loginCluster) {
		s := w.logIn(w.root)
		for _, node := range w.Nodes {
			node.Config.Broker.DefaultPassword = "another"
			node.Restart()
			w.Leader()
		}
		for _, node := range w.Nodes {
			browser := s.on(w.Client(browserHost, node))
			w.Await("the session to end", func() bool { return browser.Do("GET", "/v1/cluster", "").Status == 401 })
		}
	})
}

func TestLogoutReportsWhatItHasNotEnded(t *testing.T) {
	withLoginCluster(t, func(w *loginCluster) {
		first, second, cutOff := w.logIn(w.root), w.logIn(w.root), w.followers[0]
		w.root.PutUser("local", "management")
		local := w.logIn(w.Client("127.0.0.1", w.leader).As("local"))
		local.on(w.root).Expect("DELETE", websession.Path, "", 403, "localhost")

		heal := w.Partition(cutOff)
		first.on(w.root).Expect("DELETE", websession.Path, "", 202, cutOff.Config.Cluster.NodeID)
		w.expectEnded(first, w.leader, w.followers[1])
		second.on(w.Client(browserHost, cutOff)).Expect("DELETE", websession.Path, "", 503, "a copy of the session")
		heal()
		w.Await("the node to catch up", func() bool { return first.on(w.root).Do("DELETE", websession.Path, "").Status == 204 })
		w.expectEnded(first, w.Nodes...)
	})
}

func TestLogoutFailsBelowItsFeatureLevel(t *testing.T) {
	withLoginCluster(t, func(w *loginCluster) {
		s := w.logIn(w.root).on(w.Client(browserHost, w.followers[0]))
		s.Expect("GET", "/api/whoami", "", 200, "root")
		s.Expect("DELETE", websession.Path, "", 503, "feature level 29")
	}, func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(28)) })
}

func TestLogoutEndsASessionThatTheProviderWouldRenew(t *testing.T) {
	withProvider(t, oauthtest.Client{ID: "c"}, func(w *providerCluster) {
		s := w.logInAtProvider()
		s.on(w.next()).Expect("DELETE", websession.Path, "", 204, "") // without the refresh token, which stays valid
		w.expectEnded(session{s.Token, s.cookie}, w.Nodes...)
		s.on(w.next()).Expect("POST", renewPath, s.renewal(), 401, "has ended")

		// A copy has replaced the refresh token, so the session cannot prove its user.
		s = w.logInAtProvider()
		w.step(s.on(w.next()), renewPath, s.renewal())
		session{"none", s.cookie}.on(w.next()).Expect("DELETE", websession.Path, s.renewal(), 503, "invalid_grant")

		// A browser without a valid access token still has the refresh token.
		s = w.logInAtProvider()
		session{"none", s.cookie}.on(w.next()).Expect("DELETE", websession.Path, s.renewal(), 204, "")
		w.expectEnded(session{s.Token, s.cookie}, w.Nodes...)
	})
}

// id returns what a node derives from the session's key.
func (s session) id() string {
	key, _ := base64.RawURLEncoding.DecodeString(s.key.Value)
	return fmt.Sprintf("%x", sha256.Sum256(key))
}
