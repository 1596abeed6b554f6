//go:build rabbitmq

package rabbitmq

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
)

// installation is a node of either broker, with RabbitMQ's commands.
type installation struct {
	amqp, http string
	env        []string
	stop       func()
}

// sharedSettings use the syntax of rabbitmq.conf in ways that list_permissions reveals. The last two
// are equal, because RabbitMQ 4.2.5 swaps them.
var sharedSettings = []string{"default_permissions.configure = first", "default_permissions.configure = .*|\"$(LANG)\"#b\r",
	"  default_permissions.write='.*|c#d' # comment", "default_permissions.read = $(default_permissions.write)"}

func installRabbitMQ(t testing.TB) installation {
	scripts := os.Getenv("RABBITMQ_SCRIPTS")
	node, err := systems.StartManagedRabbitMQ(t.Context(), scripts, sharedSettings...)
	must(t, err)
	return installation{node.AMQP, node.HTTP, append(node.Env, "PATH="+scripts+":"+os.Getenv("PATH")), node.Stop}
}

func installWarren(t testing.TB) installation { return installWarrenAs(t, "rabbit1@localhost") }

func installWarrenAs(t testing.TB, nodeName string) installation {
	dir := t.TempDir()
	for _, name := range []string{"rabbitmq-server", "rabbitmqctl", "rabbitmq-diagnostics", "rabbitmq-plugins", "rabbitmq-queues",
		"rabbitmq-upgrade", "rabbitmqadmin"} {
		must(t, os.Symlink(proctest.Binary(t), filepath.Join(dir, name)))
	}
	addresses, err := loopback.Addresses(2)
	must(t, err)
	_, port, _ := net.SplitHostPort(addresses[1])
	settings := append([]string{"listeners.tcp.1 = " + addresses[0], "management.tcp.ip = 127.0.0.1", "management.tcp.port = " + port}, sharedSettings...)
	must(t, os.WriteFile(dir+"/rabbitmq.conf", []byte(strings.Join(settings, "\n")), 0o600))
	must(t, os.WriteFile(dir+"/plugins", []byte("[rabbitmq_management,rabbitmq_shovel,rabbitmq_federation_management]."), 0o600))
	env := []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "RABBITMQ_NODENAME=" + nodeName, "RABBITMQ_MNESIA_BASE=" + dir,
		"RABBITMQ_CONFIG_FILE=" + dir + "/rabbitmq", "RABBITMQ_ENABLED_PLUGINS_FILE=" + dir + "/plugins", "RABBITMQ_PID_FILE=" + dir + "/pid",
		"RABBITMQ_CONF_ENV_FILE=" + dir + "/none", "RABBITMQ_CONFIG_FILES=" + dir + "/none"}
	server := exec.CommandContext(t.Context(), dir+"/rabbitmq-server")
	server.Env, server.Stderr = append(os.Environ(), env...), os.Stderr
	must(t, server.Start())
	return installation{addresses[0], addresses[1], env, func() { _, _ = server.Process.Kill(), server.Wait() }}
}

// run returns the standard output and the exit status of a line of shell.
func (i installation) run(line string) (string, int) {
	shell := exec.Command("bash", "-o", "pipefail", "-c", line)
	_, port, _ := net.SplitHostPort(i.http)
	shell.Env = slices.Concat(os.Environ(), i.env, []string{"HTTP_PORT=" + port})
	out, _ := shell.Output()
	return string(out), shell.ProcessState.ExitCode()
}

// confirmOne waits until a message is confirmed in the queue jobs.
func (i installation) confirmOne(t testing.TB) {
	var conn *amqp.Connection
	await(t, "a connection", func() (ok bool) {
		var err error
		conn, err = amqp.Dial("amqp://" + i.amqp)
		return err == nil
	})
	defer conn.Close()
	ch, err := conn.Channel()
	must(t, err)
	_, err = ch.QueueDeclare("jobs", true, false, false, false, amqp.Table{"x-queue-type": "classic"})
	must(t, errors.Join(err, ch.Confirm(false)))
	confirm, err := ch.PublishWithDeferredConfirm("", "jobs", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent})
	if err != nil || !confirm.Wait() {
		t.Fatal("the message was not confirmed:", err)
	}
}

// TestCommands runs each line of a file against both brokers, and compares the statuses and the output.
// RabbitMQ lists rows in no fixed order.
func TestCommands(t *testing.T) {
	t.Parallel()
	rabbit, warren := installRabbitMQ(t), installWarren(t)
	defer rabbit.stop()
	defer warren.stop()
	rabbit.confirmOne(t)
	warren.confirmOne(t)
	compareLines(t, "testdata/commands.txt", rabbit, warren)
}

func compareLines(t *testing.T, file string, rabbit, warren installation) {
	script, err := os.ReadFile(file)
	must(t, err)
	rows := func(text string) []string {
		return slices.Sorted(strings.Lines(strings.ReplaceAll(text, "\n,{", "\n{")))
	}
	for line := range strings.Lines(string(script)) {
		status, command, _ := strings.Cut(strings.TrimSpace(line), " ")
		if status == "" || status == "#" {
			continue
		}
		want, wantStatus := rabbit.run(command)
		got, gotStatus := warren.run(command)
		if gotStatus != wantStatus || strconv.Itoa(gotStatus) != status || !slices.Equal(rows(got), rows(want)) {
			t.Errorf("%sRabbitMQ: %d %q\nWarren:   %d %q", line, wantStatus, want, gotStatus, got)
		}
	}
}

// BenchmarkReplacement measures, for each broker in turn, the time from the start on an empty directory
// to a confirmed message, the time of a ping, and the resident memory after ten idle seconds.
func BenchmarkReplacement(b *testing.B) {
	const pings = 5
	var start, ping [2]time.Duration
	var kibibytes [2]int
	for b.Loop() {
		for n, install := range []func(testing.TB) installation{installRabbitMQ, installWarren} {
			began := time.Now()
			node := install(b)
			node.confirmOne(b)
			start[n], began = start[n]+time.Since(began), time.Now()
			for range pings {
				if _, status := node.run("rabbitmq-diagnostics -q ping"); status != 0 {
					b.Error("ping failed with status", status)
				}
			}
			ping[n] += time.Since(began) / pings
			text, _ := node.run(`sleep 10; awk '/^VmRSS/ { printf $2 }' /proc/$(cat "$RABBITMQ_PID_FILE")/status`)
			node.stop()
			resident, err := strconv.Atoi(text)
			must(b, err)
			kibibytes[n] += resident
		}
	}
	for n, name := range []string{"rabbitmq", "warren"} {
		b.ReportMetric(start[n].Seconds()/float64(b.N), name+"-start-s")
		b.ReportMetric(ping[n].Seconds()/float64(b.N), name+"-ping-s")
		b.ReportMetric(float64(kibibytes[n])/1024/float64(b.N), name+"-idle-MiB")
	}
	b.ReportMetric(float64(start[1])/float64(start[0]), "start-ratio")
	b.ReportMetric(float64(ping[1])/float64(ping[0]), "ping-ratio")
}
