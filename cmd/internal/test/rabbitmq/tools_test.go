//go:build rabbitmq

package rabbitmq

import (
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// admin runs rabbitmqadmin against a broker and returns its output.
func (b *broker) admin(t *testing.T, args ...string) string {
	t.Helper()
	host, port, _ := net.SplitHostPort(b.http)
	c := exec.CommandContext(t.Context(), "python3",
		append([]string{os.Getenv("RABBITMQADMIN"), "--host", host, "--port", port}, args...)...)
	c.Env = append(os.Environ(), "HOME="+t.TempDir()) // without the user's configuration
	output, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("rabbitmqadmin %v: %v: %s", args, err, output)
	}
	return string(output)
}

// declareOffice creates the vhost "office" with one object of each kind.
func declareOffice(t *testing.T, b *broker) {
	for _, args := range [][]string{
		{"vhost", "name=office"},
		{"user", "name=clerk", "password_hash=kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR", "tags=management"},
		{"permission", "vhost=office", "user=clerk", "configure=.*", "write=.*", "read=.*"},
		{"exchange", "name=post", "type=topic"},
		{"queue", "name=letters", `arguments={"x-max-length": 10}`},
		{"queue", "name=parcels", "queue_type=quorum"},
		{"binding", "source=post", "destination=letters", "routing_key=letter.#"},
		{"policy", "name=ttl", "pattern=^letters", `definition={"message-ttl": 600000}`, "apply-to=queues"},
		{"operator_policy", "name=cap", "pattern=.*", `definition={"max-length": 1000}`, "apply-to=queues"},
		{"vhost_limit", "vhost=office", "name=max-queues", "value=20"},
	} {
		b.admin(t, append([]string{"--vhost", "office", "declare"}, args...)...)
	}
}

// checkOffice checks that a broker has what declareOffice creates, and that it works.
func checkOffice(t *testing.T, b *broker) {
	t.Helper()
	clerk := func(args ...string) string {
		return b.admin(t, append([]string{"--vhost", "office", "--username", "clerk", "--password", "test12"}, args...)...)
	}
	wantText(t, clerk("publish", "exchange=post", "routing_key=letter.1", "payload=dear reader"), "Message published")
	await(t, "the published message", func() bool {
		q, err := b.channel(t, "clerk", "test12", "office").QueueDeclare("letters", true, false, false, false,
			amqp.Table{"x-max-length": int64(10)})
		must(t, err)
		return q.Messages == 1
	})
	wantText(t, clerk("get", "queue=letters", "ackmode=ack_requeue_false"), "dear reader", "letter.1")
	wantText(t, clerk("list", "queues", "name", "type"), "letters", "parcels", "quorum")
	for kind, want := range map[string]string{"exchanges": "post", "bindings": "letter.#", "policies": "message-ttl",
		"operator_policies": "max-length", "vhost_limits": "max-queues", "users": "clerk", "vhosts": "office",
		"permissions": "clerk"} {
		wantText(t, b.admin(t, "--vhost", "office", "list", kind), want)
	}
}

func TestRabbitmqadmin(t *testing.T) {
	t.Parallel()
	first, second := startWarren(t, 1), startWarren(t, 1)
	declareOffice(t, first.broker)
	checkOffice(t, first.broker)
	wantText(t, first.admin(t, "show", "overview"), "warren")
	file := filepath.Join(t.TempDir(), "definitions.json")
	first.admin(t, "export", file)
	second.admin(t, "import", file)
	checkOffice(t, second.broker)
}

// testExport checks the way back: RabbitMQ imports what Warren exports.
func testExport(t *testing.T, rabbit *broker) {
	w := startWarren(t, 1)
	declareOffice(t, w.broker)
	file := []byte(w.run(t, 0, "definitions", "export"))
	must(t, rabbit.api.Do(t.Context(), http.MethodPost, adminapi.Path("definitions"), file, nil))
	checkOffice(t, rabbit)
}
