package config

import (
	"strings"
	"testing"
)

func TestHints(t *testing.T) {
	for _, c := range []struct{ flags, amqps, want string }{
		{"", "", "Web console:   http://127.0.0.1:15672/\nLogin:         \"guest\" with the password guest, unless the cluster was given another\n"},
		{"--default-user=admin --default-password=horse", "", `"admin" with the configured password`},
		{"--default-password-file=" + write(t, "password", "horse"), "", "the configured password"},
		{"--bind=0.0.0.0 --advertise=mq", "", "WARREN_SERVERS=mq:5670\n"},
		{"--bind=0.0.0.0 --advertise=mq", "[::]:5671", "amqps://mq:5671/\nWeb console:   https://mq:15672/"},
		{"--log-format=json", "", ""},
	} {
		s := parseValid(t, strings.Fields(c.flags)...)
		got := s.Hints(s.NativeAddr, s.AMQPAddr, c.amqps, s.HTTPAddr)
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") || strings.Contains(got, "horse") {
			t.Errorf("%s: got %q, want %q", c.flags, got, c.want)
		}
	}
}
