package cli

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/cli/rabbitctl"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// rabbitSite is a directory with RabbitMQ's files. Its path is too long for a socket's address.
type rabbitSite struct {
	t                      *testing.T
	dir, amqp, mqtt, stomp string
	env                    []string
}

func newRabbitSite(t *testing.T, settings string) *rabbitSite {
	addresses, err := loopback.Addresses(3)
	proctest.Must(t, err)
	s := &rabbitSite{t: t, dir: filepath.Join(t.TempDir(), strings.Repeat("d", 110)), amqp: addresses[0], mqtt: addresses[1],
		stomp: addresses[2]}
	for _, name := range []string{"MNESIA_BASE", "CONFIG_FILE", "CONFIG_FILES", "CONF_ENV_FILE", "ADVANCED_CONFIG_FILE", "ENABLED_PLUGINS_FILE"} {
		s.env = append(s.env, "RABBITMQ_"+name+"="+filepath.Join(s.dir, name))
	}
	s.env = append(s.env, "RABBITMQ_NODENAME=rabbit@localhost")
	s.write("CONFIG_FILE", fmt.Sprintf("%s\nlisteners.tcp.1 = %s\nmqtt.listeners.tcp.1 = %s\nmanagement.tcp.ip = 127.0.0.1\nmanagement.tcp.port = 0\n"+
		"stomp.listeners.tcp.1 = %s", settings, s.amqp, s.mqtt, s.stomp))
	return s
}

func (s *rabbitSite) write(name, text string) {
	path := filepath.Join(s.dir, name)
	proctest.Must(s.t, os.MkdirAll(filepath.Dir(path), 0o700))
	proctest.Must(s.t, os.WriteFile(path, []byte(text), 0o600))
}

func (s *rabbitSite) server(env ...string) *exec.Cmd {
	self, err := os.Executable()
	proctest.Must(s.t, err)
	cmd := exec.CommandContext(s.t.Context(), self)
	cmd.Args[0], cmd.Dir = rabbitMQServer, s.dir
	cmd.Env = slices.Concat(s.env, env, []string{asProgram + "=1", "WARREN_SEGMENT_SIZE=1MiB", "WARREN_MIN_DISK_FREE=0"})
	return cmd
}

// start runs the server until stop, which returns its log.
func (s *rabbitSite) start(env ...string) (stop func() string) {
	var log bytes.Buffer
	cmd := s.server(env...)
	cmd.Stdout, cmd.Stderr = &log, os.Stderr
	proctest.Must(s.t, cmd.Start())
	s.t.Cleanup(func() { _ = cmd.Wait() })
	s.ctl("await_startup -t 120", 0, "")
	return func() string {
		s.ctl("stop", 0, "")
		proctest.Must(s.t, cmd.Wait())
		return log.String()
	}
}

// run requires a status. The output must equal want, or after a failure contain it.
func (s *rabbitSite) run(program, line string, status int, want string) {
	s.t.Helper()
	var out bytes.Buffer
	got := rabbitctl.Main(program, strings.Split("-s "+line, " "), rabbitctl.Env{Variables: s.env, In: strings.NewReader("piped\r\n"), Out: &out, Err: &out})
	if got != status || !strings.Contains(out.String(), want) || status == 0 && out.String() != want {
		s.t.Fatalf("%s: got %d %q, want %d %q", line, got, &out, status, want)
	}
}

func (s *rabbitSite) ctl(line string, status int, want string) {
	s.t.Helper()
	s.run("rabbitmqctl", line, status, want)
}

