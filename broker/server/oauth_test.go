package server_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/oauth"
	"github.com/warrenmq/warren/broker/internal/auth/oauth/oauthtest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cluster/clustertest"
)

// tokenCluster is a cluster of three nodes that trust one issuer. Clients connect to a follower.
type tokenCluster struct {
	t        *testing.T
	issuer   *oauthtest.Issuer
	host     *clustertest.Machine // the host that clients dial from
	nodes    *nodetest.Cluster
	follower *server.Server
	log      nodetest.Log
}

// withTokens runs a test in virtual time. The issuer has a real socket, so it runs outside the
// bubble; time stands still during a request to it. It is down while the nodes start.
func withTokens(t *testing.T, settings server.OAuth, test func(*testing.T, *tokenCluster)) {
	issuer := oauthtest.NewTLS(t)
	settings.Issuer, settings.Audience, settings.CAFile = issuer.URL, oauthtest.Audience, issuer.CAFile
	inVirtualTime(t, func(t *testing.T) {
		c := &tokenCluster{t: t, issuer: issuer}
		issuer.SetDown(true)
		nodes := startNodes(t, 3, c.log.Capture, func(c *server.Config) { c.OAuth, c.Broker.Anonymous = settings, "none" })
		c.nodes, c.host, c.follower = nodes.Cluster, nodes.Net.Machine("client"), nodes.Followers()[0].Server
		issuer.SetDown(false)
		test(t, c)
		if log := c.log.String(); strings.Contains(log, "eyJ") {
			t.Errorf("the log contains a token:\n%s", log)
		}
	})
}

func (c *tokenCluster) dial(user, secret string) (*amqp.Connection, error) {
	conn, err := amqp.DialConfig("amqp://"+c.follower.AMQPAddr(), amqp.Config{
		SASL: []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: secret}},
		Dial: func(_, address string) (net.Conn, error) { return c.host.Dial(c.t.Context(), address) },
	})
	if conn != nil {
		c.t.Cleanup(func() { _ = conn.Close() })
	}
	return conn, err
}

// login connects with a token, and returns a channel that reports why the connection closed.
func (c *tokenCluster) login(token string) (*amqp.Connection, <-chan *amqp.Error) {
	c.t.Helper()
	conn, err := c.dial("ignored", token)
	if err != nil {
		c.t.Fatal(err)
	}
	return conn, conn.NotifyClose(make(chan *amqp.Error, 1))
}

func (c *tokenCluster) dialNative(token string) (*client.Connection, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 30*time.Second)
	defer cancel()
	return client.Dial(ctx, []string{c.follower.NativeAddr()}, client.WithDialer(c.host.Dial), client.WithCredentials("ignored", token))
}

// expectRefusal checks that AMQP refuses the token, and that a native client is told the reason.
func (c *tokenCluster) expectRefusal(token string, reason error) {
	c.t.Helper()
	_, err := c.dial("guest", token)
	expectCode(c.t, err, amqp.AccessRefused)
	if _, err := c.dialNative(token); !errors.Is(err, client.ErrAccessRefused) || !strings.Contains(err.Error(), reason.Error()) {
		c.t.Errorf("got %v, want %v", err, reason)
	}
	if !strings.Contains(c.log.String(), reason.Error()) {
		c.t.Errorf("the log lacks %q", reason)
	}
}

// expectCode checks for an AMQP reply code, or for success if want is 0.
func expectCode(t *testing.T, err error, want int) {
	t.Helper()
	if e, _ := errors.AsType[*amqp.Error](err); (err == nil) != (want == 0) || err != nil && (e == nil || e.Code != want) {
		t.Fatalf("got %v, want code %d", err, want)
	}
}

// onNewChannel runs a request on a channel of its own, since a refusal closes the channel.
func onNewChannel(conn *amqp.Connection, request func(*amqp.Channel) error) error {
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	defer ch.Close()
	return request(ch)
}

func declareWith(conn *amqp.Connection, queue string) error {
	return onNewChannel(conn, func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
		return err
	})
}

func publishWith(conn *amqp.Connection, exchange, key, userID string) error {
	return onNewChannel(conn, func(ch *amqp.Channel) error {
		closed, confirmed := ch.NotifyClose(make(chan *amqp.Error, 1)), ch.NotifyPublish(make(chan amqp.Confirmation, 1))
		if err := errors.Join(ch.Confirm(false), ch.Publish(exchange, key, false, false, amqp.Publishing{UserId: userID})); err != nil {
			return err
		}
		if _, ok := <-confirmed; ok {
			return nil
		}
		return <-closed
	})
}

