package cluster

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/internal/certtest"
)

// requireTLS returns the credentials of a node whose certificate is from issuer.
func requireTLS(issuer, trusted *certtest.CA) TLS {
	certificate, roots := issuer.Issue("node"), certtest.Pool(trusted)
	return TLS{Mode: TLSRequire, Certificate: func() *tls.Certificate { return certificate },
		Roots:      func() *x509.CertPool { return roots },
		GossipKeys: func() [][]byte { return [][]byte{bytes.Repeat([]byte{1}, 32)} }}
}

func startThreeWithTLS(t *testing.T, configs []Config) ([]*testNode, *certtest.CA) {
	ca := certtest.NewCA(t, "CA")
	for i := range configs {
		configs[i].TLS = requireTLS(ca, ca)
	}
	return startThree(t, configs), ca
}

func TestCrashedLeaderIsReplacedAtOnceWithTLS(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		for i := range configs {
			configs[i].Timing = Timing{Heartbeat: 20 * time.Second}
		}
		nodes, _ := startThreeWithTLS(t, configs)
		leader := leaderOf(t, nodes)
		must(t, leader.propose(t, "a"))
		rest := without(nodes, leader)
		for _, n := range rest {
			must(t, n.Barrier(t.Context()))
		}
		began := time.Now()
		leader.fail(errors.New("killed"))
		leaderOf(t, rest)
		if took := time.Since(began); took > candidateStagger {
			t.Errorf("electing a new leader took %v, want at most candidateStagger", took)
		}
	})
}

// logFlag records whether a log has contained a text.
type logFlag struct {
	text string
	seen atomic.Bool
}

func (f *logFlag) Write(p []byte) (int, error) {
	if strings.Contains(string(p), f.text) {
		f.seen.Store(true)
	}
	return len(p), nil
}

func TestOnlyNodesWithCredentialsJoin(t *testing.T) {
	configs := threeConfigs(t)
	nodes, ca := startThreeWithTLS(t, configs)
	leader := leaderOf(t, nodes)
	must(t, leader.propose(t, "secret"))
	join := func(id string, credentials TLS, log *logFlag) *testNode {
		c := joining(t, id, configs[0])
		c.TLS, c.Logger = credentials, slog.New(slog.NewTextHandler(log, nil))
		return start(t, c)
	}
	plainLog, foreignLog := &logFlag{text: "this node has no key"}, &logFlag{text: "rejected this node's"}
	plain := join("plain", TLS{}, plainLog)
	foreign := join("foreign", requireTLS(certtest.NewCA(t, "other"), ca), foreignLog) // has the gossip key
	eventually(t, "both refusals", func() bool { return plainLog.seen.Load() && foreignLog.seen.Load() })

	member := join("n4", requireTLS(ca, ca), &logFlag{})
	eventually(t, "the new member to vote", func() bool { return len(leader.Voters()) == 4 && len(member.fsm.all()) == 1 })
	for _, n := range []*testNode{plain, foreign} {
		if leader.isMember(n.server) || n.ClusterID() != "" || n.raft.LastIndex() != 0 {
			t.Errorf("%s has joined", n.static.NodeID)
		}
	}
}

func TestStatusCarriesTLSModeAndWarning(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, configs []Config) {
		ca := certtest.NewCA(t, "CA")
		configs[1].TLS = requireTLS(ca, ca)
		configs[1].TLS.Mode = TLSAccept
		configs[2].Report = func() Report { return Report{Warning: strings.Repeat("w", 2*maxRequest)} }
		nodes := startThree(t, configs)
		leaderOf(t, nodes)
		s := nodes[0].Status(t.Context())
		if s[0].TLS != TLSOff || s[1].TLS != TLSAccept || s[1].Warning != "" || len(s[2].Warning) != maxWarning {
			t.Errorf("got %+v", s)
		}
	})
}

func TestInvalidTLSConfigIsRefused(t *testing.T) {
	for want, credentials := range map[string]TLS{"invalid TLS mode": {Mode: "on"}, "needs a certificate": {Mode: TLSAccept}} {
		if _, err := (Config{TLS: credentials}).withDefaults(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestShortSecretAdmitsOnlyPrivateAddresses(t *testing.T) {
	log := &logFlag{text: "the cookie is short"}
	admit := TLS{Secret: "cookie", ShortSecret: true}.peerFilter(slog.New(slog.NewTextHandler(log, nil)))
	for ip, want := range map[string]bool{"127.0.0.9": true, "::1": true, "10.1.2.3": true, "::ffff:172.16.0.1": true, "fd00::1": true,
		"192.168.0.1": true, "100.127.0.1": true, "100.128.0.1": false, "192.0.2.1": false, "2001:db8::1": false, "169.254.0.1": false} {
		if got := admit(&net.UDPAddr{IP: net.ParseIP(ip), Port: 1}); got != want {
			t.Errorf("%s: got %v, want %v", ip, got, want)
		}
	}
	if !log.seen.Load() {
		t.Error("no refusal was logged")
	}
	if !(TLS{Secret: "cookie"}).peerFilter(nil)(&net.TCPAddr{IP: net.ParseIP("192.0.2.1")}) {
		t.Error("a long secret refuses a public address")
	}
}
