package config

import (
	"log/slog"
	"strings"
	"testing"
)

func TestSTOMPSettings(t *testing.T) {
	for flags, want := range map[string]string{
		"--bind 127.0.0.2": "",
		"--stomp-addr :61613 --listen stomp=:15674 --refuse-logins stomp-password,stomp-certificate,stomp-anonymous": ":61613",
	} {
		if got := parseValid(t, strings.Fields(flags)...).Config(slog.Default(), "").STOMP; got.Addr != want || got.TLSAddr != "" {
			t.Errorf("%q: got %+v, want only the address %q", flags, got, want)
		}
	}
	for flags, want := range map[string]string{
		"--stomp-addr=61613":             "must be HOST:PORT",
		"--stomp-addr=:1 --mqtt-addr=:1": "already used by --mqtt-addr",
		"--stomps-addr=:61614":           "--stomps-addr: needs TLS",
		"--listen=stomps=:61614":         "TLS",
	} {
		if problems := parse(t, strings.Fields(flags)...).Problems(); len(problems) != 1 || !strings.Contains(problems[0], want) {
			t.Errorf("%s: got the problems %q, want one with %q", flags, problems, want)
		}
	}
}
