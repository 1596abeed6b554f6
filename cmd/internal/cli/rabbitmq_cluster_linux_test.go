package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/cli/rabbitctl"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

const (
	testCookie  = "RABBITMQ_ERLANG_COOKIE=a-cookie-of-over-twenty-bytes"
	formedProbe = "eval rabbit_nodes:reached_target_cluster_size()."
)

var clusterPoller = proctest.Poller{Interval: 50 * time.Millisecond, Timeout: 2 * time.Minute}

// rabbitMember is a site whose node has a loopback address of its own.
type rabbitMember struct {
	*rabbitSite
	name, http, settings, list string
	process                    *exec.Cmd
}

// newRabbitCluster returns three nodes that list each other, without starting them.
func newRabbitCluster(t *testing.T) (members []*rabbitMember) {
	addresses, err := loopback.Addresses(4)
	proctest.Must(t, err)
	port := func(i int) string { return strings.TrimPrefix(addresses[i], "127.0.0.1:") }
	network, list := fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), rand.IntN(250)), ""
	for i := 1; i <= 3; i++ {
		list += fmt.Sprintf("cluster_formation.classic_config.nodes.%d = rabbit@%s%[1]d\n", i, network)
	}
	for i := 1; i <= 3; i++ {
		host := fmt.Sprint(network, i)
		m := &rabbitMember{rabbitSite: newRabbitSite(t, ""), name: "rabbit@" + host, http: host + ":" + port(0), list: list}
		m.amqp = host + ":" + port(1)
		m.env = append(m.env, "RABBITMQ_NODENAME="+m.name, "RABBITMQ_DIST_PORT="+port(2), "ERL_EPMD_PORT="+port(3), "HOME="+m.dir)
		m.settings = fmt.Sprintf("listeners.tcp.1 = %s\nmanagement.tcp.ip = %s\nmanagement.tcp.port = %s\n", m.amqp, host, port(0))
		m.write("CONFIG_FILE", m.settings+list)
		members = append(members, m)
	}
	return members
}

