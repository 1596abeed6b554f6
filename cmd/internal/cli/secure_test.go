package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// secretFile writes a temporary file and returns its path.
func secretFile(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// failsWith checks that a command fails with one line that contains want.
func failsWith(t *testing.T, want string, args ...string) {
	t.Helper()
	_, failure, status := try("", args...)
	if status == 0 || strings.Count(failure, "\n") != 1 || !strings.Contains(failure, want) ||
		strings.Contains(failure, "no leader") {
		t.Errorf("warren %s: status %d, %q; want %q", strings.Join(args, " "), status, failure, want)
	}
}

// newAuthority creates certificates for the node n1 and the user device, and returns a function
// that gives the path of a file among them.
func newAuthority(t *testing.T) func(path string) string {
	dir := filepath.Join(t.TempDir(), "tls")
	warren(t, "", "tls", "init", "n1", "--dir", dir)
	warren(t, "", "tls", "client", "device", "--dir", dir)
	return func(path string) string { return filepath.Join(dir, filepath.FromSlash(path)) }
}

func clientCertificateFlags(file func(string) string) []string {
	return []string{"--tls-client-cert", file("clients/device/cert.pem"), "--tls-client-key", file("clients/device/key.pem")}
}

func TestCommandsOverTLS(t *testing.T) {
	file, foreign := newAuthority(t), newAuthority(t)
	node := startNode(t, append(anyPorts(t.TempDir()), "--amqps-addr=127.0.0.1:0", "--tls-dir", file("n1"),
		"--default-user=root", "--default-password=first", "--anonymous=none")...)
	t.Setenv("WARREN_SERVERS", node.native)
	t.Setenv("WARREN_HTTP_ADDR", node.http)
	root := []string{"--user", "root", "--password-file", secretFile(t, "\ufefffirst\r\n"), "--timeout", "1m"}
	list := []string{"list", "queues", "--timeout", "1m"}

	failsWith(t, "connect with --tls", list...)
	failsWith(t, "(see --tls-ca)", append(list, "--tls-ca", foreign("ca.pem"))...)
	failsWith(t, "(see --tls-ca)", "health", "--live", "--tls-ca", foreign("ca.pem"))

	t.Setenv("WARREN_TLS_DIR", file("n1"))
	failsWith(t, "connect with --tls", append(list, "--no-tls")...)
	failsWith(t, "(see --tls-server-name)", append(list, "--tls-server-name", "elsewhere")...)
	failsWith(t, "--user", list...)
	failsWith(t, "refused the client certificate", append(list, clientCertificateFlags(foreign)...)...)

	warren(t, "", append([]string{"set", "user", "device", "--no-password"}, root...)...)
	warren(t, "", append([]string{"set", "permission", "device", "--read", ".*"}, root...)...)
	out := warren(t, "", slices.Concat([]string{"list", "connections"}, clientCertificateFlags(file))...)
	if !strings.Contains(out, " device ") {
		t.Errorf("the certificate did not log in as its user:\n%s", out)
	}
	if out, failure, _ := try("", "health", "--live"); out != "live\n" || failure != "" {
		t.Errorf("health: %q, %q", out, failure)
	}
	// Only a request that passed TLS and the login gets this far.
	failsWith(t, "no such member", append([]string{"cluster", "remove", "nobody"}, root...)...)
}

func TestNodeThatRequiresClientCertificates(t *testing.T) {
	file := newAuthority(t)
	node := startNode(t, append(anyPorts(t.TempDir()), "--amqps-addr=127.0.0.1:0", "--tls-dir", file("n1"),
		"--tls-client-certs=required")...)
	t.Setenv("WARREN_TLS_DIR", file("n1"))
	failsWith(t, "requires a client certificate", "list", "queues", "--servers", node.native, "--timeout", "1m")
	failsWith(t, "certificate", "health", "--live", "--http", node.http, "--tls")
	if out, failure, _ := try("", "health", "--live", "--http", node.http); out != "live\n" || !strings.Contains(failure, "without TLS") {
		t.Errorf("the health check of a container: %q, %q", out, failure)
	}
}

func TestPasswordEndsAnonymousAccess(t *testing.T) {
	node := startNode(t, append(anyPorts(t.TempDir()), "--default-password=first")...)
	t.Setenv("WARREN_SERVERS", node.native)
	failsWith(t, "does not use TLS", "list", "queues", "--tls", "--timeout", "1m")
	failsWith(t, "does not use TLS", "health", "--http", node.http, "--tls")

	t.Setenv("WARREN_NEW_PASSWORD", "second")
	if out := warren(t, "", "set", "user", "ada", "--tags", "administrator", "--timeout", "1m", "--user", "guest", "--password", "first"); out != "created user ada\n" {
		t.Errorf("set user: %q", out)
	}
	failsWith(t, "--user", "list", "queues")
	// The administrator has no permission on the default virtual host.
	if out := warren(t, "", "cluster", "status", "--user", "ada", "--password", "second"); !strings.Contains(out, " leads in term ") {
		t.Errorf("cluster status: %q", out)
	}
}
