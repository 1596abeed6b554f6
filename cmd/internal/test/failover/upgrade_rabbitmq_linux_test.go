//go:build processes

package failover

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// rabbitMQServerLevel is the feature level of the first release with rabbitmq-server.
const rabbitMQServerLevel = 19

// rabbitSite runs a binary under RabbitMQ's names, with all files in one directory.
type rabbitSite struct {
	t                 *testing.T
	binary, dir, amqp string
}

func (s *rabbitSite) command(line string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), s.binary)
	cmd.Args, cmd.Stderr = strings.Fields(line), os.Stderr
	for _, name := range []string{"MNESIA_BASE", "CONFIG_FILE", "CONFIG_FILES", "CONF_ENV_FILE", "ADVANCED_CONFIG_FILE", "ENABLED_PLUGINS_FILE"} {
		cmd.Env = append(cmd.Env, "RABBITMQ_"+name+"="+filepath.Join(s.dir, name))
	}
	return cmd
}

func (s *rabbitSite) ctl(line, want string) {
	s.t.Helper()
	if got, err := s.command("rabbitmqctl -s " + line).Output(); err != nil || string(got) != want {
		s.t.Fatalf("%s: got %q and %v, want %q", line, got, err, want)
	}
}

func (s *rabbitSite) start() (stop func()) {
	server := s.command("rabbitmq-server")
	proctest.Must(s.t, server.Start())
	s.t.Cleanup(func() { _ = server.Wait() })
	s.ctl("await_startup -t 120", "")
	return func() { s.ctl("stop", "") }
}

// declare declares the queue jobs without arguments.
func (s *rabbitSite) declare(vhost string) *amqp.Channel {
	s.t.Helper()
	conn, err := amqp.DialConfig("amqp://clerk:second@"+s.amqp, amqp.Config{Vhost: vhost})
	proctest.Must(s.t, err)
	s.t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	proctest.Must(s.t, err)
	_, err = ch.QueueDeclare("jobs", true, false, false, false, nil)
	proctest.Must(s.t, err)
	return ch
}

func TestUpgradeOfRabbitMQServerKeepsUsersMessagesAndQueueTypes(t *testing.T) {
	if *released == "" || *releasedLevel < rabbitMQServerLevel {
		t.Skip("needs -released with a release that has rabbitmq-server; .ci/upgrade runs this test")
	}
	addresses, err := loopback.Addresses(1)
	proctest.Must(t, err)
	s := &rabbitSite{t, *released, t.TempDir(), addresses[0]}
	proctest.Must(t, os.WriteFile(filepath.Join(s.dir, "CONFIG_FILE"), []byte("default_queue_type = quorum\ndefault_user = app\n"+
		"default_pass = first\nmanagement.tcp.ip = 127.0.0.1\nmanagement.tcp.port = 0\nlisteners.tcp.1 = "+s.amqp), 0o600))
	types := map[string]string{"/": "quorum", "shop": "quorum"}
	if *releasedLevel == rabbitMQServerLevel { // it applied the setting only to the default vhost
		types["shop"] = "classic"
	}

	stop := s.start()
	for _, line := range []string{"change_password app changed", "add_user clerk second", "add_vhost shop", "set_permissions_globally clerk .* .* .*"} {
		s.ctl(line, "")
	}
	for vhost, kind := range types {
		ch, message := s.declare(vhost), amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(vhost)}
		proctest.Must(t, errors.Join(ch.Tx(), ch.Publish("", "jobs", false, false, message), ch.TxCommit()))
		s.ctl("list_queues type messages -p "+vhost, kind+"\t1\n")
	}
	stop()

	s.binary = warren
	for range 2 { // the second start reads what the first has stored
		stop = s.start()
		s.ctl("list_users", "app\t[administrator]\nclerk\t[]\n")
		s.ctl("authenticate_user app changed", "Success\n")
		for vhost, kind := range types {
			if m, _, err := s.declare(vhost).Get("jobs", false); err != nil || string(m.Body) != vhost {
				t.Errorf("vhost %s: got the message %q and %v", vhost, m.Body, err)
			}
			s.ctl("list_queues type messages -p "+vhost, kind+"\t1\n")
		}
		stop()
	}
}