func TestTokenScopesAreEnforced(t *testing.T) {
	withTokens(t, server.OAuth{}, func(t *testing.T, c *tokenCluster) {
		conn, _ := c.login(c.issuer.Token("bob", "configure:%2F/{sub}-*", "write:%2F/bob-in", "read:%2F/bob-in",
			"write:*/amq.topic/{sub}.*", "read:*/amq.topic/bob.*", "write:*/amq.direct", "configure:other/*"))
		bind := func(key string) error {
			return onNewChannel(conn, func(ch *amqp.Channel) error { return ch.QueueBind("bob-in", key, "amq.topic", false, nil) })
		}
		get := func(queue string) error {
			return onNewChannel(conn, func(ch *amqp.Channel) error {
				if _, ok, err := ch.Get(queue, true); err != nil || ok {
					return err
				}
				return errors.New("the queue is empty")
			})
		}
		expectCode(t, declareWith(conn, "bob-in"), 0)
		expectCode(t, declareWith(conn, "bob-other"), 0)
		expectCode(t, declareWith(conn, "eve-in"), amqp.AccessRefused)
		expectCode(t, bind("bob.#"), 0)
		expectCode(t, bind("#"), amqp.AccessRefused)
		expectCode(t, publishWith(conn, "amq.topic", "bob.created", "bob"), 0)
		expectCode(t, publishWith(conn, "amq.topic", "bob.created", "ignored"), amqp.PreconditionFailed)
		expectCode(t, publishWith(conn, "amq.topic", "eve.created", ""), amqp.AccessRefused)
		expectCode(t, publishWith(conn, "amq.direct", "any", ""), 0)
		expectCode(t, publishWith(conn, "", "bob-in", ""), amqp.AccessRefused)
		expectCode(t, get("bob-in"), 0)
		expectCode(t, get("bob-other"), amqp.AccessRefused)

		// A token has none of the rights of a user with the same name.
		_, err := c.dial("guest", c.issuer.Token("guest", "read:other/*", "tag:administrator"))
		expectCode(t, err, amqp.NotAllowed)
	})
}

func TestTokenClaimSettings(t *testing.T) {
	settings := server.OAuth{ScopePrefix: new(""), UserClaims: []string{"email"}, ScopeClaims: []string{"realm_access.roles"}}
	withTokens(t, settings, func(t *testing.T, c *tokenCluster) {
		claims := c.issuer.Claims("1234", "configure:*/*")
		claims["email"], claims["realm_access"] = "bob@example.com", map[string][]string{"roles": {"write:*/*"}}
		claims["padding"] = strings.Repeat("x", oauth.MaxTokenBytes*3/4-500)
		conn, _ := c.login(c.issuer.Sign(claims))
		expectCode(t, publishWith(conn, "amq.direct", "", "bob@example.com"), 0)
		expectCode(t, declareWith(conn, "q"), amqp.AccessRefused)
	})
}

