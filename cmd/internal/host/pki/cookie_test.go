package pki

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/hex"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster"
)

// The vectors were computed with Python's hashlib and OpenSSL. A release that changes them cannot join
// the nodes of another.
func TestCookieDerivationIsPinned(t *testing.T) {
	for _, c := range []struct {
		cookie, domain, gossipKey, caKey string
		short                            bool
	}{
		{"SWQOKODSQALRPCLNMEQG", "", "e14cfeeb1b727a8779e5e2aace98277b5e3470ae3a7126e04ed0ee575d33c6f8",
			"37628b662ecbe61e27a3e218142793ea96e65de0cc51e6d10c636f6d8bc6ce40", false},
		{"secret", "mq-nodes.shop", "2e6ff6f90ad5ecdaba6e32043bd1b5ef2b4cb37468baee1b2ff41f7152d18af7",
			"994a85dd290d1da60e5f08e0910264e24af49c546e645f4f788573abc0edc57f", true},
	} {
		got, err := FromCookie(c.cookie, c.domain)
		if err != nil {
			t.Fatal(err)
		}
		if key := hex.EncodeToString(got.GossipKeys()[0]); key != c.gossipKey {
			t.Errorf("%s: got the gossip key %s, want %s", c.cookie, key, c.gossipKey)
		}
		caKey, _ := hex.DecodeString(c.caKey)
		leaf := got.Certificate().Leaf
		if !ed25519.Verify(caKey, leaf.RawTBSCertificate, leaf.Signature) || leaf.Issuer.String() != "CN=Warren cookie CA" {
			t.Errorf("%s: the certificate from %q is not signed by the pinned CA", c.cookie, leaf.Issuer)
		}
		if got.Mode != cluster.TLSRequire || got.ShortSecret != c.short {
			t.Errorf("%s: got the mode %s, and a short secret: %v", c.cookie, got.Mode, got.ShortSecret)
		}
		for _, clock := range []time.Time{time.Unix(1, 0), time.Date(9000, 1, 1, 0, 0, 0, 0, time.UTC)} {
			for _, use := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
				if _, err := leaf.Verify(x509.VerifyOptions{Roots: got.Roots(), CurrentTime: clock, KeyUsages: []x509.ExtKeyUsage{use}}); err != nil {
					t.Errorf("%s in %d: %v", c.cookie, clock.Year(), err)
				}
			}
		}
	}
}
