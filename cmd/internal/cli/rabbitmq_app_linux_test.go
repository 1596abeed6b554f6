package cli

import (
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/cli/rabbitctl"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// channel returns a channel of guest in confirm mode, after declaring the queue jobs.
func (s *rabbitSite) channel() (*amqp.Connection, *amqp.Channel) {
	s.t.Helper()
	conn, err := amqp.Dial("amqp://" + s.amqp)
	proctest.Must(s.t, err)
	s.t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	proctest.Must(s.t, err)
	_, err = ch.QueueDeclare("jobs", true, false, false, false, nil)
	proctest.Must(s.t, err)
	proctest.Must(s.t, ch.Confirm(false))
	return conn, ch
}

func (s *rabbitSite) publish(ch *amqp.Channel, mode uint8) *amqp.DeferredConfirmation {
	s.t.Helper()
	confirm, err := ch.PublishWithDeferredConfirm("", "jobs", false, false, amqp.Publishing{DeliveryMode: mode})
	proctest.Must(s.t, err)
	return confirm
}

func TestRabbitMQAppStopsAndStartsInOneProcess(t *testing.T) {
	t.Parallel()
	s := newRabbitSite(t, "")
	stop := s.start()
	conn, ch := s.channel()
	closed := conn.NotifyClose(make(chan *amqp.Error, 1))
	s.publish(ch, amqp.Transient).Wait()
	s.publish(ch, amqp.Persistent).Wait()
	s.ctl("stop_app", 0, "")
	if reason := <-closed; reason.Code != amqp.ConnectionForced {
		t.Errorf("the connection was closed with %v", reason)
	}
	s.ctl("stop_app", 0, "")
	s.ctl("ping", 0, "Ping succeeded\n")
	s.ctl("check_running", 69, "start_app")
	s.ctl("list_queues", 64, "start_app")
	s.run("rabbitmq-plugins", "enable rabbitmq_mqtt", 0,
		"The following plugins have been enabled:\n  rabbitmq_mqtt\nOffline change; changes will take effect at broker restart.\n")

	occupant, err := net.Listen("tcp", s.amqp)
	proctest.Must(t, err)
	s.ctl("start_app", 69, "in use")
	proctest.Must(t, occupant.Close())
	s.ctl("start_app", 0, "")
	s.ctl("start_app", 0, "")
	s.ctl("list_queues", 0, "jobs\t1\n")
	s.ctl("check_protocol_listener mqtt", 0, "A listener for protocol mqtt is running on node rabbit@localhost.\n")
	s.ctl("stop_app", 0, "")
	stop()
}

func TestRabbitMQResetDeletesOnlyTheNodesData(t *testing.T) {
	t.Parallel()
	s := newRabbitSite(t, "")
	stop := s.start()
	s.channel()
	s.write("MNESIA_BASE/warren/notes.txt", "the operator's")
	for _, line := range []string{"add_user a b", "delete_user guest", "stop_app", "reset", "force_reset"} {
		s.ctl(line, 0, "")
	}
	entries, err := os.ReadDir(s.dir + "/MNESIA_BASE/warren")
	proctest.Must(t, err)
	var left []string
	for _, e := range entries {
		left = append(left, e.Name())
	}
	if got, want := strings.Join(left, " "), "admin lock notes.txt"; got != want {
		t.Errorf("the data directory holds %s, want %s", got, want)
	}
	s.ctl("start_app", 0, "")
	s.ctl("list_queues", 0, "")
	s.ctl("list_users", 0, "guest\t[administrator]\n")
	if log := stop(); !strings.Contains(log, "audit=node.reset user=unix:") {
		t.Errorf("the reset was not audited:\n%s", log)
	}
}

func TestRabbitMQServerFinishesAnInterruptedReset(t *testing.T) {
	t.Parallel()
	s := newRabbitSite(t, "")
	stop := s.start()
	s.channel()
	stop()
	s.write("MNESIA_BASE/warren/admin/reset", "from before the data was restored")
	stop = s.start()
	s.ctl("list_queues", 0, "jobs\t0\n")
	stop()

	data := filepath.Join(s.dir, "MNESIA_BASE/warren")
	proctest.Must(t, os.Rename(data+"/identity", data+"/admin/reset"))
	proctest.Must(t, os.RemoveAll(data+"/messages"))
	defer s.start()()
	s.ctl("list_queues", 0, "")
}

func TestRabbitMQCommandsRaiseAndClearAlarms(t *testing.T) {
	t.Parallel()
	s := newRabbitSite(t, "")
	stop := s.start()
	conn, ch := s.channel()
	blocked := conn.NotifyBlocked(make(chan amqp.Blocking, 16))
	for _, c := range []struct{ raise, clear, reason string }{
		{"set_vm_memory_high_watermark 0.00001", "set_vm_memory_high_watermark 0.6", "low on memory"},
		{"set_vm_memory_high_watermark 0", "set_vm_memory_high_watermark absolute 200MB", "low on memory"},
		{"set_disk_free_limit 900000GB", "set_disk_free_limit mem_relative 0.00001", "low on disk"},
		{"eval rabbit_alarm:set_alarm({{resource_limit,disk,node()},[]}).",
			"eval rabbit_alarm:clear_alarm({resource_limit,disk,node()}).", "low on disk"},
	} {
		output := ""
		if strings.HasPrefix(c.raise, "eval") {
			output = "ok\n"
		}
		s.ctl(c.raise, 0, output)
		s.ctl("check_local_alarms", 69, "alarms")
		confirm := s.publish(ch, amqp.Persistent)
		if got := <-blocked; got.Reason != c.reason {
			t.Errorf("%s: got %v, want %s", c.raise, got, c.reason)
		}
		s.ctl(c.clear, 0, output)
		s.ctl("check_local_alarms", 0, "")
		if got := <-blocked; got.Active || !confirm.Wait() {
			t.Errorf("%s: the publisher did not continue: %v", c.clear, got)
		}
	}
	for _, value := range []string{"1.5", "-1", "NaN", "absolute", "absolute 1,5GB", "relative 0.5"} {
		s.ctl("set_vm_memory_high_watermark "+value, 65, "such as")
	}
	s.ctl("eval halt().", 64, "does not run Erlang")
	stop()
}

func TestRabbitMQCommandsOfHooksSucceed(t *testing.T) {
	t.Parallel()
	s := newRabbitSite(t, "log.console.level = error")
	stop := s.start()
	for _, line := range []string{"shovel_status", "list_unresponsive_queues", "set_log_level info"} {
		s.ctl(line, 0, "")
	}
	s.ctl("set_log_level loud", 65, "debug")
	s.run("rabbitmq-queues", "check_if_node_is_quorum_critical", 0, "")
	s.run("rabbitmq-upgrade", "await_online_quorum_plus_one", 0, "")
	s.run("rabbitmq-upgrade", "drain", 0, "")
	s.ctl("check_protocol_listener amqp", 69, "No active listener")
	s.run("rabbitmq-upgrade", "revive", 0, "")
	s.ctl("check_protocol_listener amqp", 0, "A listener for protocol amqp is running on node rabbit@localhost.\n")
	s.run("rabbitmq-queues", "grow rabbit@localhost all", 0, "Every node has every queue, so nothing needs to move\n")
	if log := stop(); !strings.Contains(log, "node stopped") || strings.Contains(log, "became leader") {
		t.Errorf("the log level did not change from error to info:\n%s", log)
	}
}

func TestRabbitMQServerAcceptsStart(t *testing.T) {
	t.Parallel()
	s := newRabbitSite(t, "")
	cmd := s.server()
	cmd.Args = append(cmd.Args, "start")
	proctest.Must(t, cmd.Start())
	s.ctl("await_startup -t 120", 0, "")
	s.ctl("stop", 0, "")
	proctest.Must(t, cmd.Wait())
}

func TestRabbitMQResetRefusesAMemberOfACluster(t *testing.T) {
	t.Parallel()
	s := newRabbitSite(t, "")
	ports, err := loopback.Addresses(9)
	proctest.Must(t, err)
	var members []*exec.Cmd
	for i, dir := range []string{"MNESIA_BASE/warren", "second", "third"} {
		cmd := s.server()
		cmd.Args = []string{"warren", "serve", "--data-dir", dir, "--amqp-addr=none", "--native-addr=127.0.0.1:0", "--bootstrap-expect=3",
			"--join", strings.Join(ports[:3], ","), "--gossip-addr", ports[i], "--raft-addr", ports[3+i], "--http-addr", ports[6+i]}
		proctest.Must(t, cmd.Start())
		members = append(members, cmd)
	}
	proctest.Must(t, proctest.API(t, time.Minute, ports[6]).Do(t.Context(), http.MethodPut, "/api/vhosts/shop", nil, nil))
	for _, cmd := range members {
		_, _ = cmd.Process.Kill(), cmd.Wait()
	}

	cmd := s.server()
	proctest.Must(t, cmd.Start())
	proctest.Poller{Timeout: time.Minute, Interval: 10 * time.Millisecond}.Await(t, "stop_app", func() bool {
		return rabbitctl.Main("rabbitmqctl", []string{"stop_app"}, rabbitctl.Env{Variables: s.env, Out: io.Discard, Err: io.Discard}) == 0
	})
	s.ctl("force_reset", 69, "other nodes")
	s.ctl("stop", 0, "")
	proctest.Must(t, cmd.Wait())
}
