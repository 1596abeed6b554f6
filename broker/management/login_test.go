package management_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

// verifier is a token verifier whose verdict is the token's last part.
type verifier struct{}

func token(verdict string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"RS256"}`)) + ".e30." + verdict
}

func (verifier) Verify(_ context.Context, raw string) (*oauth.Token, error) {
	switch raw {
	case token("valid"):
		return &oauth.Token{User: "service", Tags: []string{"monitoring"}, Expires: time.Now().Add(time.Hour)}, nil
	case token("unverifiable"):
		return nil, oauth.ErrUnavailable
	}
	return nil, errors.New("the token has expired")
}

func TestTokens(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for _, with := range []func(token string) webtest.Client{
			func(token string) webtest.Client { return w.relayed.With("Authorization", "Bearer "+token) },
			func(token string) webtest.Client { return w.direct.Login("", token) },
		} {
			with(token("valid")).Expect("GET", "/api/whoami", "", 200, `{"name":"service","tags":["monitoring"]}`)
			with(token("valid")).Expect("GET", "/api/users", "", 401, "Not administrator user")
			with(token("valid")).Expect("GET", "/api/queues/%2F", "", 401, "virtual host")
			with(token("expired")).Expect("GET", "/api/whoami", "", 401, "the token has expired")
			got := with(token("unverifiable")).Expect("GET", "/api/whoami", "", 503, "issuer's keys")
			if got.Header.Get("Retry-After") == "" {
				t.Error("503 without Retry-After")
			}
		}
		if w.log.Count(".e30.") > 0 {
			t.Error("a token was logged")
		}
	}, func(c *server.Config) { c.Broker.Tokens = verifier{} })
}

func TestFailedLoginsAreThrottledPerSource(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		for range 50 {
			w.relayed.Expect("GET", "/api/whoami", "", 401, "Login failed")
		}
		if w.log.Count("login refused") > 0 {
			t.Error("a request without credentials was logged as a failed login")
		}
		// Guesses that follow one another are only delayed, so several clients guess at once.
		const clients, each = 50, 6
		responses := make([]webtest.Response, clients*each)
		var guesses sync.WaitGroup
		for client := range clients {
			guesses.Go(func() {
				for i := client * each; i < (client+1)*each; i++ {
					responses[i] = w.relayed.Login(webtest.Root, fmt.Sprint(i)).Do("GET", "/api/whoami", "")
				}
			})
		}
		guesses.Wait()
		statuses := map[int]int{}
		for _, got := range responses {
			statuses[got.Status]++
			if (got.Status == 429) != (got.Header.Get("Retry-After") != "") {
				t.Errorf("status %d has Retry-After %q", got.Status, got.Header.Get("Retry-After"))
			}
		}
		if len(statuses) != 2 || statuses[401] == 0 || statuses[429] == 0 {
			t.Errorf("got the statuses %v, want 401 and 429", statuses)
		}
		start := time.Now()
		w.Client("192.0.2.3", w.followers[0]).As(webtest.Root).Expect("GET", "/api/whoami", "", 200, "root")
		if took := time.Since(start); took > 100*time.Millisecond {
			t.Errorf("a login from another source was delayed by %v", took)
		}
	})
}

func TestUserWithoutATagGets401Everywhere(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.PutUser("app", "custom")
		for _, path := range []string{"/api/", "/api/nothing", "/api/queues/%ff", "/api/health/checks/local-alarms"} {
			for _, method := range []string{"GET", "PATCH"} {
				got := w.relayed.As("app").Expect(method, path, "", 401, "Not management user")
				if !strings.HasPrefix(got.Header.Get("WWW-Authenticate"), "Basic") {
					t.Errorf("%s %s has no challenge", method, path)
				}
			}
		}
	})
}

func TestOwnConnections(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.PutUser("alice", "management")
		w.root.Must("PUT", "/api/vhosts/v", "")
		w.root.Must("PUT", "/api/queues/v/v-held", "")
		w.root.Permit("v", "alice", "", "", "")
		own, second := w.occupy("alice", "own", "v"), w.connect("alice", "second", "v")
		foreign := w.connect("bob", "foreign", "v")
		defer own.Close()
		defer second.Close()
		defer foreign.Close()
		client := w.relayed.As("alice")
		client.Expect("GET", "/api/connections?columns=peer_host", "", 200, `[{"peer_host":"own"},{"peer_host":"second"}]`)
		client.Expect("GET", "/api/connections/"+own.Name(), "", 200,
			`"ssl":true,"ssl_cipher":"TLS_AES_128_GCM_SHA256","ssl_protocol":"tlsv1.3"`)
		client.Expect("GET", "/api/queues/v/v-held", "", 200, "tag-own")
		client.Expect("GET", "/api/queues/v/v-exclusive", "", 200, `"owner_pid_details":{"name":"own:1`)
		client.Expect("GET", "/api/overview", "", 200, `"channels":1,"connections":2,"consumers":1`)

		client.Expect("DELETE", "/api/connections/"+foreign.Name(), "", 401, "administrator")
		client.With("X-Reason", "enough").Expect("DELETE", "/api/connections/"+own.Name(), "", 204, "")
		if own.Reason() != "enough" || hasEnded(second) {
			t.Errorf("the reason is %q; the second connection has ended: %v", own.Reason(), hasEnded(second))
		}
		client.Expect("DELETE", "/api/connections/username/alice", "", 204, "")
		if !hasEnded(second) || hasEnded(foreign) {
			t.Error("want only the user's own connections to end")
		}
		if all, failed := w.log.Count("audit=connection.close", "user=alice"),
			w.log.Count("audit=connection.close", "user=alice", "error="); all != 3 || failed != 1 {
			t.Errorf("got %d audit lines, %d of them failures; want 3 and 1", all, failed)
		}
	})
}

func TestRefusedChangesAreAudited(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.root.PutUser("alice", "management")
		w.root.Permit("%2F", "alice", "^own", "", "")
		client := w.relayed.As("alice")
		for path, body := range map[string]string{
			"/api/users/bob":      `{"password":"never logged","tags":"administrator"}`,
			"/api/vhosts/%2F":     "",
			"/api/queues/%2F/q":   "",
			"/api/queues/%2F/own": `{"arguments":{"x-dead-letter-exchange":"x"}}`,
		} {
			client.Expect("PUT", path, body, 401, "not_authorised")
			if n := w.log.Count("audit=request.refused user=alice peer=192.0.2.2:", "protocol=HTTP", "PUT "+path); n != 1 {
				t.Errorf("PUT %s has %d audit lines", path, n)
			}
		}
		client.Expect("GET", "/api/users", "", 401, "Not administrator user")
		if w.log.Count("request.refused") != 4 || w.log.Count("never logged") > 0 {
			t.Error("a read or a password was logged")
		}
	})
}
