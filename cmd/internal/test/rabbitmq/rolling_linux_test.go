//go:build rabbitmq

package rabbitmq

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// These addresses are in a run's own network namespace, as the files in testdata/rolling set it up.
const (
	balancer           = "127.0.0.1:5672"
	balancerStatistics = "http://127.0.0.1:8404/;csv"
)

// TestRollingRestart lets Ansible drain and restart three hosts behind HAProxy, and then checks the
// stop guard and shrinks the cluster, all under load. It needs root for its namespaces, but no RabbitMQ.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	const siteVariable = "TEST_SITE_DIRECTORY"
	for _, run := range []struct{ network, checkPath string }{
		{"debian", "/api/healthchecks/node"},
		{"translated", "/api/aliveness-test/%2F"},
	} {
		t.Run(run.network, func(t *testing.T) {
			t.Parallel()
			if dir := os.Getenv(siteVariable); dir != "" {
				startBalancedSite(t, dir, run.network, run.checkPath).maintain()
				return
			}
			// All processes end with the PID namespace. The shell stays to reap the detached nodes.
			child := exec.CommandContext(t.Context(), "unshare", "--net", "--pid", "--mount-proc", "--kill-child",
				"sh", "-c", `"$@"; exit $?`,
				"sh", os.Args[0], "-test.run=^TestRollingRestart$/^"+run.network+"$", "-test.timeout=15m", "-test.v")
			child.Env = append(os.Environ(), siteVariable+"="+t.TempDir())
			child.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
			out, err := child.CombinedOutput()
			t.Logf("%s", out)
			must(t, err)
		})
	}
}

// balancedSite is a cluster on three hosts, with HAProxy in front.
type balancedSite struct {
	t     *testing.T
	dir   string
	hosts []*siteHost
	load  *balancedLoad
}

func startBalancedSite(t *testing.T, dir, network, checkPath string) *balancedSite {
	s := &balancedSite{t: t, dir: dir}
	must(t, os.Mkdir(dir+"/bin", 0o700))
	for _, name := range []string{"rabbitmq-server", "rabbitmqctl", "rabbitmq-diagnostics", "rabbitmq-upgrade"} {
		must(t, os.Symlink(proctest.Binary(t), filepath.Join(dir, "bin", name)))
	}

	script := exec.Command("sh", "-e", "network.sh", network, dir)
	script.Dir = rollingFile(t, ".")
	out, err := script.CombinedOutput()
	if err != nil {
		t.Fatalf("network.sh: %v: %s", err, out)
	}
	for n := 1; n <= 3; n++ {
		name := fmt.Sprint("mq", n)
		h := &siteHost{t: t, name: name, amqp: fmt.Sprintf("192.0.2.%d:5672", n), dir: filepath.Join(dir, name)}
		s.hosts = append(s.hosts, h)
		t.Cleanup(func() {
			if t.Failed() {
				proctest.PrintLog(t, &localcluster.Process{Name: h.name, Dir: h.dir})
			}
		})
		must(t, os.Symlink("rabbit@"+name+".log", filepath.Join(h.dir, "log"))) // for PrintLog
		h.run("rabbitmq-server -detached")
	}
	startProgram(t, []string{"CHECK_PATH=" + checkPath}, "haproxy", "-db", "-f", rollingFile(t, "haproxy.cfg"))
	for _, h := range s.hosts {
		h.run("rabbitmqctl await_startup")
		h.awaitState("UP")
	}
	s.load = startBalancedLoad(t)
	return s
}

func (s *balancedSite) maintain() {
	stopConsumer := s.load.startConsumer()
	s.restartInTurn()
	s.guardWithNodeDown()
	s.guardTwoNodes()
	stopConsumer()
	s.load.awaitConfirms() // only the last node can deliver these
	s.shrink()
	s.load.expectNoLoss()
	for _, h := range s.hosts {
		log, err := os.ReadFile(filepath.Join(h.dir, "log"))
		must(s.t, err)
		if strings.Contains(string(log), "but reached "+h.name) {
			s.t.Errorf("%s was dialed in place of another node", h.name)
		}
	}
}

