//go:build rabbitmq

package rabbitmq

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/host/pki"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// The addresses in a site's network namespace. Brokers take a client at remote for another host.
const local, remote = "127.0.0.1", "192.0.2.1"

// setup is the content of /etc/rabbitmq, and what clients observe of it.
type setup struct {
	name, plugins string
	files         map[string]string // besides rabbitmq.conf
	env           []string
	rows          []row // run in order
}

// row is some lines of rabbitmq.conf, and their effect on both brokers.
type row struct {
	name, settings string
	observe        func(*siteNode) string
	want           string
}

// TestSameFiles starts RabbitMQ and then Warren from each site's files. It needs root, because each site
// has a network namespace.
func TestSameFiles(t *testing.T) {
	t.Parallel()
	const inside = "TEST_IN_NAMESPACE"
	for _, s := range sites {
		t.Run(s.name, func(t *testing.T) {
			if os.Getenv(inside) != "" {
				s.compare(t)
				return
			}
			child := exec.CommandContext(t.Context(), "sh", "-ec", `ip link set lo up; ip address add `+remote+` dev lo; exec "$@"`,
				"sh", os.Args[0], "-test.run=^TestSameFiles$/^"+s.name+"$", "-test.timeout=15m")
			child.Env, child.SysProcAttr = append(os.Environ(), inside+"=1"), &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
			if out, err := child.CombinedOutput(); err != nil {
				t.Errorf("%v:\n%s", err, out)
			}
		})
	}
}

// siteNode is either broker, with the credentials of its clients.
type siteNode struct {
	t         *testing.T
	process   *localcluster.Process
	authority *pki.Authority
	issuer    *rsa.PrivateKey
}

func (s setup) compare(t *testing.T) {
	etc := t.TempDir()
	write := func(name, text string) { must(t, os.WriteFile(filepath.Join(etc, name), []byte(text), 0o600)) }
	authority, err := pki.Init(t.TempDir(), []pki.Node{{Name: "rabbit", Hosts: []string{local}}}, pki.Options{})
	must(t, err)
	must(t, authority.IssueClient("guest"))
	issuer, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	public, err := x509.MarshalPKIXPublicKey(issuer.Public())
	must(t, err)
	write("issuer.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})))
	settings := ""
	for _, r := range s.rows {
		settings += r.settings + "\n"
	}
	paths := strings.NewReplacer("$ETC", etc, "$CA", authority.CAFile(), "$NODE", authority.NodeDir("rabbit"))
	write("rabbitmq.conf", paths.Replace(settings))
	write("enabled_plugins", "["+s.plugins+"].")
	for name, text := range s.files {
		write(name, paths.Replace(text))
	}
	must(t, os.Symlink(proctest.Binary(t), filepath.Join(etc, "rabbitmq-server")))
	epmd := exec.Command("epmd") // Erlang would start one that outlives the test
	must(t, epmd.Start())
	defer func() { _, _ = epmd.Process.Kill(), epmd.Wait() }()

	for _, b := range []struct{ name, scripts string }{{"RabbitMQ", os.Getenv("RABBITMQ_SCRIPTS")}, {"Warren", etc}} {
		t.Run(b.name, func(t *testing.T) {
			dir := t.TempDir()
			p := &localcluster.Process{Name: b.name, Path: filepath.Join(b.scripts, "rabbitmq-server"), Dir: dir, Env: []string{
				"detached=1", "HOME=" + dir, "RABBITMQ_NODENAME=rabbit@localhost", "RABBITMQ_MNESIA_BASE=" + dir, "RABBITMQ_LOG_BASE=" + dir,
				"RABBITMQ_LOGS=-", "RABBITMQ_CONFIG_FILE=" + etc + "/rabbitmq.conf", "RABBITMQ_ADVANCED_CONFIG_FILE=" + etc + "/advanced.config",
				"RABBITMQ_ENABLED_PLUGINS_FILE=" + etc + "/enabled_plugins", "RABBITMQ_CONF_ENV_FILE=" + etc + "/none",
				"RABBITMQ_CONFIG_FILES=" + etc + "/none"}}
			p.Env = append(p.Env, s.env...)
			t.Cleanup(func() { _ = p.Kill() })
			(&siteNode{t: t, process: p}).start()
			for _, r := range s.rows {
				t.Run(r.name, func(t *testing.T) {
					if got := strings.TrimSpace(r.observe(&siteNode{t, p, authority, issuer})); got != r.want {
						t.Errorf("got %q, want %q", got, r.want)
					}
				})
			}
		})
	}
}

func (n *siteNode) start() {
	_ = os.Remove(n.process.Log())
	must(n.t, n.process.Start())
	await(n.t, "the start of "+n.process.Name, func() bool {
		log, _ := os.ReadFile(n.process.Log())
		if n.process.Ended() {
			n.t.Fatalf("%s exited:\n%.2000s", n.process.Name, log)
		}
		return strings.Contains(string(log), "Server startup complete")
	})
}

func (n *siteNode) restart() {
	must(n.t, syscall.Kill(n.process.PID(), syscall.SIGTERM))
	_, err := n.process.Await(patience)
	must(n.t, err)
	n.start()
}
