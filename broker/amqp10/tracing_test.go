package amqp10_test

import (
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

func TestTraceShowsWhatTheClientsNodeDiscards(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		expect := func(act func(), want ...string) {
			c.Helper()
			webtest.ExpectTrace(c.T, c.Leader().Broker(), broker.FollowQuery{}, act, want...)
		}
		l := s.sender("q")
		expect(func() { l.post(large(101)); l.post("next") }, "refused amq.default/q: the message exceeds", "link or session has ended")
		expect(func() { s.sender("").send("m") }, "gap /: a message was refused (amqp:precondition-failed)")
		expect(func() { s.sender("/exchanges/missing/key") })
		expect(func() { c.connect().write([]byte("not a frame")) }, "closed the connection")
		expect(func() { c.connect().close() })

		c.ok(c.old.ExchangeDeclare("x", "direct", true, false, false, false, nil))
		l = s.sender("/exchanges/x")
		c.api.Must("DELETE", "/api/exchanges/%2F/x", "")
		expect(func() { l.send("m") }, "refused x/")
	}, func(c *server.Config) { c.AMQP.MaxMessage = 100 })
}
