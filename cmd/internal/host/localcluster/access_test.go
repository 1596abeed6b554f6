package localcluster

import (
	"crypto/tls"
	"crypto/x509"
	"path/filepath"
	"slices"
	"testing"

	"github.com/warrenmq/warren/fsm"
)

func TestClientsTrustTheCertificateForTheDialedHost(t *testing.T) {
	node := SecureNode{Process: &Process{}, ID: "n1", Dialed: []string{"192.0.2.1:5670", "192.0.2.1:5671"}}
	config, err := EnableTLS(t.TempDir(), []SecureNode{node})
	if err != nil {
		t.Fatal(err)
	}
	dir := node.Process.Args[slices.Index(node.Process.Args, "--tls-dir")+1]
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: config.RootCAs, DNSName: "192.0.2.1"}); err != nil {
		t.Error(err)
	}
}

func TestPatternsAllowTheWorkloadsButNotEverything(t *testing.T) {
	for text, names := range map[string]map[string]bool{
		configurePattern: {"q1": true, "warren-bench-01": true, "amq.fanout": false, ForbiddenPrefix + "q": false},
		accessPattern:    {"q1": true, "amq.default": true, ForbiddenPrefix + "q": false},
	} {
		pattern, err := fsm.CompilePattern(text)
		if err != nil {
			t.Fatal(err)
		}
		for name, want := range names {
			if got := pattern.MatchString(name); got != want {
				t.Errorf("%s matches %s: got %t, want %t", text, name, got, want)
			}
		}
	}
}

func TestAMQPURL(t *testing.T) {
	for want, access := range map[string]Access{
		"amqp://guest:guest@h:1/": {},
		"amqps://u:a%2Fb@h:1/":    {TLS: &tls.Config{}, User: "u", Password: "a/b"},
	} {
		if got := access.AMQPURL("h:1"); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
