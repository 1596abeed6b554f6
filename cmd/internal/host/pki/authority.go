package pki

import (
	"cmp"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/atomicfile"
)

// Authority issues certificates into a directory that Init has created.
type Authority struct {
	// Lifetime is how long the certificates issued from now on are valid; 0 selects
	// DefaultLifetime.
	Lifetime time.Duration

	dir    string
	shared []string
	active *generation // signs certificates and encrypts gossip
	other  *generation // also trusted during a rotation; otherwise nil
}

// Options configures Init.
type Options struct {
	Shared   []string      // hosts that every node's certificate covers, such as a load balancer's
	Lifetime time.Duration // see Authority.Lifetime
}

// Init creates the CAs, a gossip key and a directory for each node in dir. It changes nothing if
// any of them exists.
func Init(dir string, nodes []Node, opt Options) (*Authority, error) {
	nodes, err := normalizeNodes(nodes)
	if err != nil {
		return nil, err
	}
	a := &Authority{Lifetime: opt.Lifetime, dir: dir}
	if a.shared, err = normalizeHosts(opt.Shared); err != nil {
		return nil, err
	}
	paths := []string{a.SecretsDir(), a.CAFile()}
	for _, n := range nodes {
		paths = append(paths, a.NodeDir(n.Name))
	}
	for _, path := range paths {
		if exists(path) {
			return nil, fmt.Errorf("%s already exists and is never overwritten: choose another --dir, or add a "+
				"node with warren tls node", path)
		}
	}
	if err := os.MkdirAll(dir, publicDir); err != nil {
		return nil, err
	}
	if err := os.Mkdir(a.SecretsDir(), secretDir); err != nil {
		return nil, err
	}
	if err := a.populate(nodes); err != nil {
		for _, path := range paths {
			_ = os.RemoveAll(path)
		}
		return nil, err
	}
	return a, nil
}

func (a *Authority) populate(nodes []Node) error {
	first, err := newGeneration(1, nil)
	if err != nil {
		return err
	}
	if err := errors.Join(
		first.write(a.SecretsDir()),
		atomicfile.Replace(filepath.Join(a.SecretsDir(), sharedFile), []byte(strings.Join(a.shared, "\n")+"\n"), publicFile),
		a.activate(first),
	); err != nil {
		return err
	}
	if err := a.writeClientTrust(a.dir); err != nil {
		return err
	}
	return a.IssueNodes(nodes...)
}

// Open loads the authority that Init created in dir.
func Open(dir string) (*Authority, error) {
	a := &Authority{dir: dir}
	secrets := a.SecretsDir()
	text, err := os.ReadFile(filepath.Join(secrets, activeFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s holds no CA: set --dir to the directory that warren tls init created", dir)
	} else if err != nil {
		return nil, err
	}
	number, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		return nil, fmt.Errorf("%s does not hold a number: restore it from a backup", filepath.Join(secrets, activeFile))
	}
	if a.active, err = readGeneration(secrets, number); err != nil {
		return nil, err
	}
	for _, other := range []int{number - 1, number + 1} {
		if exists(filepath.Join(secrets, strconv.Itoa(other))) {
			if a.other, err = readGeneration(secrets, other); err != nil {
				return nil, err
			}
		}
	}
	if text, err = os.ReadFile(filepath.Join(secrets, sharedFile)); err != nil {
		return nil, err
	}
	if a.shared, err = normalizeHosts(strings.Fields(strings.TrimPrefix(string(text), "\ufeff"))); err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(secrets, sharedFile), err)
	}
	return a, nil
}

// SecretsDir returns the directory that holds the CAs' private keys.
func (a *Authority) SecretsDir() string { return filepath.Join(a.dir, secretsDir) }

// CAFile returns the file with the CAs that clients trust.
func (a *Authority) CAFile() string { return filepath.Join(a.dir, caFile) }

// NodeDir returns the directory for a node's --tls-dir.
func (a *Authority) NodeDir(name string) string { return filepath.Join(a.dir, name) }

// ClientDir returns the directory that holds a user's cert.pem, key.pem and ca.pem.
func (a *Authority) ClientDir(user string) string {
	return filepath.Join(a.dir, clientsDir, userDirName(user))
}

// NodeDirs returns the directories of all nodes, in order.
func (a *Authority) NodeDirs() ([]string, error) { return dirsWith(a.dir, clusterCertFile) }

// ClientDirs returns the directories of all users, in order.
func (a *Authority) ClientDirs() ([]string, error) {
	return dirsWith(filepath.Join(a.dir, clientsDir), certFile)
}