// restartInTurn runs the playbook, and makes checks at its checkpoints.
func (s *balancedSite) restartInTurn() {
	t := s.t
	stopProbes := probeHosts(t, s.hosts)
	defer stopProbes()
	ansible := startProgram(t, []string{"HOME=" + s.dir, "LC_ALL=C.UTF-8", "ANSIBLE_REMOTE_TMP=" + s.dir},
		"ansible-playbook", "--inventory=mq1,mq2,mq3", "--extra-vars=site="+s.dir, rollingFile(t, "playbook.yml"))

	for _, h := range s.hosts {
		at := func(checkpoint string, check func()) {
			file := filepath.Join(h.dir, checkpoint)
			await(t, "the checkpoint "+file, func() bool {
				if ansible.Ended() {
					t.Fatalf("the playbook ended before %s:\n%s", file, finish(t, ansible, 0))
				}
				_, err := os.Stat(file)
				return err == nil
			})
			check()
			s.load.awaitConfirms()
			must(t, os.Remove(file))
		}
		at("released", func() { h.maintained.Store(true) })
		at("drained", func() {
			h.awaitState("DOWN")
			s.connectThroughBalancer(h.name + " is drained")
		})
		at("revived", func() {
			h.awaitState("UP")
			s.connectThroughBalancer(h.name + " is revived")
		})
		at("restarted", func() {
			h.maintained.Store(false)
			h.awaitState("UP")
			s.connectThroughBalancer(h.name + " is restarted")
		})
	}
	finish(t, ansible, 0)
}

func (s *balancedSite) connectThroughBalancer(situation string) {
	const batch = 12
	for n := range batch {
		if err := tryConnection(balancer); err != nil {
			s.t.Errorf("connection %d of %d through HAProxy failed when %s: %v", n+1, batch, situation, err)
		}
	}
}

const stopGuard, guardTimedOut = "rabbitmq-upgrade await_online_quorum_plus_one -t 15", 75

func (s *balancedSite) guardWithNodeDown() {
	down, second := s.hosts[2], s.hosts[1]
	down.run(`kill -KILL $(cat "$RABBITMQ_PID_FILE")`)
	down.awaitState("DOWN")
	s.load.awaitConfirms() // without a leader, the guard would fail with another status
	wantText(s.t, finish(s.t, second.start(stopGuard), guardTimedOut), down.name)
	down.run("rabbitmq-server -detached && rabbitmqctl await_startup")
	down.awaitState("UP")
}

func (s *balancedSite) guardTwoNodes() {
	// On a busy machine, both guards may time out.
	await(s.t, "a guard that passes", func() bool {
		var statuses []int
		for _, guard := range []*localcluster.Process{s.hosts[1].start(stopGuard), s.hosts[2].start(stopGuard)} {
			status, err := guard.Await(patience)
			must(s.t, err)
			statuses = append(statuses, status)
		}
		if !slices.Contains(statuses, guardTimedOut) {
			s.t.Fatalf("two guards exited with %v, want 0 and %d", statuses, guardTimedOut)
		}
		return slices.Contains(statuses, 0)
	})
}

// shrink removes two nodes, one in each of RabbitMQ's ways.
func (s *balancedSite) shrink() {
	last := s.hosts[0]
	s.hosts[2].run("rabbitmqctl stop_app")
	last.run("rabbitmqctl forget_cluster_node rabbit@mq3")
	s.hosts[2].run("rabbitmqctl shutdown")
	s.hosts[1].run("rabbitmqctl stop_app && rabbitmqctl reset && rabbitmqctl shutdown")
	s.load.awaitConfirms()
	var status struct {
		Nodes []string `json:"disk_nodes"`
	}
	must(s.t, json.Unmarshal([]byte(last.run("rabbitmqctl cluster_status --formatter json")), &status))
	if !slices.Equal(status.Nodes, []string{"rabbit@mq1"}) {
		s.t.Errorf("got the nodes %v, want only rabbit@mq1", status.Nodes)
	}
}

// siteHost has its own network namespace, host name and hosts file.
type siteHost struct {
	t               *testing.T
	name, amqp, dir string
	maintained      atomic.Bool // connections to the host may fail
}

// start starts a line of shell on the host.
func (h *siteHost) start(line string) *localcluster.Process {
	p := startProgram(h.t, nil, filepath.Join(h.dir, "run"), "sh", "-c", line)
	p.Name = h.name + ": " + line
	return p
}

// run returns the output of a line of shell, which must succeed.
func (h *siteHost) run(line string) string {
	h.t.Helper()
	return finish(h.t, h.start(line), 0)
}

// awaitState waits until HAProxy's checks have marked the host UP or DOWN.
func (h *siteHost) awaitState(state string) {
	h.t.Helper()
	const statusColumn = 17
	await(h.t, "HAProxy marking "+h.name+" "+state, func() bool {
		_, table, _ := proctest.Request(http.DefaultClient, http.MethodGet, balancerStatistics, "")
		for line := range strings.Lines(string(table)) {
			if strings.HasPrefix(line, "amqp,"+h.name+",") {
				return strings.Split(line, ",")[statusColumn] == state
			}
		}
		return false
	})
}

func startProgram(t *testing.T, env []string, path string, args ...string) *localcluster.Process {
	p := &localcluster.Process{Name: path, Path: path, Args: args, Env: env, Dir: t.TempDir()}
	must(t, p.Start())
	return p
}

func rollingFile(t *testing.T, file string) string {
	path, err := filepath.Abs(filepath.Join("testdata", "rolling", file))
	must(t, err)
	return path
}
