package cluster

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"

	"github.com/warrenmq/warren/cluster/internal/gossip"
	"github.com/warrenmq/warren/cluster/internal/secret"
	"github.com/warrenmq/warren/cluster/internal/transport"
	"github.com/warrenmq/warren/cluster/ratelog"
)

// TLSMode selects how far traffic between nodes is encrypted. Nodes in the same or adjacent modes
// interoperate, so a running cluster reaches TLSRequire with one rolling restart per mode.
type TLSMode string

// The modes, in the order of adoption.
const (
	TLSOff     TLSMode = "off"     // plain text only
	TLSAccept  TLSMode = "accept"  // send plain text; accept both
	TLSPrefer  TLSMode = "prefer"  // send encrypted; accept both
	TLSRequire TLSMode = "require" // encrypted only, so that nodes without credentials are refused
)

// TLS configures mutual TLS on the Raft port and the encryption of gossip. A peer is authenticated
// by its CA alone, not by name, because addresses change.
//
// The functions return the current credentials. They are called concurrently, for each connection
// and once a second. All are required unless Mode is TLSOff.
type TLS struct {
	Mode TLSMode // "" means TLSOff
	// Certificate returns this node's certificate, which must be valid for both server and client
	// authentication. The pointer must change only when the certificate does.
	Certificate func() *tls.Certificate
	// Roots returns the CAs that sign the certificates of nodes. The pointer must change only when
	// the CAs do. Open connections are closed when their peer's CA is removed.
	Roots func() *x509.CertPool
	// GossipKeys returns one or more AES keys of 16, 24 or 32 bytes. The first one encrypts, and all
	// decrypt. It is not used with Config.Discovery.
	GossipKeys func() [][]byte

	// Secret names the shared secret from which the credentials were derived, if there is one, such
	// as "Erlang cookie". Errors about other credentials then refer to it.
	Secret string
	// ShortSecret means that the secret could be guessed offline from a certificate or a packet. The
	// node then answers only peers with loopback, private and carrier-grade NAT addresses.
	ShortSecret bool
}

// MinSecretBytes is the length below which a shared secret counts as guessable. RabbitMQ generates
// cookies of 20 letters.
const MinSecretBytes = 20

// TLSFromSecret derives credentials in the mode TLSRequire from a secret that all nodes share. name
// becomes TLS.Secret. Different domains give different credentials.
func TLSFromSecret(name, shared, domain string) (TLS, error) {
	c, err := secret.Derive(shared, domain)
	if err != nil {
		return TLS{}, fmt.Errorf("derive credentials from the %s: %w", name, err)
	}
	return TLS{Mode: TLSRequire, Secret: name, ShortSecret: len(shared) < MinSecretBytes,
		Certificate: func() *tls.Certificate { return c.Certificate },
		Roots:       func() *x509.CertPool { return c.Roots },
		GossipKeys:  func() [][]byte { return [][]byte{c.GossipKey} }}, nil
}

func (t TLS) check(needsGossipKeys bool) error {
	switch t.Mode {
	case TLSOff:
		return nil
	case TLSAccept, TLSPrefer, TLSRequire:
	default:
		return fmt.Errorf("invalid TLS mode %q: use off, accept, prefer or require", t.Mode)
	}
	if t.Certificate == nil || t.Certificate() == nil || t.Roots == nil || t.Roots() == nil ||
		needsGossipKeys && t.GossipKeys == nil {
		return errors.New("TLS between nodes needs a certificate, CAs and gossip keys")
	}
	return nil
}

func (t TLS) transportOptions() *transport.TLS {
	if t.Mode == TLSOff {
		return nil
	}
	return &transport.TLS{Certificate: t.Certificate, Roots: t.Roots,
		Dial: t.Mode != TLSAccept, Require: t.Mode == TLSRequire, Mismatch: t.mismatch()}
}

func (t TLS) gossipOptions() *gossip.Encryption {
	if t.Mode == TLSOff {
		return nil
	}
	return &gossip.Encryption{Keys: t.GossipKeys, Send: t.Mode != TLSAccept, Require: t.Mode == TLSRequire,
		Mismatch: t.mismatch()}
}

// mismatch returns the cause and remedy of other credentials, or "" if they come from files.
func (t TLS) mismatch() string {
	if t.Secret == "" {
		return ""
	}
	return "the other node has another " + t.Secret + ", or belongs to another cluster: give all nodes the same " +
		t.Secret + ", and restart them"
}

var carrierGrade = netip.MustParsePrefix("100.64.0.0/10")

// Admits reports whether the node may answer a peer at an address; see ShortSecret.
func (t TLS) Admits(from net.Addr) bool {
	if !t.ShortSecret {
		return true
	}
	source, _ := netip.ParseAddrPort(from.String()) // the zero value is refused
	ip := source.Addr().Unmap()
	return ip.IsLoopback() || ip.IsPrivate() || carrierGrade.Contains(ip)
}

// peerFilter is like Admits, and logs refusals.
func (t TLS) peerFilter(log *slog.Logger) func(net.Addr) bool {
	var refusals ratelog.Limiter
	return func(from net.Addr) bool {
		if t.Admits(from) {
			return true
		}
		refusals.Warn(log, "refused a peer with a public address", "remote", from.String(),
			"reason", "the "+t.Secret+" is short enough to be guessed; give all nodes a long, random one")
		return false
	}
}
