package federation_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func (s *site) expectLinks(want string) {
	s.t.Helper()
	var links []struct {
		Upstream string
		Source   string `json:"upstream_exchange"`
	}
	_ = json.Unmarshal([]byte(s.api.Must("GET", "/api/federation-links/"+s.vhost, "").Body), &links)
	if got := fmt.Sprint(links); got != want {
		s.t.Errorf("got the links %s, want %s", got, want)
	}
}

func TestPoliciesSelectUpstreams(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s := w.site("down")
		s.subscribe("#")
		s.ch.Call(&amqp091.ExchangeDeclare{Exchange: "fed.internal", Type: "direct", Internal: true})
		s.ch.Declare(&amqp091.QueueDeclare{Queue: "fed.exclusive", Exclusive: true})
		s.api.Must("PUT", "/api/queues/v/fed.stream", `{"durable": true, "arguments": {"x-queue-type": "stream"}}`)
		s.setPolicy("-set", "all")
		s.expectLinks("[]")
		s.setUpstream("east", s.withVhost("east"))
		s.setUpstream("west", s.withVhost("west"))
		long := strings.Repeat("é", 127)
		s.api.Must("PUT", "/api/parameters/federation-upstream-set/v/set",
			`{"value": [{"upstream": "east"}, {"upstream": "east"}, {"upstream": "east", "exchange": "`+long+`"}, {"upstream": "none"}]}`)
		for _, c := range [][3]string{{"-set", "all", "[{east fed} {west fed}]"}, {"", "west", "[{west fed}]"}, {"", "all", "[]"},
			{"-pattern", "^(?!w)", "[{east fed}]"}, {"-pattern", "(", "[]"}, {"-set", "none", "[]"},
			{"-set", "set", "[{east fed} {east " + long + "}]"}} {
			s.setPolicy(c[0], c[1])
			s.expectLinks(c[2])
		}
		s.awaitLinks(`"status":"running"`)

		other := w.site("other")
		other.api.Must("POST", "/api/definitions", s.api.Must("GET", "/api/definitions", "").Body)
		other.expectLinks("[{east fed} {east " + long + "}]")
		other.awaitLinks(`"status":"running"`)
	})
}

func TestLimitsOfOneVhostDoNotAffectAnother(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s := w.site("down")
		greedy, leader := s.withVhost("greedy"), s.Client("admin", s.Leader()).As(webtest.Root)
		for _, n := range numbers(0, 33) {
			greedy.ch.Queue("fed" + n)
			s.api.Must("PUT", greedy.upstreamPath(strings.Repeat("a", 200)+n), `{"value": {"uri": "amqp:///missing"}}`)
		}
		for _, c := range [][2]string{{strings.Repeat("a{1,999}", 10) + "b", "too long to evaluate"}, {"", "more than 1024"}} {
			greedy.setPolicy("-pattern", c[0])
			s.Await(c[1], func() bool { return strings.Contains(leader.Do("GET", "/v1/problems", "").Body, c[1]) })
		}
		s.subscribe("#")
		s.federate(s.withVhost("other"))
		s.api.Must("PUT", "/api/vhost-limits/v/max-shovels", `{"value": 1}`)
		s.api.Expect("PUT", s.upstreamPath("second"), `{"value": {"uri": "amqp://"}}`, 400, "max-shovels")
	})
}

func TestCopiesOfBindingsAreLimitedForEachVhost(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		s := w.site("down", func(c *server.Config) { c.Memory.InFlight = 150_000 })
		up := s.withVhost("up")
		for _, s := range []*site{s, s.withVhost("other")} {
			s.subscribe("#")
			s.ch.Bind("out", "fed", "", amqp091.Map{"large": strings.Repeat("x", 100_000)})
			s.federate(up)
		}
		s.setUpstream("second", up, `"exchange": "second"`)
		s.Await("the refusal", func() bool { return s.log.Count("from second", "raise --memory") > 0 })
		s.api.Must("DELETE", s.upstreamPath("down"), "")
		s.awaitLinks(`"status":"running"`)
	})
}