// IssueNodes creates or renews the directories of nodes, with new keys. The certificate for clients
// covers the node's name and hosts, the shared hosts and loopback. A node that is renewed without
// hosts keeps those it has.
func (a *Authority) IssueNodes(nodes ...Node) error {
	nodes, err := normalizeNodes(nodes)
	if err != nil {
		return err
	}
	for _, n := range nodes {
		dir := a.NodeDir(n.Name)
		if err := os.MkdirAll(dir, publicDir); err != nil {
			return err
		}
		if err := a.writeNodeTrust(dir); err != nil {
			return err
		}
		if err := a.issueServer(dir, n); err != nil {
			return err
		}
		if err := a.issuePeer(dir, n.Name); err != nil {
			return err
		}
	}
	return nil
}

// issueServer writes the certificate that a node presents to clients. It is not valid for logins.
func (a *Authority) issueServer(dir string, n Node) error {
	hosts := append([]string{"localhost", "127.0.0.1", "::1"}, a.shared...)
	hosts = append(hosts, n.Hosts...)
	if host, err := normalizeHost(n.Name); err == nil {
		hosts = append(hosts, host)
	}
	if path := filepath.Join(dir, certFile); len(n.Hosts) == 0 && exists(path) {
		previous, err := readCertificate(path)
		if err != nil {
			return err
		}
		hosts = append(hosts, hostsOf(previous)...)
	}
	pair, err := a.active.clientCA.issue(n.Name, hosts, a.lifetime(), x509.ExtKeyUsageServerAuth)
	if err != nil {
		return err
	}
	return pair.write(dir, certFile, keyFile)
}

// issuePeer writes the certificate that a node presents to other nodes.
func (a *Authority) issuePeer(dir, name string) error {
	pair, err := a.active.clusterCA.issue(name, nil, a.lifetime(), x509.ExtKeyUsageServerAuth,
		x509.ExtKeyUsageClientAuth)
	if err != nil {
		return err
	}
	return pair.write(dir, clusterCertFile, clusterKeyFile)
}

// IssueClient creates or renews the certificate with which a user logs in, in ClientDir(user). The
// user's name is its common name.
func (a *Authority) IssueClient(user string) error {
	if err := checkUser(user); err != nil {
		return err
	}
	return a.issueClient(a.ClientDir(user), user)
}

func (a *Authority) issueClient(dir, user string) error {
	pair, err := a.active.clientCA.issue(user, nil, a.lifetime(), x509.ExtKeyUsageClientAuth)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, publicDir); err != nil {
		return err
	}
	if err := a.writeClientTrust(dir); err != nil {
		return err
	}
	return pair.write(dir, certFile, keyFile)
}

// Describe returns the hosts that the certificate in a node's or user's directory covers, and when
// it expires.
func Describe(dir string) (hosts []string, expires time.Time, err error) {
	c, err := readCertificate(filepath.Join(dir, certFile))
	if err != nil {
		return nil, time.Time{}, err
	}
	return hostsOf(c), c.NotAfter, nil
}

func (a *Authority) lifetime() time.Duration { return cmp.Or(a.Lifetime, DefaultLifetime) }

func (a *Authority) activate(g *generation) error {
	err := atomicfile.Replace(filepath.Join(a.SecretsDir(), activeFile), fmt.Appendln(nil, g.number), publicFile)
	if err == nil {
		a.active, a.other = g, a.active
	}
	return err
}

func (a *Authority) writeClientTrust(dir string) error {
	cas := a.active.clientCA.certificatePEM()
	if a.ReplacesClientCA() {
		cas = append(cas, a.other.clientCA.certificatePEM()...)
	}
	return atomicfile.Replace(filepath.Join(dir, caFile), cas, publicFile)
}

// writeNodeTrust writes the CAs and gossip keys that a node accepts. The first key encrypts.
func (a *Authority) writeNodeTrust(dir string) error {
	cas, keys := a.active.clusterCA.certificatePEM(), a.active.gossipKey+"\n"
	if a.other != nil {
		cas, keys = append(cas, a.other.clusterCA.certificatePEM()...), keys+a.other.gossipKey+"\n"
	}
	return errors.Join(
		a.writeClientTrust(dir),
		atomicfile.Replace(filepath.Join(dir, clusterCAFile), cas, publicFile),
		atomicfile.Replace(filepath.Join(dir, gossipFile), []byte(keys), secretFile),
	)
}