func TestRabbitMQServerCreatesItsUserOnlyOnce(t *testing.T) {
	t.Parallel()
	s := newRabbitSite(t, "default_vhost = shop\ncluster_name = east")
	stop := s.start("RABBITMQ_DEFAULT_USER=app", "RABBITMQ_DEFAULT_PASS=first")
	s.ctl("list_user_permissions app", 0, "shop\t.*\t.*\t.*\n")
	s.ctl("clear_global_parameter warren_loaded_definitions", 0, "")
	if out, err := s.server().CombinedOutput(); err == nil || !strings.Contains(string(out), "another process") {
		t.Errorf("a second server: %v: %s", err, out)
	}
	stop()
	s.ctl("ping", 69, "not running")
	for _, env := range []string{"RABBITMQ_DEFAULT_USER=", "RABBITMQ_DEFAULT_USER=app"} {
		stop = s.start(env)
		s.ctl("list_users", 0, "app\t[administrator]\n")
		s.ctl("authenticate_user guest guest", 65, "failed")
		s.ctl("authenticate_user app first", 0, "Success\n")
		stop()
	}
}

func TestRabbitMQCommandsChangeTheNodeAndAreAudited(t *testing.T) {
	t.Parallel()
	s := newRabbitSite(t, "log.console.level = error")
	stop := s.start()
	s.ctl("list_user_limits --user guest", 0, "{}\n")
	s.write("more.json", `{"queues": [{"name": "a\u001b\tb", "vhost": "/", "durable": true}]}`)
	for _, line := range []string{"delete_user guest", "add_user a:b", "set_user_tags a:b monitoring", "add_vhost v --description d",
		"add_vhost v", "set_permissions_globally a:b x y z", `set_user_limits a:b {"max-channels":3}`, "import_definitions " + s.dir + "/more.json"} {
		s.ctl(line, 0, "")
	}
	s.ctl("list_vhosts name description", 0, "/\t\nv\td\n")
	s.ctl("list_user_limits --user a:b", 0, `{"max-channels":3}`+"\n")
	s.ctl("list_queues", 0, `a\x1b\tb`+"\t0\n")
	s.ctl("clear_topic_permissions a:b ", 65, "must not be empty")
	s.ctl("-n rabbit@far.example delete_vhost v", 69, "only the local")
	s.ctl("trace_on -p v", 0, "warren: warning: the tracing flag has no effect; follow messages with warren trace\n")
	s.ctl("list_vhosts name tracing", 0, "/\tfalse\nv\ttrue\n")
	s.ctl("trace_off -p v", 0, "")
	s.ctl("reset", 64, "stop_app")

	conn, err := amqp.Dial("amqp://a%3Ab:piped@" + s.amqp + "/v")
	proctest.Must(t, err)
	closed := conn.NotifyClose(make(chan *amqp.Error, 1))
	s.ctl("version", 0, fmt.Sprintln(conn.Properties["version"]))

	occupant, err := net.Listen("tcp", s.mqtt)
	proctest.Must(t, err)
	s.run("rabbitmq-plugins", "enable rabbitmq_mqtt", 70, "address already in use")
	s.run("rabbitmq-plugins", "list -E -m", 0, "")
	proctest.Must(t, occupant.Close())
	s.run("rabbitmq-plugins", "enable rabbitmq_mqtt", 0, "The following plugins have been enabled:\n  rabbitmq_mqtt\n")
	mqtt, err := net.Dial("tcp", s.mqtt)
	proctest.Must(t, err)
	proctest.Must(t, mqtt.Close())
	s.run("rabbitmq-plugins", "disable --all", 0, "The following plugins have been disabled:\n  rabbitmq_mqtt\n")
	s.ctl("check_protocol_listener mqtt", 69, "No active listener")
	s.run("rabbitmq-plugins", "enable rabbitmq_stomp rabbitmq_random_exchange", 0,
		"The following plugins have been enabled:\n  rabbitmq_random_exchange\n  rabbitmq_stomp\n")
	s.ctl("check_protocol_listener stomp1.2", 0, "A listener for protocol stomp1.2 is running on node rabbit@localhost.\n")
	stomp, err := net.Dial("tcp", s.stomp)
	proctest.Must(t, err)
	fmt.Fprint(stomp, "CONNECT\nlogin:a:b\npasscode:piped\n\n\x00")
	_, err = stomp.Read(make([]byte, 1))
	proctest.Must(t, err)
	s.ctl("list_stomp_connections auth_login version", 0, "a:b\t1.0\n")
	proctest.Must(t, stomp.Close())
	s.run("rabbitmq-plugins", "disable rabbitmq_stomp", 0, "The following plugins have been disabled:\n  rabbitmq_stomp\n")
	s.ctl("check_protocol_listener stomp", 69, "No active listener")
	s.ctl("check_protocol_listener clustering", 69, "No active listener")

	s.ctl("close_all_connections maintenance", 0, "Closed 0 connections\n")
	s.ctl("close_all_connections -p v maintenance", 0, "Closed 1 connections\n")
	if reason := <-closed; !strings.Contains(reason.Reason, "maintenance") {
		t.Errorf("the connection was closed with %v", reason)
	}
	log := stop()
	if strings.Count(log, "Server startup complete") != 1 || strings.Contains(log, "became leader") ||
		!strings.Contains(log, "password_changed=false tags=monitoring") {
		t.Errorf("the log at the level error is:\n%s", log)
	}
	for _, action := range []string{"user.delete", "permission.put", "definitions.import", "plugins.set"} {
		if !strings.Contains(log, "audit="+action+" user=unix:") || strings.Contains(log, "piped") {
			t.Fatalf("the log lacks %s, or has a password:\n%s", action, log)
		}
	}
}

