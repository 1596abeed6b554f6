package cli

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// expectNoStart requires the process to exit with status 78, and to print all the texts.
func (m *rabbitMember) expectNoStart(env []string, want ...string) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), time.Minute)
	defer cancel()
	cmd := m.server(append(env, testCookie)...)
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	proctest.Must(m.t, cmd.Start())
	defer context.AfterFunc(ctx, func() { _ = cmd.Process.Kill() })()
	_ = cmd.Wait()
	for _, text := range want {
		if cmd.ProcessState.ExitCode() != exitConfig || !strings.Contains(out.String(), text) {
			m.t.Fatalf("got %v and %q, want status 78 and %q", cmd.ProcessState, &out, text)
		}
	}
}

func TestRabbitMQNodeThatWasToldToJoinNeverServesAlone(t *testing.T) {
	t.Parallel()
	for name, script := range map[string][]string{"after a reset": {"stop_app", "reset"}, "stopped": {"stop_app"}, "running": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := newRabbitCluster(t)
			m, settings := nodes[1], "classic_config.nodes.1 = "+nodes[0].name
			m.write("CONFIG_FILE", m.settings)
			m.launch()
			m.ctl("join_cluster "+m.name, 69, "itself")
			m.ctl("check_running", 0, "RabbitMQ on node "+m.name+" is fully booted and running\n")
			for _, line := range script {
				m.ctl(line, 0, "")
			}
			m.ctl("join_cluster --ram "+nodes[0].name, 64, settings)
			m.ctl("reset", 0, "")
			m.ctl("start_app", 69, settings)
			m.ctl("check_running", 69, "not ready")
			if _, err := amqp.Dial("amqp://" + m.amqp); err == nil {
				t.Error("the node accepts clients")
			}
			if !strings.Contains(m.log(), settings) {
				t.Errorf("the log lacks %q", settings)
			}
			m.kill()
			m.expectNoStart(nil, settings, "classic_config.nodes.2 = "+m.name)
			if script != nil {
				return
			}
			m.write("CONFIG_FILE", m.settings+m.list)
			for _, m := range nodes {
				m.launch()
			}
			awaitRabbitCluster(nodes)
		})
	}
}

func TestRabbitMQNodeThatStartedBeforeItsListStopsWhenToldToJoin(t *testing.T) {
	t.Parallel()
	m := newRabbitCluster(t)[1]
	m.write("CONFIG_FILE", m.settings)
	m.launch()
	m.write("CONFIG_FILE", m.settings+m.list)
	m.ctl("join_cluster rabbit@far", 69, "a cluster of its own")
	m.ctl("check_running", 69, "start_app")
}

func TestRabbitMQNodeOfAnEarlierReleaseOutlivesItsJoinScript(t *testing.T) {
	t.Parallel()
	m := newRabbitCluster(t)[1]
	m.write("CONFIG_FILE", m.settings)
	m.launch()
	m.publish()
	m.kill()
	markers, _ := filepath.Glob(filepath.Join(m.dir, "MNESIA_BASE", "*", "admin", "origin"))
	for _, file := range markers {
		proctest.Must(t, os.Remove(file))
	}
	m.launch("RABBITMQ_CLUSTER_NODE_NAME=rabbit@stats")
	m.ctl("stop_app", 0, "")
	m.ctl("join_cluster rabbit@stats", 64, "classic_config.nodes.1 = rabbit@stats")
	m.ctl("start_app", 0, "")
	m.ctl("list_queues", 0, "orders\t1\n")
}

func TestBitnamiNodeThatShouldJoinDoesNotStart(t *testing.T) {
	t.Parallel()
	m := newRabbitCluster(t)[1]
	m.write("CONFIG_FILE", m.settings)
	m.expectNoStart([]string{"RABBITMQ_CLUSTER_NODE_NAME=rabbit@stats"}, "classic_config.nodes.1 = rabbit@stats",
		"classic_config.nodes.2 = "+m.name)
}

// orderLoad publishes numbered messages to one node, and connects again after each failure.
type orderLoad struct {
	node      *rabbitMember
	count     atomic.Int64
	confirmed []string // complete after stop
	stop      func()
}

