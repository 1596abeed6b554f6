package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cmd/internal/host/pki"
)

func TestNodeTLSSettings(t *testing.T) {
	all := t.TempDir()
	a, err := pki.Init(all, []pki.Node{{Name: "n1"}}, pki.Options{})
	if err != nil {
		t.Fatal(err)
	}
	dir := a.NodeDir("n1")
	s := parse(t, "--tls-dir", dir, "--cluster-tls", " Prefer")
	if p, got := s.Problems(), s.Config(nil, "v").NodeTLS; len(p) > 0 || got != (server.NodeTLS{Dir: dir, Mode: cluster.TLSPrefer}) {
		t.Errorf("got %+v with problems %q", got, p)
	}
	for want, args := range map[string][]string{
		"must be one of":           {"--cluster-tls", "on"},
		"file: is required":        {"--cluster-tls", "accept"},
		"not a readable directory": {"--tls-dir", a.NodeDir("n2")},
		"this node's subdirectory": {"--tls-dir", all},
		"cluster-cert.pem":         {"--tls-dir", a.SecretsDir(), "--client-tls", "off"},
	} {
		if p := parse(t, args...).Problems(); len(p) != 1 || !strings.Contains(p[0], want) {
			t.Errorf("%q: got %q, want one problem with %q", args, p, want)
		}
	}
}

func TestClusterSecretFile(t *testing.T) {
	const secret = "q0Zr7Lw+3kXv/9TbYc1Hs5Ne"
	save := func(text string) string {
		path := filepath.Join(t.TempDir(), "cluster.secret")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	utf16 := "\xff\xfe" + strings.Join(strings.Split(secret+"\r\n", ""), "\x00") + "\x00"
	for _, text := range []string{secret, secret + "\n", secret + "\r\n\r\n", "\ufeff" + secret + "\r\n", utf16} {
		s := parse(t, "--cluster-secret-file", save(text))
		if p, got := s.Problems(), s.Config(nil, "v").NodeTLS; len(p) > 0 || got != (server.NodeTLS{Secret: secret}) {
			t.Errorf("%q: got %+v with problems %q", text, got, p)
		}
	}
	for _, c := range []struct{ name, path, want string }{
		{"short", save("hunter2\n"), "/dev/urandom"},
		{"padded", save("hunter2" + strings.Repeat(" ", 20)), "/dev/urandom"},
		{"repetitive", save(strings.Repeat("abc", 20)), "/dev/urandom"},
		{"empty", save("\n"), "empty"},
		{"two lines", save("hunter2\n" + secret), "one line"},
		{"the secret in place of its file", "hunter2", "a file that holds the secret"},
	} {
		p := parse(t, "--cluster-secret-file", c.path).Problems()
		if len(p) != 1 || !strings.HasPrefix(p[0], "--cluster-secret-file: ") || !strings.Contains(p[0], c.want) ||
			strings.Contains(p[0], "hunter2") {
			t.Errorf("%s: got %q, want one problem with %q and without the secret", c.name, p, c.want)
		}
	}
}

func TestSettingsThatOpenThePortsForNodes(t *testing.T) {
	for flags, want := range map[string]string{
		"":                                    "closed",
		"--bind 0.0.0.0":                      "closed",
		"--bind 10.0.0.1":                     "closed",
		"--bind a":                            "closed",
		"--bind a --advertise-amqp b:1":       "closed",
		"--raft-addr 127.0.0.1:5680":          "open",
		"--bootstrap-expect 3 --join a:1":     "open",
		"--bind a --join a --cluster-tls off": "open",
		"--bind a --join a":                   "refused",
		"--bind 0.0.0.0 --advertise a":        "refused",
		"--bind a --advertise-gossip b:1":     "refused",
		"--bind a --gossip-addr 127.0.0.1:1":  "refused",
		"--bind 10.0.0.1 --bootstrap-expect 3 --join 10.0.0.1,10.0.0.2,10.0.0.3": "refused",
	} {
		s := parse(t, append(strings.Fields(flags), "--data-dir", t.TempDir())...)
		if p := s.Problems(); len(p) > 0 {
			t.Fatalf("%q: %q", flags, p)
		}
		got := "closed"
		if ports, err := s.Config(nil, "v").NodePorts(); err != nil {
			got = "refused"
		} else if ports.Open() {
			got = "open"
		}
		if got != want {
			t.Errorf("%q: got %s, want %s", flags, got, want)
		}
	}
}

func TestKeyInPlaceOfAPathIsNotQuoted(t *testing.T) {
	a, err := pki.Init(t.TempDir(), []pki.Node{{Name: "n1"}}, pki.Options{})
	if err != nil {
		t.Fatal(err)
	}
	const key = "-----BEGIN PRIVATE KEY-----\nc2VjcmV0\n-----END PRIVATE KEY-----\n"
	for _, flag := range []string{"--tls-dir", "--tls-cert", "--tls-key", "--tls-client-ca"} {
		args := []string{flag + "=" + key}
		if flag != "--tls-dir" {
			args = append(args, "--tls-dir", a.NodeDir("n1"))
		}
		p := parse(t, args...).Problems()
		if len(p) != 1 || !strings.HasPrefix(p[0], flag+": ") || !strings.Contains(p[0], "give the name of a") ||
			strings.Contains(p[0], "c2VjcmV0") {
			t.Errorf("%s: got %q, want one problem without the key", flag, p)
		}
	}
}