func TestRabbitMQServerExplainsWhyItDoesNotStart(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ settings, file, want string }{
		{"auth_backends.1 = amqp", "unused", "CONFIG_FILE:1: auth_backends.1: not supported"},
		{"ssl_options.certfile = missing\nlisteners.ssl.1 = 127.0.0.1:0", "unused", "CONFIG_FILE:1: ssl_options.certfile: --tls-"},
		{"load_definitions = broken.json", "broken.json", "broken.json"},
		{"", "MNESIA_BASE/rabbit@old/schema.DAT", "warren migrate"},
	} {
		s := newRabbitSite(t, c.settings)
		s.write(c.file, "{")
		cmd := s.server()
		if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != exitConfig || !strings.Contains(string(out), c.want) {
			t.Errorf("got %v and %q, want %q", cmd.ProcessState, out, c.want)
		}
	}
}

func TestConvertedSettingsAreValid(t *testing.T) {
	s := newRabbitSite(t, "consumer_timeout = 86400000\nmax_message_size = 536870912\nvm_memory_high_watermark.relative = 0.6\nnet_ticktime = 9\n"+
		"default_user = a\"\\b\ncluster_formation.classic_config.nodes.1 = r@a\ncluster_formation.classic_config.nodes.2 = r@b")
	out := warren(t, "", "convert-config", s.dir+"/CONFIG_FILE")
	s.write("password", "guest") // a renamed default user needs one
	s.write("warren.toml", strings.Replace(out, "/etc/warren/default-password", s.dir+"/password", 1))
	got, err := parseServe([]string{"--config", s.dir + "/warren.toml"})
	proctest.Must(t, err)
	if got.Problems() != nil || got.DefaultUser != `a"\b` || got.MQTTAddr != s.mqtt || len(got.Join) != 2 || !strings.Contains(out, "CONFIG_FILE:4: net_ticktime") {
		t.Errorf("got the problems %v with:\n%s", got.Problems(), out)
	}
	s.write("conf.d/a.conf", "default_pass = hunter2\nauth_backends.1 = amqp")
	if out, failure, status := try("", "convert-config", s.dir); status != 1 || !strings.Contains(failure, "a.conf:2") ||
		!strings.Contains(out, "default-password-file") || strings.Contains(out, "hunter2") {
		t.Errorf("got %d, %q and:\n%s", status, failure, out)
	}
}