func startOrderLoad(m *rabbitMember) *orderLoad {
	ctx, cancel := context.WithCancel(m.t.Context())
	var running sync.WaitGroup
	l := &orderLoad{node: m, stop: func() { cancel(); running.Wait() }}
	m.t.Cleanup(l.stop)
	running.Go(func() {
		for attempt := 0; poll.Sleep(ctx, 20*time.Millisecond); attempt++ {
			l.publish(ctx, attempt)
		}
	})
	return l
}

func (l *orderLoad) publish(ctx context.Context, attempt int) {
	conn, err := amqp.DialConfig("amqp://guest:guest@"+l.node.amqp, amqp.Config{Dial: amqp.DefaultDial(2 * time.Second)})
	if err != nil {
		return
	}
	defer func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)) }()
	defer context.AfterFunc(ctx, func() { _ = conn.CloseDeadline(time.Now()) })()
	ch, err := conn.Channel()
	if err != nil || ch.Confirm(false) != nil {
		return
	}
	for i := 0; poll.Sleep(ctx, 2*time.Millisecond); i++ {
		body := fmt.Sprint(attempt, ".", i)
		confirm, err := ch.PublishWithDeferredConfirm("", "orders", false, false,
			amqp.Publishing{Body: []byte(body), DeliveryMode: amqp.Persistent})
		if err != nil || !confirm.Wait() {
			return
		}
		l.confirmed = append(l.confirmed, body)
		l.count.Add(1)
	}
}

func (l *orderLoad) awaitProgress() {
	l.node.t.Helper()
	before := l.count.Load()
	clusterPoller.Eventually(l.node.t, func() error {
		if l.count.Load() < before+10 {
			return fmt.Errorf("%s confirms no messages", l.node.name)
		}
		return nil
	})
}

func (l *orderLoad) expectNoLoss() {
	t := l.node.t
	t.Helper()
	l.stop()
	missing := map[string]bool{}
	for _, body := range l.confirmed {
		missing[body] = true
	}
	ch, err := l.node.dial().Channel()
	proctest.Must(t, err)
	deliveries, err := ch.Consume("orders", "", true, false, false, false, nil)
	proctest.Must(t, err)
	for len(missing) > 0 {
		select {
		case d, open := <-deliveries:
			if !open {
				t.Fatal("the consumer was closed")
			}
			delete(missing, string(d.Body))
		case <-time.After(time.Minute):
			t.Fatalf("%d of %d confirmed messages are lost", len(missing), len(l.confirmed))
		}
	}
	t.Logf("all %d confirmed messages arrived", len(l.confirmed))
}

// membershipScript runs RabbitMQ's commands, and may kill a node after each.
type membershipScript struct {
	keeper  *rabbitMember // the node that has the data, and stays
	victim  string        // "keeper", "other" or ""
	stopped map[*rabbitMember]bool
}

// run runs a command on a node. other is the node that joins or leaves.
func (s *membershipScript) run(on *rabbitMember, line string, other *rabbitMember) {
	on.t.Helper()
	on.ctl(line, 0, "")
	if line == "stop_app" || line == "start_app" {
		s.stopped[on] = line == "stop_app"
	}
	victim := map[string]*rabbitMember{"keeper": s.keeper, "other": other}[s.victim]
	if victim == nil {
		return
	}
	victim.kill()
	victim.launch()
	if s.stopped[victim] { // a new process starts its app, as in RabbitMQ
		victim.ctl("stop_app", 0, "")
	}
}