func TestRefusedTokensAreExplained(t *testing.T) {
	withTokens(t, server.OAuth{}, func(t *testing.T, c *tokenCluster) {
		c.expectRefusal(c.issuer.TokenUntil(time.Now(), "bob", "read:*/*"), oauth.ErrExpired)
		claims := c.issuer.Claims("bob", "read:*/*")
		c.expectRefusal(oauthtest.Sign(t, oauthtest.NewKey(t), claims), oauth.ErrUnknownKey)
		claims["aud"] = "other"
		c.expectRefusal(c.issuer.Sign(claims), oauth.ErrAudience)
		claims["iss"] = "https://elsewhere.example\n"
		c.expectRefusal(c.issuer.Sign(claims), oauth.ErrIssuer)
		claims["padding"] = strings.Repeat("x", oauth.MaxTokenBytes*3/4)
		c.expectRefusal(c.issuer.Sign(claims), oauth.ErrTooLarge)
		for _, scope := range []string{"reed:*/*", "read:prod/*"} {
			_, err := c.dial("", c.issuer.Token("bob", scope))
			expectCode(t, err, amqp.NotAllowed)
		}
		expectText(t, strings.ReplaceAll(c.log.String(), `\`, ""), "exp is 2000-", "kid is ", `aud is "other"; accepted: ["warren"]`,
			`iss is "https://elsewhere.example`, "scopes=warren.reed:*/* required_prefix=warren.", "[read:prod/*]")
	})
}

func expectExpiry(t *testing.T, closed <-chan *amqp.Error, expires time.Time) {
	t.Helper()
	select {
	case err := <-closed:
		if early := time.Until(expires.Truncate(time.Second)); err == nil || !strings.Contains(err.Reason, "expired") || early > 0 {
			t.Errorf("closed with %v, %v before the token expires", err, early)
		}
	case <-time.After(time.Until(expires) + 2*time.Second):
		t.Error("the connection outlived its token")
	}
}

func TestConnectionClosesWhenItsTokenExpires(t *testing.T) {
	withTokens(t, server.OAuth{}, func(t *testing.T, c *tokenCluster) {
		expires := time.Now().Add(10 * time.Second)
		_, closed := c.login(c.issuer.TokenUntil(expires, "bob", "read:*/*"))
		expectExpiry(t, closed, expires)
	})
}

func TestUpdateSecretReplacesExpiryAndPermissions(t *testing.T) {
	withTokens(t, server.OAuth{}, func(t *testing.T, c *tokenCluster) {
		first, second := time.Now().Add(5*time.Second), time.Now().Add(20*time.Second)
		conn, closed := c.login(c.issuer.TokenUntil(first, "bob", "configure:*/old", "read:*/old", "write:*/amq.direct"))
		expectCode(t, declareWith(conn, "old"), 0)
		expectCode(t, publishWith(conn, "amq.direct", "", ""), 0)
		ch, err := conn.Channel()
		expectCode(t, err, 0)
		revoked := ch.NotifyClose(make(chan *amqp.Error, 1))
		_, err = ch.Consume("old", "reader", false, false, false, false, nil)
		expectCode(t, err, 0)

		expectCode(t, conn.UpdateSecret(c.issuer.TokenUntil(second, "bob", "configure:*/new"), "refresh"), 0)
		expectCode(t, <-revoked, amqp.AccessRefused)
		<-time.After(time.Until(first) + 5*time.Second) // in virtual time
		expectCode(t, declareWith(conn, "new"), 0)
		expectCode(t, declareWith(conn, "old"), amqp.AccessRefused)
		expectCode(t, publishWith(conn, "amq.direct", "", ""), amqp.AccessRefused)
		expectExpiry(t, closed, second)
	})
}

func TestUpdateSecretRefusesUnsuitableTokens(t *testing.T) {
	withTokens(t, server.OAuth{}, func(t *testing.T, c *tokenCluster) {
		for reason, token := range map[string]string{
			"for user 'eve'":    c.issuer.Token("eve", "read:*/*"),
			"has expired":       c.issuer.TokenUntil(time.Now(), "bob", "read:*/*"),
			"not a well-formed": "guest",
			"access to vhost":   c.issuer.Token("bob", "read:other/*"),
		} {
			conn, closed := c.login(c.issuer.Token("bob", "read:*/*"))
			_ = conn.UpdateSecret(token, "refresh") // the closure has the reason
			select {
			case err := <-closed:
				if err == nil || !strings.Contains(err.Reason, reason) {
					t.Errorf("closed with %v, want %q", err, reason)
				}
			case <-time.After(5 * time.Second):
				t.Errorf("the connection stayed open, want %q", reason)
			}
		}
	})
}

func TestSigningKeysRotate(t *testing.T) {
	withTokens(t, server.OAuth{}, func(t *testing.T, c *tokenCluster) {
		old := c.issuer.Token("bob", "configure:*/old")
		conn, _ := c.login(old)
		c.issuer.Rotate()
		expectCode(t, conn.UpdateSecret(c.issuer.Token("bob", "configure:*/new"), "refresh"), 0)
		expectCode(t, declareWith(conn, "new"), 0)
		c.login(old)

		c.issuer.Rotate()
		c.issuer.WithdrawOldKeys()
		c.login(c.issuer.Token("bob", "read:*/*"))
		c.expectRefusal(old, oauth.ErrUnknownKey)
	})
}

func TestLoginsWhileTheIssuerIsDown(t *testing.T) {
	withTokens(t, server.OAuth{}, func(t *testing.T, c *tokenCluster) {
		c.issuer.SetDown(true)
		_, err := c.dial("guest", "guest")
		expectCode(t, err, 0)
		token := c.issuer.Token("bob", "read:*/*")
		if _, err := c.dial("", token); err == nil || !strings.Contains(c.log.String(), "cannot fetch the OAuth signing keys") {
			t.Fatalf("got %v and the log:\n%s", err, c.log.String())
		}

		// The native client retries until the issuer is back.
		time.AfterFunc(5*time.Second, func() { c.issuer.SetDown(false) })
		native, err := c.dialNative(token)
		expectCode(t, err, 0)
		expectCode(t, native.Close(t.Context()), 0)

		c.issuer.SetDown(true)
		c.login(c.issuer.Token("ann", "read:*/*"))
	})
}

func TestBearerTokens(t *testing.T) {
	withTokens(t, server.OAuth{}, func(t *testing.T, c *tokenCluster) {
		web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return c.host.Dial(ctx, address) }}}
		for _, want := range []struct{ token, path, response string }{
			{c.issuer.Token("bob", "tag:management"), "/api/whoami", `200 .*"bob"`},
			{c.issuer.Token("bob", "tag:management"), "/api/users", "401 "},
			{c.issuer.Token("bob", "tag:administrator"), "/api/users", `200 .*"guest"`},
			{c.issuer.Token("bob", "read:*/*"), "/api/whoami", "401 "},
			{c.issuer.TokenUntil(time.Now(), "bob", "tag:management"), "/api/whoami", "401 .*has expired"},
		} {
			request, err := http.NewRequest(http.MethodGet, "http://"+c.follower.HTTPAddr()+want.path, nil)
			expectCode(t, err, 0)
			request.Header.Set("Authorization", "Bearer "+want.token)
			response, err := web.Do(request)
			expectCode(t, err, 0)
			body, err := io.ReadAll(response.Body)
			expectCode(t, errors.Join(err, response.Body.Close()), 0)
			if got := fmt.Sprintf("%d %s", response.StatusCode, body); !regexp.MustCompile("^" + want.response).MatchString(got) {
				t.Errorf("%s: got %s, want %s", want.path, got, want.response)
			}
		}
	})
}

