//go:build deploy && linux

package deploy

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

const rabbitSubnet = "10.79.0.0/24"

// rabbitService is a service of testdata/rabbitmq-cluster/compose.yaml.
type rabbitService string

var rabbitServices = []rabbitService{"mq1", "mq2", "mq3"}

func (s rabbitService) container() string { return "rabbit-" + string(s) + "-1" }

func (s rabbitService) address(t *testing.T, port string) string {
	ip := run(t, "podman", "inspect", "--format={{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", s.container())
	return strings.TrimSpace(ip) + ":" + port
}

// shell runs a script in the container, with a login for the warren command.
func (s rabbitService) shell(script string) (string, error) {
	return output(exec.Command("podman", "exec", "--env=WARREN_USER=app", "--env=WARREN_PASSWORD=secret", s.container(),
		"bash", "-ec", script))
}

// await repeats a script until it succeeds and prints the text.
func (s rabbitService) await(t *testing.T, script, want string) (out string) {
	t.Helper()
	eventually(t, func() (err error) {
		if out, err = s.shell(script); err == nil && !strings.Contains(out, want) {
			err = fmt.Errorf("%s on %s: got %q, want %q", script, s, out, want)
		}
		return err
	})
	return out
}

// rabbitProject is a copy of the Compose project, with Warren's image.
type rabbitProject struct {
	t   *testing.T
	dir string
}

func newRabbitProject(t *testing.T) rabbitProject {
	p := rabbitProject{t, t.TempDir()}
	check(t, os.CopyFS(p.dir, os.DirFS("testdata/rabbitmq-cluster")))
	check(t, os.Chmod(filepath.Join(p.dir, "cookie"), 0o400))
	run(t, "sed", "-i", "s/image: rabbitmq:4-management/image: warren-rabbitmq/", filepath.Join(p.dir, "compose.yaml"))
	return p
}

// compose runs a command on the project, to which it adds only the containers' cgroup.
func (p rabbitProject) compose(args ...string) string {
	p.t.Helper()
	cmd := exec.Command("docker-compose", append([]string{"-p", "rabbit", "-f", "compose.yaml", "-f", "-"}, args...)...)
	cmd.Dir, cmd.Env = p.dir, []string{"HOME=" + scratch, "DOCKER_HOST=unix://" + engineSocket}
	cmd.Stdin = strings.NewReader(fmt.Sprintf("services: {mq1: &all {cgroup_parent: %s}, mq2: *all, mq3: *all}", engineCgroup(scratch)))
	out, err := output(cmd)
	check(p.t, err)
	return out
}

// up starts each service once the one before is healthy. Without systemd, Podman runs health checks only
// on request.
func (p rabbitProject) up(services ...rabbitService) {
	p.t.Helper()
	for _, s := range services {
		p.compose("up", "--detach", "--no-deps", string(s))
		eventually(p.t, func() error {
			_, err := output(exec.Command("podman", "healthcheck", "run", s.container()))
			return err
		})
	}
}

// roles waits until all three nodes vote.
func (p rabbitProject) roles() (leader rabbitService, followers []rabbitService) {
	p.t.Helper()
	for _, s := range rabbitServices {
		s.await(p.t, "rabbitmqctl await_online_nodes 3", "")
	}
	leader = rabbitService(strings.Fields(rabbitServices[0].await(p.t, "warren cluster status", " leads "))[2])
	return leader, slices.DeleteFunc(slices.Clone(rabbitServices), func(s rabbitService) bool { return s == leader })
}

// allowOnlyPeerPorts drops all traffic between the nodes except TCP to RabbitMQ's two ports.
func allowOnlyPeerPorts(t *testing.T) {
	check(t, os.WriteFile("/proc/sys/net/bridge/bridge-nf-call-iptables", []byte("1"), 0o644))
	between := "-t mangle -A FORWARD -s " + rabbitSubnet + " -d " + rabbitSubnet
	run(t, "iptables", strings.Fields(between+" -p udp -j DROP")...)
	run(t, "iptables", strings.Fields(between+" -p tcp --syn -m multiport ! --dports 4369,25672 -j DROP")...)
}