// launch starts the process, and waits until it has loaded its data.
func (m *rabbitMember) launch(env ...string) {
	m.t.Helper()
	log, err := os.OpenFile(filepath.Join(m.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	proctest.Must(m.t, err)
	defer log.Close()
	process := m.server(append([]string{testCookie}, env...)...)
	process.Stdout, process.Stderr, m.process = log, log, process
	proctest.Must(m.t, process.Start())
	m.t.Cleanup(func() {
		if _ = process.Wait(); m.t.Failed() && process == m.process {
			m.t.Logf("the log of %s:\n%s", m.name, m.log())
		}
	})
	m.await("status", 0, "Product name: Warren")
}

func (m *rabbitMember) log() string {
	text, _ := os.ReadFile(filepath.Join(m.dir, "log"))
	return string(text)
}

func (m *rabbitMember) kill() { _, _ = m.process.Process.Kill(), m.process.Wait() }

func (m *rabbitMember) empty() { proctest.Must(m.t, os.RemoveAll(filepath.Join(m.dir, "MNESIA_BASE"))) }

// await repeats a command until it has the status, and its output contains the text.
func (m *rabbitMember) await(line string, status int, want string) string {
	m.t.Helper()
	var out bytes.Buffer
	clusterPoller.Eventually(m.t, func() error {
		out.Reset()
		got := rabbitctl.Main("rabbitmqctl", strings.Fields("-q "+line), rabbitctl.Env{Variables: m.env, Out: &out, Err: &out})
		if got != status || !strings.Contains(out.String(), want) {
			return fmt.Errorf("%s on %s: got %d %q, want %d %q", line, m.name, got, &out, status, want)
		}
		return nil
	})
	return out.String()
}

func (m *rabbitMember) expectProbes(listens, formed bool) {
	m.t.Helper()
	conn, err := net.Dial("tcp", m.amqp)
	if err == nil {
		_ = conn.Close()
	}
	if (err == nil) != listens {
		m.t.Fatalf("connecting to %s: got %v, want success: %v", m.name, err, listens)
	}
	m.ctl(formedProbe, 0, fmt.Sprintln(formed))
	status, _, err := proctest.Request(http.DefaultClient, http.MethodGet, "http://"+m.http+"/api/health/checks/reached-target-cluster-size", "")
	if want := map[bool]int{true: http.StatusOK, false: http.StatusServiceUnavailable}[formed]; status != want {
		m.t.Fatalf("the startup probe of %s: got %d, %v, want %d", m.name, status, err, want)
	}
}

func (m *rabbitMember) expectMembers(members ...*rabbitMember) {
	m.t.Helper()
	var want []string
	for _, member := range members {
		want = append(want, member.name)
	}
	clusterPoller.Eventually(m.t, func() error {
		var status struct {
			All     []string `json:"disk_nodes"`
			Running []string `json:"running_nodes"`
		}
		proctest.Must(m.t, json.Unmarshal([]byte(m.await("cluster_status --formatter json", 0, "")), &status))
		slices.Sort(status.All)
		if !slices.Equal(status.All, want) || len(status.Running) != len(want) {
			return fmt.Errorf("%s has the members %+v, want %v", m.name, status, want)
		}
		return nil
	})
}

func (m *rabbitMember) dial() *amqp.Connection {
	m.t.Helper()
	conn, err := amqp.Dial("amqp://guest:guest@" + m.amqp)
	proctest.Must(m.t, err)
	m.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// publish adds a confirmed message to the queue orders.
func (m *rabbitMember) publish() {
	m.t.Helper()
	conn := m.dial()
	defer conn.Close()
	ch, err := conn.Channel()
	proctest.Must(m.t, err)
	_, err = ch.QueueDeclare("orders", true, false, false, false, nil)
	proctest.Must(m.t, err)
	proctest.Must(m.t, ch.Confirm(false))
	confirmation, err := ch.PublishWithDeferredConfirm("", "orders", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent})
	if err != nil || !confirmation.Wait() {
		m.t.Fatalf("the message was not confirmed: %v", err)
	}
}

func awaitRabbitCluster(members []*rabbitMember) {
	for _, m := range members {
		m.ctl("await_online_nodes 3 -t 120", 0, "")
	}
}

func TestRabbitMQClusterStartsInOrderAndNeverFormsTwice(t *testing.T) {
	t.Parallel()
	nodes := newRabbitCluster(t)
	first := nodes[0]
	for i, m := range nodes[:2] {
		m.launch()
		for _, probe := range []string{"check_running", "check_port_connectivity"} {
			m.await(probe, 0, fmt.Sprint("it takes 3 nodes to form a cluster, and it has found ", i+1))
		}
		m.ctl("ping", 0, "Ping succeeded\n")
		m.ctl("check_local_alarms", 0, "")
		m.await("status", 0, "Node name: "+m.name)
		m.ctl("await_startup -t 1", 75, "")
		m.expectProbes(false, false)
	}
	nodes[2].launch()
	awaitRabbitCluster(nodes)
	first.expectProbes(true, true)
	first.publish()

	for _, m := range nodes {
		m.kill()
	}
	first.empty()
	first.launch()
	first.await("check_running", 0, "it takes 3 nodes to form a cluster, and it has found 1")
	first.expectProbes(false, false)
	nodes[1].launch()
	nodes[1].await("cluster_status", 0, "Running Nodes\n\n"+nodes[1].name+"\n\n")
	nodes[1].await("check_running", 0, "it takes 2 nodes to elect a leader, and it has found 1")
	nodes[1].expectProbes(false, true)
	nodes[2].launch()
	awaitRabbitCluster(nodes)
	first.expectMembers(nodes...)
	first.await("list_queues", 0, "orders\t1\n")
}

func TestRabbitMQClusterRefusesAnotherCookie(t *testing.T) {
	t.Parallel()
	nodes := newRabbitCluster(t)
	for _, m := range nodes {
		m.launch()
	}
	awaitRabbitCluster(nodes)
	stranger := nodes[2]
	stranger.kill()
	stranger.empty()
	stranger.launch("RABBITMQ_ERLANG_COOKIE=hunter2")
	for _, event := range []string{"cannot gossip with another node", "cannot connect with another node securely"} {
		clusterPoller.Eventually(t, func() error {
			for line := range strings.Lines(stranger.log()) {
				if strings.Contains(line, event) && strings.Contains(line, "another Erlang cookie") {
					return nil
				}
			}
			return fmt.Errorf("no line %q names the cookie", event)
		})
	}
	stranger.await("check_running", 69, "not ready")
	stranger.expectProbes(false, false)
	if strings.Contains(stranger.log(), "hunter2") {
		t.Error("the log has the cookie")
	}
}

func TestRabbitMQNodeGrowsIntoAClusterButNeverMerges(t *testing.T) {
	t.Parallel()
	nodes := newRabbitCluster(t)
	for _, m := range nodes[:2] {
		m.write("CONFIG_FILE", m.settings)
		m.launch()
		m.publish()
		m.ctl("check_protocol_listener clustering", 69, "No active listener")
		m.kill()
		m.write("CONFIG_FILE", m.settings+m.list)
	}
	nodes[0].launch()
	for _, probe := range []string{"check_running", "check_port_connectivity"} {
		nodes[0].await(probe, 0, "it takes 3 nodes to form a cluster")
	}
	nodes[0].ctl("check_local_alarms", 0, "")
	nodes[0].await("cluster_status", 0, "Running Nodes\n\n"+nodes[0].name+"\n\n")
	nodes[0].await("list_queues", 69, "only 1 of the 3 listed nodes")
	nodes[1].launch()
	nodes[2].launch()
	for _, m := range nodes[:2] {
		m.await("check_running", 69, "only 1 of the 3 listed nodes, with 1 queues and 1 messages")
		m.expectProbes(false, true)
	}
	nodes[2].expectProbes(false, false)
	nodes[1].kill()
	nodes[1].empty()
	nodes[1].launch()
	awaitRabbitCluster(nodes)
	nodes[2].expectMembers(nodes...)

	nodes[0].kill() // it has the ID that it generated as a single node
	nodes[0].empty()
	nodes[0].launch()
	awaitRabbitCluster(nodes)
	nodes[2].expectMembers(nodes...)
	nodes[2].await("list_queues", 0, "orders\t1\n")
}

func TestRabbitMQCommandsWorkOnAFollower(t *testing.T) {
	t.Parallel()
	nodes := newRabbitCluster(t)
	for _, m := range nodes {
		m.launch()
	}
	awaitRabbitCluster(nodes)
	follower, other := nodes[0], nodes[2]
	closed := follower.dial().NotifyClose(make(chan *amqp.Error, 1))
	follower.await("await_online_quorum_plus_one -t 604800", 0, "can stop")
	follower.await("await_online_synchronized_mirror -t 604800", 0, "")
	follower.await("drain -t 604800", 0, "")
	if reason := <-closed; reason == nil || reason.Code != amqp.ConnectionForced {
		t.Errorf("the connection was closed with %v", reason)
	}
	follower.expectProbes(false, true)
	follower.await("status", 0, "Is under maintenance?: true")
	follower.await("check_port_connectivity", 69, "drained")
	other.await("cluster_status", 0, follower.name+", status: marked for maintenance")
	follower.ctl("revive", 0, "")
	follower.publish()

	follower.write("more.json", `{"queues": [{"name": "imported", "vhost": "/", "durable": true}]}`)
	for _, line := range []string{"add_user a b", "set_user_tags a monitoring", "add_vhost v", "set_permissions -p v a x y z",
		"authenticate_user a b", "change_password a c", `set_policy p . {"max-length":9}`, `set_vhost_limits {"max-queues":9}`,
		`set_policy w ^w {"delivery-rate":"9/m","max-unacked":9,"fair-key":"1","deliver-at-header":"eta"}`,
		"set_global_parameter x 1", "import_definitions " + follower.dir + "/more.json", "export_definitions -", "purge_queue imported",
		"delete_queue imported", "list_connections", "list_channels", "list_bindings", "list_exchanges", "list_consumers", "listeners",
		"alarms", "check_alarms", "check_virtual_hosts", "check_port_connectivity", "check_if_node_is_quorum_critical",
		"enable_feature_flag all", "rebalance all -p /", "set_log_level info", "set_disk_free_limit 1"} {
		if status := rabbitctl.Main("rabbitmqctl", strings.Fields(line), rabbitctl.Env{Variables: follower.env, Out: io.Discard, Err: t.Output()}); status != 0 {
			t.Errorf("%s: got the status %d", line, status)
		}
	}
	other.ctl("list_user_permissions a", 0, "v\tx\ty\tz\n")
	if logs := nodes[1].log() + other.log() + follower.log(); !strings.Contains(logs, "audit=user.put user=unix:") {
		t.Errorf("no node has audited the account:\n%s", logs)
	}
	follower.await("status", 0, "Listeners\n\nInterface: "+strings.Replace(follower.amqp, ":", ", port: ", 1))
	other.dial()
	follower.ctl("close_all_connections reason", 0, "Closed 0 connections\n")
	follower.ctl("join_cluster rabbit@far", 64, "classic_config.nodes.4 = rabbit@far")

	follower.ctl("forget_cluster_node rabbit@far", 69, "not in the cluster")
	follower.ctl("forget_cluster_node "+other.name, 69, "stop")
	other.kill()
	follower.ctl("await_online_quorum_plus_one -t 1", 75, "timed out")
	follower.await("forget_cluster_node "+other.name, 0, "")
	follower.expectMembers(nodes[:2]...)
	follower.await("await_online_quorum_plus_one -t 604800", 0, "fewer than two")
}

// lineWriter passes each write to a channel, unless that is full.
type lineWriter chan string

func (w lineWriter) Write(line []byte) (int, error) {
	select {
	case w <- string(line):
	default:
	}
	return len(line), nil
}

func TestRabbitMQNodesThatStopTogetherKeepTheMajority(t *testing.T) {
	t.Parallel()
	nodes := newRabbitCluster(t)
	for _, m := range nodes {
		m.launch()
	}
	awaitRabbitCluster(nodes)
	nodes[0].await("check_if_node_is_quorum_critical", 0, "")
	passed, reasons := make(chan *rabbitMember, 2), make(lineWriter, 100)
	for _, m := range nodes[1:] {
		go func() {
			env := rabbitctl.Env{Variables: m.env, Out: io.Discard, Err: reasons}
			if rabbitctl.Main("rabbitmq-upgrade", []string{"await_online_quorum_plus_one", "-t", "120"}, env) != 0 {
				m = nil
			}
			passed <- m
		}()
	}
	first := <-passed
	for reason := ""; !strings.Contains(reason, "stops first"); {
		select {
		case reason = <-reasons:
		case <-passed:
			t.Fatal("both commands have ended, but the majority can spare only one node")
		}
	}
	first.kill()
	for reason := ""; !strings.Contains(reason, "is unreachable"); {
		select {
		case reason = <-reasons:
		case <-passed:
			t.Fatal("the second command has ended while the first node is down")
		}
	}
	first.launch()
	if <-passed == nil {
		t.Error("the second command has failed, although the first node is back")
	}

	nodes[1].kill()
	nodes[2].kill()
	nodes[0].await("await_online_quorum_plus_one -t 604800", 69, "no majority to keep")
}

func TestRabbitMQClusterExplainsWhyANodeDoesNotStart(t *testing.T) {
	t.Parallel()
	m := newRabbitCluster(t)[0]
	expect := func(status int, want string, env ...string) {
		t.Helper()
		cmd := m.server(env...)
		if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != status || !strings.Contains(string(out), want) {
			t.Errorf("got %v and %q, want %q", cmd.ProcessState, out, want)
		}
	}
	m.write(".erlang.cookie", "")
	expect(exitConfig, "needs an Erlang cookie")
	occupant, err := net.Listen("tcp", strings.TrimPrefix(m.name, "rabbit@")+":0")
	proctest.Must(t, err)
	defer occupant.Close()
	expect(1, "epmd", testCookie, fmt.Sprint("ERL_EPMD_PORT=", occupant.Addr().(*net.TCPAddr).Port))
	m.write("CONFIG_FILE", m.settings+"cluster_formation.classic_config.nodes.1 = rabbit@far.invalid")
	expect(exitConfig, "resolves only to the loopback address", testCookie, "RABBITMQ_NODENAME=rabbit@localhost")
}
