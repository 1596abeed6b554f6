package tlsconfig_test

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig"
	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
)

func presented(s *tlsconfig.Store) (names string) {
	for _, c := range tlsconfig.Chain(s.Certificate()) {
		names += c.Subject.CommonName
	}
	return names
}

func TestChainsAreOrderedAndCompleted(t *testing.T) {
	root := tlstest.NewCA(t, "R")
	b := root.Intermediate(t, "B")
	a := b.Intermediate(t, "A")
	leaf := a.Issue(t, "L")
	files := strings.NewReplacer("R", string(root.CertPEM), "B", string(b.CertPEM), "A", string(a.CertPEM),
		"L", string(leaf.CertPEM), "a", string(root.Intermediate(t, "A").CertPEM), "X", string(root.Intermediate(t, "X").CertPEM))
	for _, c := range []struct{ cert, cas, want string }{
		{"LAB", "R", "LAB"}, {"RBAL", "R", "LABR"}, {"BLA", "X", "LAB"}, {"LLAAB", "R", "LAB"},
		{"L", "XaRBA", "LAB"}, {"BL", "A", "LAB"}, {"L", "aR", "L"}, {"XL", "A", "LAX"},
	} {
		for _, use := range []tlsconfig.Use{tlsconfig.VerifyClients, tlsconfig.ServeOnly} {
			f := root.Write(t, tlstest.Pair{CertPEM: []byte(files.Replace(c.cert)), KeyPEM: leaf.KeyPEM})
			tlstest.WriteFile(t, f.CA, []byte(files.Replace(c.cas)))
			f.Use = use
			if s, _ := load(t, f); presented(s) != c.want || (s.Roots() == nil) != (use == tlsconfig.ServeOnly) {
				t.Errorf("%+v, use %d: presents %s, has roots: %t", c, use, presented(s), s.Roots() != nil)
			}
		}
	}
}

func TestChainFollowsTheCAFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := tlstest.NewCA(t, "R")
		a := root.Intermediate(t, "A")
		f := root.Write(t, a.Issue(t, "L"))
		s, _ := load(t, f)
		for _, cas := range [][]byte{a.CertPEM, nil} {
			tlstest.WriteFile(t, f.CA, cas)
			nameAfterCheck(s)
			if presented(s) != "LA" {
				t.Errorf("presents %s", presented(s))
			}
		}
	})
}

func TestReloadChecksWhatAStartChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, next := tlstest.NewCA(t, "ca"), tlstest.NewCA(t, "next")
		old, renewed := ca.Issue(t, "old"), next.Issue(t, "new")
		serverOnly := ca.Issue(t, "x", func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[:1] })
		for _, c := range []struct {
			pair          tlstest.Pair
			ca, wantCA    *tlstest.CA
			want, problem string
		}{
			{serverOnly, ca, ca, "old", "both server and client authentication"},
			{renewed, ca, ca, "old", "no CA"},
			{old, next, ca, "old", "no CA"},
			{ca.Issue(t, "same CA"), next, ca, "same CA", "no CA"},
			{renewed, next, next, "new", ""},
		} {
			f := ca.Write(t, old)
			f.Use = tlsconfig.BetweenNodes
			s, log := load(t, f)
			tlstest.WriteFile(t, f.Cert, c.pair.CertPEM)
			tlstest.WriteFile(t, f.Key, c.pair.KeyPEM)
			tlstest.WriteFile(t, f.CA, c.ca.CertPEM)
			nameAfterCheck(s)
			if got := nameAfterCheck(s); got != c.want || !s.Roots().Equal(c.wantCA.Pool()) {
				t.Errorf("%s: uses %q, or the wrong CA", c.problem, got)
			}
			if _, err := tlsconfig.Load(f, nil); (err == nil) != (c.problem == "") || err != nil && len(log.Lines(c.problem)) != 1 {
				t.Errorf("%s: a start gives %v, and the reload logged %q", c.problem, err, log.Lines(""))
			}
		}
	})
}

func TestCompletionPrefersThePathToARoot(t *testing.T) {
	root, absent := tlstest.NewCA(t, "R"), tlstest.NewCA(t, "absent").TLS
	a := root.Intermediate(t, "A")
	cross, err := x509.CreateCertificate(rand.Reader, a.TLS.Leaf, absent.Leaf, a.TLS.Leaf.PublicKey, absent.PrivateKey)
	must(t, err)
	f := root.Write(t, a.Issue(t, "L"))
	tlstest.WriteFile(t, f.CA, slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cross}), a.CertPEM, root.CertPEM))
	if s, _ := load(t, f); !tlsconfig.Chain(s.Certificate())[1].Equal(a.TLS.Leaf) {
		t.Error("the chain leads to the absent root")
	}
}

func TestClientCertificateDoesNotReplaceTheServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := tlstest.NewCA(t, "ca")
		f, p := ca.Write(t, ca.Issue(t, "old")), ca.Issue(t, "new", func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[1:] })
		s, log := load(t, f)
		tlstest.WriteFile(t, f.Cert, p.CertPEM)
		tlstest.WriteFile(t, f.Key, p.KeyPEM)
		if got := nameAfterCheck(s); got != "old" || len(log.Lines("server authentication")) != 1 {
			t.Errorf("uses %q, and logged %q", got, log.Lines(""))
		}
	})
}
