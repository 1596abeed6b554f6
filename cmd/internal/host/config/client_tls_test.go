package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/server"
)

func TestClientTLSProblemsNameTheFlag(t *testing.T) {
	dir, text := t.TempDir(), write(t, "a.pem", "text")
	for want, args := range map[string][]string{
		"--tls-cert: certificate file " + fmt.Sprintf("%q", text) + " is not in PEM": {"--tls-cert", text, "--tls-key", text},
		"--tls-key: key file":                                           {"--tls-cert", text, "--tls-key", filepath.Join(dir, "none")},
		"--tls-dir: certificate file":                                   {"--tls-dir", dir},
		"--tls-key: is required":                                        {"--tls-cert", text},
		"--tls-cert: is required":                                       {"--client-tls", "allow"},
		"--tls-client-ca: is required":                                  {"--tls-cert", text, "--tls-key", text, "--tls-client-certs", "required"},
		`--client-tls: "on" must be`:                                    {"--client-tls", "on"},
		`--tls-client-certs: "x" must be`:                               {"--tls-client-certs", "x"},
		`--tls-port-client-certs: the protocol "http" must be`:          {"--tls-port-client-certs", "amqps=none,http=none"},
		"--tls-port-client-certs: write https=none":                     {"--tls-port-client-certs", "HTTPS"},
		"--tls-port-client-certs: needs --tls-client-ca":                {"--tls-cert", text, "--tls-key", text, "--tls-port-client-certs", "amqps = Required"},
		`--tls-user-from: "cn" must be`:                                 {"--tls-user-from", "cn"},
		`--amqps-addr: "5671": must be`:                                 {"--amqps-addr", "5671"},
		"--amqps-addr: 127.0.0.1:5671 is already used by --native-addr": {"--tls-dir", dir, "--native-addr", "127.0.0.1:5671"},
		"--amqps-addr: is required":                                     {"--tls-dir", dir, "--amqp-addr", "127.0.0.1:50000"},
		`--forwarded-for-from: "lb" must be`:                            {"--forwarded-for-from", "10.0.0.1, lb"},
		`--proxy-protocol-from: "lb" must be`:                           {"--proxy-protocol-from", "10.0.0.1,lb"},
	} {
		got := parse(t, args...).Problems()
		if !slices.ContainsFunc(got, func(p string) bool { return strings.HasPrefix(p, want) }) {
			t.Errorf("%q: got %q, want %q", args, got, want)
		}
	}
}

func TestUnusedTLSSettingsAreNoProblem(t *testing.T) {
	for _, args := range [][]string{{"--native-addr", "127.0.0.1:5671"}, {"--amqp-addr", "127.0.0.1:50000"},
		{"--client-tls", " OFF", "--tls-cert", "missing", "--tls-user-from", "DNS"}} {
		s := parse(t, args...)
		if got := s.Problems(); len(got) > 0 || s.clientTLS().Enabled() {
			t.Errorf("%q: got %q, or TLS is on", args, got)
		}
	}
}

func TestClientTLSDefaults(t *testing.T) {
	ca := write(t, "ca.pem", "")
	dir := filepath.Dir(ca)
	c := parse(t, "--tls-dir", dir, "--tls-key", "own").clientTLS()
	if c.CertFile != filepath.Join(dir, "cert.pem") || c.KeyFile != "own" || c.ClientCAFile != ca ||
		c.UserFrom != server.UserFromCommonName || !c.Enabled() {
		t.Errorf("got %+v", c)
	}
	if c := parse(t, "--tls-dir", t.TempDir()).clientTLS(); c.ClientCAFile != "" {
		t.Errorf("got the missing CA file %s", c.ClientCAFile)
	}
	for amqp, want := range map[string]string{"0.0.0.0:5672": "0.0.0.0:5671", "[::1]:5673": "[::1]:25673",
		"a:0": "a:0", "a:45535": "a:65535", "a:45536": ""} {
		if got := parse(t, "--amqp-addr", amqp).clientTLS().AMQPSAddr; got != want {
			t.Errorf("%s: got %q, want %q", amqp, got, want)
		}
	}
	s := parse(t, "--proxy-protocol-from", "10.1.2.3/8, ::1,::ffff:192.0.2.1,")
	if got := fmt.Sprint(s.clientTLS().ProxyFrom, s.Problems()); got != "[10.0.0.0/8 ::1/128 192.0.2.1/32] []" {
		t.Errorf("got %s", got)
	}
}
