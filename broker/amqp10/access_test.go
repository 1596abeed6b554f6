package amqp10_test

import (
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/warrenmq/warren/broker/internal/auth/oauth/oauthtest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	wire "github.com/warrenmq/warren/protocol/amqp10"
)

const unauthorized = "detached " + wire.UnauthorizedAccess

var bob = plain("bob", webtest.Password)

func TestPermissions(t *testing.T) {
	run(t, func(c *cluster, _ *session) {
		c.declare("secret", nil)
		c.api.PutUser("bob", "")
		c.equal(c.login(bob, wire.Open{}).close(), wire.NotAllowed)
		c.api.Permit("%2F", "bob", "", "^amq.(default|topic)$", "^q$")
		c.api.Must("PUT", "/api/topic-permissions/%2F/bob", `{"exchange":"amq.topic","write":"^mine","read":""}`)
		s := c.login(bob, wire.Open{}).begin()
		for address, want := range map[string]wire.Condition{"q": "accepted", "/topic/mine": "released", "/topic/other": unauthorized,
			"/exchange/amq.topic": unauthorized, "/exchanges/amq.direct": unauthorized} {
			c.equal([]any{s.sender(address).send(addressed(address)), s.sender("").send(addressed(address))}, []any{want, want}, address)
		}
		for user, want := range map[string]wire.Condition{"bob": "accepted", "root": unauthorized} {
			c.equal(s.sender("q").send(amqp.Message{Properties: &amqp.MessageProperties{UserID: []byte(user)}}), want)
		}
		c.equal(s.receiver("secret").detached, wire.UnauthorizedAccess)
		c.equal(s.attach(from(wire.Source{Dynamic: true})).detached, wire.UnauthorizedAccess)
		m := s.manager()
		for _, request := range []string{"PUT /queues/new", "DELETE /queues/q", "DELETE /queues/secret/messages", "PUT /exchanges/x",
			"GET /bindings?src=amq.direct&dstq=secret"} {
			c.equal(m.call(request, nil), 403, request)
		}

		sender, receiver, tx := s.sender("q"), s.receiver("q"), s.transaction()
		tx.publish("q", "m")
		tx.accept(receiver.get(), true)
		c.api.Permit("%2F", "bob", "", "", "^q$")
		c.equal([]any{sender.send("m"), tx.commit(), c.ready("q")}, []any{unauthorized, wire.TransactionRollback, 3})
		receiver.get()
		c.api.Permit("%2F", "bob", "", "", "")
		c.equal([]any{s.await(&receiver.detached), c.ready("q"), s.end()}, []any{wire.UnauthorizedAccess, 3, clean})
		c.api.Must("DELETE", "/api/users/bob", "")
		c.equal(s.await(&s.closed), wire.ConnectionForced)
		c.equal(strings.HasPrefix(s.reason, "Connection forced: "), true, s.reason)
	})
}

func TestAnonymousFollowsTheRulesForGuest(t *testing.T) {
	for want, restricted := range map[string][]string{"SASL 1": nil, clean: {}} {
		run(t, func(c *cluster, _ *session) {
			anonymous := wire.TypeSASLInit.Of(symbol("ANONYMOUS"))
			c.equal(c.login(anonymous, wire.Open{}).close(), "SASL 1")
			c.api.Must("PUT", "/api/users/guest", `{"password":"guest","tags":""}`)
			c.api.Permit("%2F", "guest", "", "", "")
			c.equal(c.login(anonymous, wire.Open{}).close(), want)
		}, func(c *server.Config) { c.Broker.Anonymous, c.Broker.LoopbackUsers = "any", restricted })
	}
}

func TestTokenRefresh(t *testing.T) {
	issuer := oauthtest.NewTLS(t)
	run(t, func(c *cluster, _ *session) {
		login := plain("", issuer.TokenUntil(time.Now().Add(5*time.Second), "bob", "read:*/*"))
		s, stale := c.login(login, wire.Open{}).begin(), c.login(login, wire.Open{})
		m, l := s.manager(), s.receiver("q")
		c.equal(m.call("PUT /auth/tokens", []byte("invalid")), 403)
		c.equal(m.call("PUT /auth/tokens", []byte(issuer.Token("eve", "write:*/*"))), 403)
		c.equal(m.call("PUT /auth/tokens", []byte(issuer.Token("bob", "write:*/*"))), 204)
		c.equal([]any{s.await(&l.detached), stale.await(&stale.closed)}, []any{wire.UnauthorizedAccess, wire.ConnectionForced})
		s.fill("q", "a")
	}, func(c *server.Config) {
		c.OAuth = server.OAuth{Issuer: issuer.URL, Audience: oauthtest.Audience, CAFile: issuer.CAFile}
	})
}

func TestResourceLimits(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		for name, value := range map[string]string{"connections": "2", "channels": "2", "consumers": "0", "publish-rate": "10"} {
			c.api.Must("PUT", "/api/vhost-limits/%2F/max-"+name, `{"value":`+value+`}`)
		}
		c.equal(c.connect().close(), wire.NotAllowed)
		c.equal(s.receiver("q").detached, wire.PreconditionFailed)
		start := time.Now()
		s.fill("q", strings.Repeat("m ", 30))
		c.equal(time.Since(start).Round(time.Second), "3s")
		third := s.begin()
		c.equal([]any{third.end(), s.sender("q").send("m")}, []any{wire.NotAllowed, "accepted"})
	})
}
