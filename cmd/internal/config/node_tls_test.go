package config

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cmd/internal/pki"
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
		"--tls-dir: is required":   {"--cluster-tls", "accept"},
		"not a readable directory": {"--tls-dir", a.NodeDir("n2")},
		"this node's subdirectory": {"--tls-dir", all},
		"cluster-cert.pem":         {"--tls-dir", a.SecretsDir(), "--client-tls", "off"},
	} {
		if p := parse(t, args...).Problems(); len(p) != 1 || !strings.Contains(p[0], want) {
			t.Errorf("%q: got %q, want one problem with %q", args, p, want)
		}
	}
}
