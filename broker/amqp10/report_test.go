package amqp10_test

import (
	"encoding/json"
	"net/url"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	wire "github.com/warrenmq/warren/protocol/amqp10"
)

// sessionsPath returns the route for the sessions of the only connection that uses a protocol.
func (c *cluster) sessionsPath(protocol string) (path string) {
	c.Await("the connection", func() bool {
		var list []struct{ Name, Protocol string }
		_ = json.Unmarshal([]byte(c.api.Do("GET", "/api/connections", "").Body), &list) // fails without a leader
		for _, row := range list {
			if row.Protocol == protocol {
				path = "/api/connections/" + url.PathEscape(row.Name) + "/sessions"
			}
		}
		return path != ""
	})
	return path
}

func TestSessionsAreReportedByEveryNode(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		sender := s.sender("/queues/q")
		c.equal(sender.send("one"), "accepted")
		s.receiver("/queues/q").grant(5).next()
		s.receiver("/queues/missing")
		s.beginWith(7).flow(wire.Flow{OutgoingWindow: 9})
		s.pass(quietTime)
		check := func() {
			path := c.sessionsPath("AMQP 1-0")
			for _, node := range c.Others() {
				body := c.Client("client", node).As(webtest.Root).Must("GET", path, "").Body
				for _, want := range []string{`"channel_number":0,"handle_max":255`, `"channel_number":1`,
					`"incoming_links":[{"handle":0,"link_name":"link","delivery_count":4294967295,"credit":999,` +
						`"target_address":"/queues/q","snd_settle_mode":"mixed","max_message_size":134217728,"unconfirmed_messages":0}]`,
					`"credit":4,"source_address":"/queues/q","queue_name":"q","send_settled":false,"max_message_size":"unlimited",` +
						`"filter":[],"consumer_timeout":false}],"outgoing_unsettled_deliveries":1`,
					`"incoming_window":2147483647,"next_incoming_id":4294967295`,
					`"outgoing_links":[],"outgoing_unsettled_deliveries":0,"remote_incoming_window":7,"remote_outgoing_window":9`} {
					if !strings.Contains(body, want) {
						c.Fatalf("%s lacks %s", body, want)
					}
				}
			}
		}
		check()
		_, err := c.Leader().Node().HandOverTo(c.Context(), c.node.Node().Self().NodeID, func() func() { return func() {} })
		c.ok(err)
		c.LeaderOf(c.node)
		check()

		path := c.sessionsPath("AMQP 1-0")
		c.api.PutUser("other", "management")
		c.api.As("other").Expect("GET", path, "", 404, "")
		c.api.Expect("GET", c.sessionsPath("AMQP 0-9-1"), "", 400, "AMQP 1.0")
		sender.detach()
		c.api.Expect("GET", path+"?columns=incoming_links", "", 200, `[{"incoming_links":[]},`)
		s.end()
		c.api.Expect("GET", path+"?columns=channel_number", "", 200, `[{"channel_number":1}]`)
		s.close()
		c.api.Expect("GET", path, "", 404, "")
	})
}

func TestReportOfSpecialLinks(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		c.declare("log", table{"x-queue-type": "stream"})
		s.attach(settled(wire.Attach{Target: wire.TypeTarget.Of()}))
		s.attach(wire.Attach{Target: wire.TypeCoordinator.Of()})
		s.receiver("/management")
		dynamic := s.attach(from(wire.Source{Dynamic: true}))
		s.attach(from(wire.Source{Address: text("/queues/log"),
			Filter: wire.Map.Of(symbol("f"), wire.TypePropertiesFilter.Describe(wire.Map.Of(symbol("subject"), text("s"))))}))
		for _, want := range []string{`"target_address":null,"snd_settle_mode":"settled"`, `"coordinator":true`,
			`"source_address":"/management","queue_name":""`, `"source_address":"` + string(dynamic.reply.Source.Field(0).Bytes()),
			`"filter":[{"name":"f","descriptor":371,"value":[{"key":"subject","value":"s"}]}]`} {
			c.api.Expect("GET", c.sessionsPath("AMQP 1-0"), "", 200, want)
		}
	})
}

func TestReportShortensTextsBeyondItsBudget(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		const sessions, links = 6, 250
		for range sessions {
			s := s.begin()
			for range links {
				s.attach(wire.Attach{Name: large(1024), Target: wire.TypeTarget.Of()})
			}
		}
		// A proxy holds a mutex while it writes a large answer, which would stop virtual time.
		body := c.Client("client", c.Leader()).As(webtest.Root).Must("GET", c.sessionsPath("AMQP 1-0"), "").Body
		c.equal(strings.Count(body, "link_name"), sessions*links)
		c.equal(strings.Count(body, large(1024)), 1024, "whole names")
	})
}

func TestReportDuringTraffic(t *testing.T) {
	run(t, func(c *cluster, s *session) {
		path, done := c.sessionsPath("AMQP 1-0"), make(chan struct{})
		go func() {
			defer close(done)
			for range 20 {
				c.equal(c.api.Do("GET", path, "").Status, 200)
			}
		}()
		for range 10 {
			s := s.begin()
			s.fill("/queues/q", "m")
			s.settle(s.receiver("/queues/q").get(), accepted)
			s.end()
		}
		<-done
	})
}
