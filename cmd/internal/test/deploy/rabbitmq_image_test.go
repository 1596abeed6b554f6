//go:build deploy && linux

package deploy

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

const (
	baseImage  = "localhost/base"
	clientPath = "/client" // of this test binary in a container
)

var rabbitMQImageBuild sync.Mutex

// buildRabbitMQImage builds warren-rabbitmq, unless another test has done so.
func buildRabbitMQImage(t *testing.T) {
	startEngine(t)
	rabbitMQImageBuild.Lock()
	defer rabbitMQImageBuild.Unlock()
	if exec.Command("podman", "image", "exists", "warren-rabbitmq").Run() != nil {
		run(t, "podman", "import", proctest.Env(t, "BASE_IMAGE"), baseImage)
		buildImage(t, "rabbitmq", "warren-rabbitmq")
	}
}

// TestRabbitMQImage runs the examples of a script, each of which sets up a broker as users of
// RabbitMQ's image do.
func TestRabbitMQImage(t *testing.T) {
	t.Parallel()
	buildRabbitMQImage(t)
	run(t, "podman", "network", "create", "--disable-dns", "--subnet", "10.78.0.0/24", "examples")
	self, err := os.Executable()
	check(t, err)
	certs := filepath.Join(t.TempDir(), "tls")
	run(t, proctest.Binary(t), "tls", "init", "--dir", certs, "mq=10.78.0.10")
	run(t, "chmod", "-R", "a+rX", certs)
	run(t, "podman", "run", "--detach", "--name", "client", "--cgroup-parent", engineCgroup(scratch), "--network", "examples",
		"--volume", self+":"+clientPath, "--volume", certs+"/mq:/tls", "--env", "SSL_CERT_FILE=/tls/ca.pem", baseImage, "/bin/sleep", "infinity")
	defer run(t, "podman", "rm", "--force", "--time=0", "client")

	file, err := filepath.Abs("testdata/rabbitmq-examples.sh")
	check(t, err)
	names := strings.Fields(run(t, "bash", "-c", `. "$0"; compgen -A function example_`, file))
	if len(names) < 16 {
		t.Fatalf("found only the examples %v", names)
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			cmd := exec.Command("bash", "-euxo", "pipefail", "-c", `. "$0"; trap finish EXIT; "$1"`, file, name)
			cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "CGROUP="+engineCgroup(scratch), "CERTS="+certs+"/mq")
			_, err := output(cmd)
			check(t, err)
		})
	}
}

// runClient is the program of the second container. It sends or receives a message, or fetches a page.
func runClient(action, url string) error {
	if action == "fetch" {
		_, _, err := proctest.Request(http.DefaultClient, http.MethodGet, url, "")
		return err
	}
	conn, err := amqp.Dial(url)
	if err != nil {
		return err
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	if action == "receive" {
		if m, _, err := ch.Get(queue, true); err != nil || string(m.Body) != "order" {
			return fmt.Errorf("got the message %q: %v", m.Body, err)
		}
		return nil
	}
	_, err = ch.QueueDeclare(queue, true, false, false, false, nil)
	return errors.Join(err, ch.Tx(),
		ch.Publish("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte("order")}), ch.TxCommit())
}
