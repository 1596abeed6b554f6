package cli

import (
	"net/http"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

func TestRabbitMQNodeHasOneName(t *testing.T) {
	t.Parallel()
	s := newRabbitSite(t, "")
	web, err := loopback.Addresses(1)
	proctest.Must(t, err)
	defer s.start("WARREN_HTTP_ADDR="+web[0], "WARREN_NODE_ID=n1")()
	_, ch := s.channel()
	proctest.Must(t, ch.QueueBind("jobs", "connection.created", "amq.rabbitmq.event", false, nil))
	events, err := ch.Consume("jobs", "", true, false, false, false, nil)
	proctest.Must(t, err)
	s.channel()
	if got := (<-events).Headers["node"]; got != "rabbit@localhost" {
		t.Errorf("an event names the node %v", got)
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for _, path := range []string{"api/nodes/rabbit@localhost", "api/nodes/warren@n1", "api/overview", "api/queues",
		"api/connections", "api/channels", "api/vhosts", "metrics"} {
		_, body, err := proctest.Request(client, http.MethodGet, "http://guest:guest@"+web[0]+"/"+path, "")
		if text := string(body); err != nil || !strings.Contains(text, `"rabbit@localhost"`) || strings.Contains(text, "warren@") {
			t.Errorf("%s does not use only the name rabbit@localhost: %v: %.200s", path, err, text)
		}
	}
}
