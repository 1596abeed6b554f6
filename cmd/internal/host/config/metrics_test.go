package config

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/server"
)

func TestMetricsSettings(t *testing.T) {
	for flags, want := range map[string]server.Metrics{
		"": {MaxQueues: 500},
		"--metrics-addr :15692 --metrics-max-queues 0": {Addr: ":15692"},
	} {
		if got := parseValid(t, strings.Fields(flags)...).Config(slog.Default(), "").Metrics; got != want {
			t.Errorf("%q: got %+v, want %+v", flags, got, want)
		}
	}
	for flag, want := range map[string]string{
		"--metrics-addr=15692":           "metrics-addr",
		"--metrics-addr=127.0.0.1:15672": "already used by --http-addr",
		"--metrics-max-queues=-1":        "metrics-max-queues",
		"--metrics-max-queues=1000001":   "metrics-max-queues",
	} {
		if problems := parse(t, flag).Problems(); len(problems) != 1 || !strings.Contains(problems[0], want) {
			t.Errorf("%s: got the problems %q, want one with %q", flag, problems, want)
		}
	}
}