func TestOnlyForgedTokensCountAsGuesses(t *testing.T) {
	withTokens(t, server.OAuth{}, func(t *testing.T, c *tokenCluster) {
		delayAfter := func(sign func(oauthtest.Claims) string) time.Duration {
			login := auth.Login{Method: auth.ByToken, Peer: "192.0.2.1:1"}
			start := time.Now()
			for i := range 200 {
				claims := c.issuer.Claims(fmt.Sprint(i))
				claims[[]string{"exp", "aud"}[i%2]] = 1
				login.Secret = sign(claims)
				if id, _ := c.follower.Broker().Authenticate(t.Context(), login); id != nil {
					t.Fatal("accepted", claims)
				}
			}
			return time.Since(start)
		}
		if delay := delayAfter(c.issuer.Sign); delay != 0 {
			t.Errorf("authentic tokens were throttled for %v", delay)
		}
		key := oauthtest.NewKey(t)
		if delayAfter(func(claims oauthtest.Claims) string { return oauthtest.Sign(t, key, claims) }) == 0 {
			t.Error("forged tokens were not throttled")
		}
	})
}

func TestKeysSurviveARestartDuringAnOutage(t *testing.T) {
	withTokens(t, server.OAuth{}, func(t *testing.T, c *tokenCluster) {
		c.nodes.Await("the keys, without a login", func() bool { return c.log.Count("loaded the OAuth signing keys") == 3 })
		c.issuer.SetDown(true)
		succeed(t, c.nodes.Stop())
		for _, n := range c.nodes.Nodes {
			n.Restart()
		}
		c.follower = c.nodes.Followers()[0].Server
		c.login(c.issuer.Token("bob", "read:*/*"))
		expectText(t, route{t: t, dial: c.host.Dial}.get(c.follower.HTTPAddr(), "/v1/problems"), "OAuth signing keys", "503")
	})
}

func TestTokenWithStoredPermissions(t *testing.T) {
	withTokens(t, server.OAuth{StoredPermissions: true}, func(t *testing.T, c *tokenCluster) {
		c.expectRefusal(c.issuer.Token("bob", "read:*/*"), errors.New("user 'bob', which does not exist"))
		admin, err := route{t: t, dial: c.host.Dial}.native(c.follower.NativeAddr())
		succeed(t, err)
		succeed(t, admin.PutUser(t.Context(), client.User{Name: "bob"}))
		succeed(t, admin.PutPermission(t.Context(), client.Permission{Vhost: "/", User: "bob", Configure: "^bob", Write: ".*"}))
		succeed(t, admin.PutTopicPermission(t.Context(), client.TopicPermission{Vhost: "/", User: "bob", Exchange: "amq.topic", Write: "^bob"}))
		_, deleted := c.login(c.issuer.Token("bob"))
		conn, closed := c.login(c.issuer.TokenUntil(time.Now().Add(5*time.Second), "bob"))
		expires := time.Now().Add(30 * time.Second)
		expectCode(t, conn.UpdateSecret(c.issuer.TokenUntil(expires, "bob", "configure:*/*", "write:*/*/*"), "refresh"), 0)

		c.nodes.Leader().Kill()
		expectCode(t, declareWith(conn, "bob-in"), 0)
		expectCode(t, declareWith(conn, "eve-in"), amqp.AccessRefused)
		expectCode(t, publishWith(conn, "amq.topic", "bob.x", "bob"), 0)
		expectCode(t, publishWith(conn, "amq.topic", "eve.x", ""), amqp.AccessRefused)
		expectExpiry(t, closed, expires)
		succeed(t, admin.DeleteUser(t.Context(), "bob"))
		expectText(t, (<-deleted).Reason, "is deleted")
	})
}
