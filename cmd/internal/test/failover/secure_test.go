//go:build processes

package failover

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/fsm"
)

// The logins of clusters with a password.
const (
	adminUser, adminPassword = "admin", "password-of-the-administrator"
	appUser, appPassword     = "app", "password-of-the-application"
	certificateUser          = "robot" // has no password
)

var adminFlags = []string{"--default-user", adminUser, "--default-password", adminPassword}

// command runs a binary and returns its output. An error includes the output.
func command(binary, input string, args ...string) (string, error) {
	cmd := exec.Command(binary, args...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("warren %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

// authority is a directory that `warren tls init` has created.
type authority struct {
	t   *testing.T
	dir string
}

// newAuthority creates directories for the nodes n1 to n4, and a certificate for certificateUser.
func newAuthority(t *testing.T) authority {
	t.Helper()
	a := authority{t, filepath.Join(t.TempDir(), "tls")}
	for _, args := range [][]string{{"tls", "init", "n1", "n2", "n3", "n4"}, {"tls", "client", certificateUser}} {
		if _, err := command(warren, "", append(args, "--dir", a.dir)...); err != nil {
			t.Fatal(err)
		}
	}
	return a
}

func (a authority) path(names ...string) string { return filepath.Join(a.dir, filepath.Join(names...)) }

func (a authority) read(names ...string) []byte {
	a.t.Helper()
	b, err := os.ReadFile(a.path(names...))
	proctest.Must(a.t, err)
	return b
}

// Trust returns the configuration of a client without a certificate.
func (a authority) Trust() *tls.Config {
	a.t.Helper()
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(a.read("ca.pem")) {
		a.t.Fatal("ca.pem has no certificate")
	}
	return &tls.Config{RootCAs: roots}
}

// Identity returns the configuration of a client with the certificate of certificateUser.
func (a authority) Identity() *tls.Config {
	a.t.Helper()
	pair, err := tls.X509KeyPair(a.read("clients", certificateUser, "cert.pem"), a.read("clients", certificateUser, "key.pem"))
	proctest.Must(a.t, err)
	config := a.Trust()
	config.Certificates = []tls.Certificate{pair}
	return config
}

// Install gives nodes their directories, which they use from their next start.
func (a authority) Install(nodes ...*node) {
	for _, n := range nodes {
		n.tlsDir, n.https = a.path(n.id), a.Trust()
	}
}

// shell runs commands against a cluster.
type shell struct {
	t      *testing.T
	binary string
	flags  []string // appended to every command
}

// Shell returns a shell for a binary. Its commands use the cluster's login, if there is one.
func (c *cluster) Shell(binary string, flags ...string) shell {
	flags = append([]string{"--servers", strings.Join(c.Servers(), ","), "--timeout", minTimeout.String()}, flags...)
	if c.access.User != "" {
		flags = append(flags, "--user", c.access.User, "--password", c.access.Password)
	}
	return shell{c.t, binary, flags}
}

// Try runs a command with the given standard input.
func (s shell) Try(input string, args ...string) (string, error) {
	return command(s.binary, input, slices.Concat(args, s.flags)...)
}

// Run runs a command that must succeed.
func (s shell) Run(args ...string) string {
	s.t.Helper()
	out, err := s.Try("", args...)
	proctest.Must(s.t, err)
	return out
}

// RoundTrip publishes a message to an empty queue and fetches it.
func (s shell) RoundTrip(queue, body string) {
	s.t.Helper()
	s.Run("publish", "", queue, "--body", body, "--mandatory")
	if got := s.Run("get", queue); strings.TrimSpace(got) != body {
		s.t.Fatalf("warren get printed %q, want %q", got, body)
	}
}

// CreateUsers creates appUser and certificateUser, with full permissions.
func (s shell) CreateUsers() {
	s.t.Helper()
	if _, err := s.Try(appPassword+"\n", "set", "user", appUser, "--tags", "management", "--new-password-file", "-"); err != nil {
		s.t.Fatal(err)
	}
	s.Run("set", "user", certificateUser, "--no-password")
	for _, user := range []string{appUser, certificateUser} {
		s.Run("set", "permission", user, "--configure", ".*", "--write", ".*", "--read", ".*")
	}
}

// awaitLevel waits until all running nodes have applied a feature level.
func (c *cluster) awaitLevel(want uint16) {
	c.t.Helper()
	for _, n := range c.running() {
		n.wait(minTimeout, "the feature level", func() error {
			s, err := n.Status()
			if err == nil && s.FeatureLevel != want {
				err = fmt.Errorf("got level %d, want %d", s.FeatureLevel, want)
			}
			return err
		})
	}
}

// startWithUsers starts the nodes, creates the users and makes clients log in as appUser. With a
// nil authority, nothing uses TLS. It returns the flags that the command line needs for TLS.
func (c *cluster) startWithUsers(a *authority) (tlsFlags []string) {
	c.t.Helper()
	c.access = localcluster.Access{User: adminUser, Password: adminPassword}
	if a != nil {
		a.Install(c.nodes...)
		c.access.TLS, tlsFlags = a.Trust(), []string{"--tls-ca", a.path("ca.pem")}
	}
	c.Start(c.nodes...)
	c.Ready()
	c.awaitLevel(fsm.MaxFeatureLevel())
	c.Shell(warren, tlsFlags...).CreateUsers()
	c.access.User, c.access.Password = appUser, appPassword
	return tlsFlags
}

// expectRefusal checks that err contains a text.
func expectRefusal(t *testing.T, what string, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("%s: got error %v, want one with %q", what, err, text)
	}
}