func TestRabbitMQClusterGrowsAndShrinksWithItsCommands(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ removal, victim string }{{"forget", ""}, {"reset", ""}, {"forget", "keeper"}, {"reset", "keeper"},
		{"forget", "other"}, {"reset", "other"}} {
		t.Run(c.removal+","+c.victim, func(t *testing.T) {
			t.Parallel()
			nodes := newRabbitCluster(t)
			keeper := nodes[0]
			for _, m := range nodes {
				m.write("CONFIG_FILE", m.settings)
				m.launch()
			}
			keeper.publish()
			load := startOrderLoad(keeper)
			load.awaitProgress()

			s := membershipScript{keeper, c.victim, map[*rabbitMember]bool{}}
			for _, m := range nodes {
				m.write("CONFIG_FILE", m.settings+m.list)
			}
			s.run(keeper, "stop_app", nil)
			s.run(keeper, "start_app", nil)
			for _, m := range nodes[1:] {
				s.run(m, "stop_app", m)
				m.ctl("join_cluster "+keeper.name, 69, "reset")
				for _, line := range []string{"reset", "join_cluster " + keeper.name, "start_app"} {
					s.run(m, line, m)
				}
			}
			awaitRabbitCluster(nodes)
			for _, m := range nodes {
				m.ctl("await_startup", 0, "")
			}
			keeper.await("grow "+nodes[1].name+" all", 0, "nothing needs to move")
			keeper.await("grow rabbit@far all", 69, "not in the cluster")
			for _, line := range []string{"stop_app", "join_cluster " + keeper.name, "start_app"} { // a leftover script
				nodes[1].ctl(line, 0, "")
			}
			load.awaitProgress()

			for _, m := range []*rabbitMember{nodes[2], nodes[1]} {
				keeper.await("shrink "+m.name, 0, "nothing needs to move")
				s.run(m, "stop_app", m)
				if c.removal == "forget" {
					s.run(keeper, "forget_cluster_node "+m.name, m)
				}
				m.ctl("reset", 0, "")
				m.kill()
				load.awaitProgress()
			}
			for _, settings := range []string{keeper.settings + keeper.list, keeper.settings} {
				keeper.kill()
				keeper.write("CONFIG_FILE", settings)
				keeper.launch()
				keeper.expectMembers(keeper)
				load.awaitProgress()
			}
			load.expectNoLoss()
		})
	}
}

func TestRabbitMQMemberKeepsItsDataUnlessItsRemovalIsCommitted(t *testing.T) {
	t.Parallel()
	nodes := newRabbitCluster(t)
	for _, m := range nodes {
		m.launch()
	}
	awaitRabbitCluster(nodes)
	nodes[0].publish()
	nodes[1].kill()
	nodes[2].kill()
	nodes[0].ctl("stop_app", 0, "")
	nodes[0].ctl("force_reset -t 5", 75, "")
	nodes[0].ctl("start_app", 0, "")
	nodes[0].ctl("forget_cluster_node "+nodes[1].name, 69, "warren recover")
	nodes[1].launch()
	nodes[0].await("list_queues", 0, "orders\t1\n")

	// All nodes are stopped. They start in turn, or take part in a removal.
	nodes[2].launch()
	awaitRabbitCluster(nodes)
	for _, m := range nodes {
		m.ctl("stop_app", 0, "")
	}
	nodes[2].ctl("reset", 0, "")
	nodes[2].kill()
	nodes[1].ctl("check_running", 69, "start_app")
	nodes[0].ctl("start_app", 0, "")
	nodes[1].ctl("start_app", 0, "")
	nodes[0].expectMembers(nodes[:2]...)

	// A script resets every node.
	nodes[0].ctl("stop_app", 0, "")
	nodes[1].ctl("stop_app", 0, "")
	nodes[1].ctl("reset", 0, "")
	nodes[0].ctl("reset", 69, "the only copy")
	nodes[0].ctl("start_app", 0, "")
	nodes[0].await("list_queues", 0, "orders\t1\n")
	nodes[0].ctl("stop_app", 0, "")
	nodes[0].ctl("reset", 69, "the only copy")
	nodes[0].ctl("force_reset", 0, "")
}

func TestRabbitMQListedNodeKeepsTheMessagesThatItAcceptedAlone(t *testing.T) {
	t.Parallel()
	nodes := newRabbitCluster(t)
	for i, m := range nodes[:2] {
		m.write("CONFIG_FILE", m.settings)
		m.launch()
		m.ctl("await_startup", 0, "")
		if i == 0 {
			m.publish()
		}
		m.kill()
		m.write("CONFIG_FILE", m.settings+m.list)
		m.launch()
		m.ctl("stop_app", 0, "")
	}
	nodes[0].ctl("reset", 69, "the only copy")
	nodes[1].ctl("reset", 0, "")
	nodes[2].launch()
	for _, m := range nodes[:2] {
		m.ctl("start_app", 0, "")
	}
	awaitRabbitCluster(nodes)
	nodes[2].await("list_queues", 0, "orders\t1\n")

	// A removed node cannot return with its data.
	nodes[2].ctl("await_startup", 0, "")
	nodes[2].ctl("stop_app", 0, "")
	nodes[0].ctl("forget_cluster_node "+nodes[2].name, 0, "")
	nodes[2].await("join_cluster "+nodes[0].name, 69, "was removed")
	nodes[2].ctl("start_app", 69, "stop_app, reset and start_app")
}
