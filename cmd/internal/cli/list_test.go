package cli

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

func TestListMarksTheQueuesOfOfflineMQTTClients(t *testing.T) {
	nodeWithQueue(t)
	warren(t, "", "declare", "queue", "mqtt-subscription-aqos1")
	expectOutput(t, "list queues mqtt --json", 0, `"client_offline": true`)
	if out := warren(t, "", "list", "queues"); strings.Count(out, "client-offline") != 1 {
		t.Errorf("want one queue with the flag client-offline: %s", out)
	}
}

func TestListShowsTheAgeOfAWaitingMessage(t *testing.T) {
	nodeWithQueue(t)
	warren(t, "", "declare", "queue", "late")
	warren(t, "", "publish", "", "late", "--body", "m")
	aged := regexp.MustCompile(`(?m)^late +1 +0 +1 +0 +\d+s +-`)
	proctest.Poller{Timeout: time.Minute, Interval: 100 * time.Millisecond}.Await(t, "an age", func() bool {
		return aged.MatchString(warren(t, "", "list", "queues"))
	})
}

func TestForecastText(t *testing.T) {
	for seconds, want := range map[uint64]string{0: "-", 59: "59s", 61: "1m01s", 3600: "1h00m", 90_119: "25h01m"} {
		if got := forecastText(seconds, false); got != want {
			t.Errorf("%d s: got %q, want %q", seconds, got, want)
		}
	}
	if got := forecastText(0, true); got != "falling behind" {
		t.Errorf("got %q for a growing backlog", got)
	}
}

func TestListSaysWhyAPublisherWaits(t *testing.T) {
	node := nodeWithQueue(t)
	warren(t, "", "set", "limit", "max-publish-rate", "1")
	ch := amqptest.Dial(t, node.amqp).Channel(1)
	for range 100 {
		ch.Put("", "q", "x")
	}
	expectOutput(t, "consume q --count 2 --wait 1m", 0, "x") // the second has waited
	out := expectOutput(t, "list connections", 0, "flow (a rate limit is reached)")
	if !strings.Contains(out, "Raise max-publish-rate") {
		t.Errorf("got no advice in %q", out)
	}
}
