//go:build processes

package failover

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// startJoiner starts the node n4, which tries to join the cluster through one member. With a nil
// authority it has no credentials.
func startJoiner(t *testing.T, a *authority, through *node) *node {
	joiner := newCluster(t, 1).nodes[0]
	joiner.id, joiner.args, joiner.join = "n4", through.args, []string{through.addr.gossip}
	if a != nil {
		a.Install(joiner)
	}
	joiner.Start()
	return joiner
}

// Stores reports whether a file in a stopped node's data directory contains text.
func (n *node) Stores(text string) (found bool) {
	n.t.Helper()
	err := filepath.WalkDir(n.dir, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || d.Name() == "reserve" {
			return err
		}
		b, err := os.ReadFile(name)
		found = found || bytes.Contains(b, []byte(text))
		return err
	})
	proctest.Must(n.t, err)
	return found
}

// clientCertificateFor returns the certificate of certificateUser, reissued by the client CA for
// other usages.
func (a authority) clientCertificateFor(usages ...x509.ExtKeyUsage) []byte {
	a.t.Helper()
	ca, err := tls.X509KeyPair(a.read("ca", "1", "ca.pem"), a.read("ca", "1", "ca-key.pem"))
	proctest.Must(a.t, err)
	template := a.Identity().Certificates[0].Leaf
	template.ExtKeyUsage = usages
	der, err := x509.CreateCertificate(rand.Reader, template, ca.Leaf, template.PublicKey, ca.PrivateKey)
	proctest.Must(a.t, err)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// withClientCertificate returns an authority whose node n4 has the gossip key and trusts both CAs of
// a, but has a certificate of certificateUser in place of a node's.
func (a authority) withClientCertificate(certificate []byte) *authority {
	a.t.Helper()
	copied := authority{a.t, a.t.TempDir()}
	proctest.Must(a.t, os.CopyFS(copied.dir, os.DirFS(a.dir)))
	for name, content := range map[string][]byte{
		"cluster-cert.pem": certificate,
		"cluster-key.pem":  a.read("clients", certificateUser, "key.pem"),
		"cluster-ca.pem":   slices.Concat(a.read("n4", "cluster-ca.pem"), a.read("ca.pem")),
	} {
		proctest.Must(a.t, os.WriteFile(copied.path("n4", name), content, 0o600))
	}
	return &copied
}

func TestTLSClusterAdmitsOnlyItsOwnNodes(t *testing.T) {
	overlap(t)
	a, other := newAuthority(t), newAuthority(t)
	c := newCluster(t, 3, append([]string{"--segment-size", "1MiB"}, adminFlags...)...)
	c.startWithUsers(&a)
	c.Declare(secretQueue)
	ch := c.Channel()
	publish := func() {
		_, err := ch.Publish(t.Context(), "", secretQueue, client.Message{Body: []byte(secretNativeBody)})
		c.check(err)
	}
	publish()

	// A node does not start with a certificate from `warren tls client`. One that the client CA has
	// also issued for servers passes that check, so the members have to refuse it.
	joiner := startJoiner(t, a.withClientCertificate(a.read("clients", certificateUser, "cert.pem")), c.nodes[0])
	joiner.AwaitLog("cluster-cert.pem", "not valid for both server and client authentication")
	<-joiner.process.Done()
	dualUse := a.clientCertificateFor(x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth)

	const gossip, raft = "cannot gossip with another node", "cannot connect with another node securely"
	// Each case joins through another member, since a member limits the rate of these warnings.
	for i, tc := range []struct {
		name                 string
		authority            *authority
		joinerLog, memberLog []string
	}{
		{"no credentials", nil, []string{gossip, "start this node with --tls-dir"}, []string{gossip, "sent plain text"}},
		{"another cluster's directory", &other, []string{gossip, "different gossip keys"}, []string{gossip, "different gossip keys"}},
		{"gossip key and client certificate", a.withClientCertificate(dualUse),
			[]string{raft, "rejected this node's cluster-cert.pem"}, []string{raft, certificateUser, "not in this node's cluster-ca.pem"}},
	} {
		member := c.nodes[i]
		if tc.memberLog[0] == raft {
			member = c.Leader() // only the leader connects to a new node
		}
		t.Log("joining with", tc.name)
		joiner := startJoiner(t, tc.authority, member)
		joiner.AwaitLog(tc.joinerLog...)
		member.AwaitLog(tc.memberLog...)
		publish()
		joiner.wait(minTimeout, "the status", func() error {
			s, err := joiner.Status()
			if s.Leader != "" || s.Term != 0 {
				t.Errorf("%s: the node has joined: %+v", tc.name, s)
			}
			return err
		})
		joiner.Stop()
		if joiner.Stores(secretQueue) || joiner.Stores(secretNativeBody) {
			t.Errorf("%s: the node has received data", tc.name)
		}
		c.AwaitConverged() // the cluster still has three members
	}

	// The control: a node with the right directory joins and stores the data.
	joiner = startJoiner(t, &a, c.nodes[0])
	joiner.Ready()
	joiner.Stop()
	if !joiner.Stores(secretQueue) || !joiner.Stores(secretNativeBody) {
		t.Error("the data was not found on a node that has joined")
	}
}