func TestRabbitMQClusterWithCompose(t *testing.T) {
	t.Parallel()
	buildRabbitMQImage(t)
	allowOnlyPeerPorts(t)
	p, app := newRabbitProject(t), &application{t: t, user: "app", password: "secret"}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(p.compose("logs", "--tail=25"))
		}
		p.compose("down", "--timeout=0")
	})
	publish := func(services ...rabbitService) {
		for _, s := range services {
			app.publish([]string{s.address(t, "5672")})
		}
	}
	p.up(rabbitServices...)
	leader, followers := p.roles()
	publish(rabbitServices...)
	if _, err := followers[0].shell("timeout 1 bash -c '</dev/tcp/" + string(leader) + "/15672'"); err == nil {
		t.Fatal("the nodes reach each other's management port")
	}
	expectWarrenCommands(t, followers[0])
	expectPublicPeerRefused(t, leader)

	t.Log("the leader is killed:", leader)
	p.compose("kill", string(leader))
	publish(followers...)
	p.up(leader)
	leader, _ = p.roles()

	t.Log("the leader's volume is replaced:", leader)
	p.compose("rm", "--stop", "--force", string(leader))
	run(t, "podman", "volume", "rm", "rabbit_"+string(leader))
	p.up(leader)
	p.roles()
	publish(rabbitServices...)

	t.Log("all nodes stop, and the first one loses its volume")
	p.compose("kill", "mq1", "mq2")
	_, err := rabbitServices[2].shell("rabbitmq-upgrade await_online_quorum_plus_one -t 604800")
	wantError(t, err, "no majority to keep")
	p.compose("down", "--timeout=0")
	run(t, "podman", "volume", "rm", "rabbit_mq1")
	p.up(rabbitServices...)
	p.roles()
	app.expectNothingLost(rabbitServices[0].address(t, "5672"))
}

// expectWarrenCommands runs Warren's own tools on a follower, and from another host.
func expectWarrenCommands(t *testing.T, s rabbitService) {
	t.Helper()
	s.await(t, "cd /tmp; warren backup --to one.backup; warren backup verify one.backup", "")
	s.await(t, "warren doctor", "short Erlang cookie")
	s.await(t, "warren declare queue traced --durable; timeout 3 warren trace --queue traced & "+
		"while kill -0 $! 2>/dev/null; do warren publish '' traced --body a >/dev/null; done", "traced")
	s.await(t, "cd /tmp; timeout 5 warren archive run --to archive --state-dir archiver --no-encryption || true; "+
		"warren archive verify archive", "")

	source := exec.CommandContext(t.Context(), proctest.Binary(t), "serve", "--data-dir", t.TempDir(), "--default-user=app",
		"--default-password=secret", "--native-addr=10.79.0.1:25000", "--amqp-addr=10.79.0.1:25001", "--http-addr=10.79.0.1:25002")
	check(t, source.Start())
	defer func() { _, _ = source.Process.Kill(), source.Wait() }()
	s.await(t, "export WARREN_SERVERS=10.79.0.1:25000; warren declare queue moved --durable; warren publish '' moved --body a", "")
	s.await(t, "WARREN_FROM_PASSWORD=secret warren migrate --yes --from http://app@10.79.0.1:25002", "")
	s.await(t, "rabbitmqctl list_queues", "moved\t1\n")

	remote := []string{"--http", s.address(t, "15672"), "--user=app", "--password=secret"}
	run(t, proctest.Binary(t), append([]string{"backup", "--to", filepath.Join(t.TempDir(), "backup")}, remote...)...)
	run(t, proctest.Binary(t), append([]string{"doctor"}, remote...)...)
}

// expectPublicPeerRefused checks that a node with a short cookie shows its certificate only to
// private addresses.
func expectPublicPeerRefused(t *testing.T, s rabbitService) {
	t.Helper()
	const public = "192.0.2.79"
	run(t, "ip", "address", "add", public, "dev", "lo")
	for source, want := range map[string]bool{"10.79.0.1": true, public: false} {
		conn, err := (&net.Dialer{Timeout: patience, LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}}).Dial("tcp", s.address(t, "25672"))
		check(t, err)
		shown := false
		_ = tls.Client(conn, &tls.Config{InsecureSkipVerify: true,
			VerifyConnection: func(tls.ConnectionState) error { shown = true; return nil }}).Handshake()
		if _ = conn.Close(); shown != want {
			t.Errorf("%s was shown the certificate: got %v, want %v", source, shown, want)
		}
	}
}
