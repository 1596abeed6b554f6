//go:build rabbitmq

package rabbitmq

import (
	"encoding/json"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/systems"
	"github.com/warrenmq/warren/protocol/native"
)

const patience = 5 * time.Minute

// TestWithRabbitMQ shares one RabbitMQ server, because it takes long to start. Its tests run in
// sequence, each in its own vhosts.
func TestWithRabbitMQ(t *testing.T) {
	t.Parallel()
	secure := newTLSListener(t)
	stomp, err := loopback.Addresses(1)
	must(t, err)
	node, err := systems.StartManagedRabbitMQ(t.Context(), os.Getenv("RABBITMQ_SCRIPTS"),
		append(secure.settings(), "tcp_listen_options.send_timeout = 3000", "stomp.listeners.tcp.1 = "+stomp[0])...)
	must(t, err)
	defer node.Stop()
	rabbit := newBroker(t, node.AMQP, node.HTTP)
	var overview overview
	await(t, "RabbitMQ's management API", func() bool {
		return rabbit.api.Get(t.Context(), adminapi.Path("overview"), &overview) == nil
	})
	t.Log("RabbitMQ", overview.Version)
	for _, test := range []struct {
		name string
		run  func(*testing.T, *broker)
	}{
		{"requests of tools", testRequests},
		{"queues that need care", testSpecialQueues},
		{"policies and client certificates", secure.testPolicies},
		{"copy of streams", testStreamCopy},
		{"gaps between segments", testStreamSegments},
		{"shovels from a stream", testStreamShovels},
		{"consumers of shovels", testShovelConsumers},
		{"slow shovel", testSlowShovel},
		{"slow migration", testSlowMigration},
		{"cut shovels", testCutShovels},
		{"cut migration", testCutMigration},
		{"cut link", testCutLink},
		{"cut queue link", testCutQueueLink},
		{"link with a full queue", testLinkWithFullQueue},
		{"link with a released queue", testReleasedLinkQueue},
		{"federation", testFederation},
		{"migration with failures", testMigration},
		{"STOMP subscriptions", stompPlugin{stomp[0], node.Env}.testMigration},
		{"import of Warren's export", testExport}, // last, because it changes the cluster's name
	} {
		t.Run(test.name, func(t *testing.T) { test.run(t, rabbit) })
	}
}

func (b *broker) isRabbitMQ3(t *testing.T) bool {
	var o overview
	must(t, b.api.Get(t.Context(), adminapi.Path("overview"), &o))
	return o.Product != "Warren" && strings.HasPrefix(o.Version, "3.")
}

type overview struct {
	Version string `json:"rabbitmq_version"`
	Product string `json:"product_name"`
}

// broker is RabbitMQ or a Warren cluster, used as guest.
type broker struct {
	amqp, http string // addresses of one node
	api        *adminapi.Client
}

func newBroker(t *testing.T, amqp string, http ...string) *broker {
	return &broker{amqp: amqp, http: http[0], api: proctest.API(t, time.Minute, http...)}
}

// put creates an object from JSON.
func (b *broker) put(t *testing.T, body string, path ...string) {
	t.Helper()
	must(t, b.api.Do(t.Context(), http.MethodPut, adminapi.Path(path...), []byte(body), nil))
}

// channel returns a channel on a new connection, which is closed at the end of the test.
func (b *broker) channel(t *testing.T, user, password, vhost string) *amqp.Channel {
	t.Helper()
	address := url.URL{Scheme: "amqp", User: url.UserPassword(user, password), Host: b.amqp}
	conn, err := amqp.DialConfig(address.String(), amqp.Config{Vhost: vhost})
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	must(t, err)
	return ch
}

// warren is a cluster of warren processes.
type warren struct {
	*broker
	nodes proctest.Cluster
}

func startWarren(t *testing.T, size int, flags ...string) *warren {
	nodes := proctest.Start(t, size, flags...)
	w := &warren{newBroker(t, nodes.AMQP()[0], nodes.HTTP()...), nodes}
	await(t, "the feature level that parameters need", func() bool {
		return w.api.Do(t.Context(), http.MethodPut, adminapi.Path("cluster-name"), []byte(`{"name":"warren"}`), nil) == nil
	})
	return w
}

// command returns a warren command for the cluster, not yet started.
func (w *warren) command(t *testing.T, args ...string) *localcluster.Process {
	p := &localcluster.Process{Name: "warren " + args[0], Path: proctest.Binary(t), Dir: t.TempDir(),
		Args: append(args, "--servers", strings.Join(w.nodes.Servers(), ","), "--timeout", "1m")}
	t.Cleanup(func() { _ = p.Kill() })
	return p
}

// finish waits for a command, checks its exit status and returns its output.
func finish(t *testing.T, p *localcluster.Process, want int) string {
	t.Helper()
	status, err := p.Await(patience)
	output, _ := os.ReadFile(p.Log())
	if err != nil || status != want {
		t.Fatalf("%s: status %d, want %d (%v):\n%s", p.Name, status, want, err, output)
	}
	return string(output)
}

func (w *warren) run(t *testing.T, want int, args ...string) string {
	t.Helper()
	p := w.command(t, args...)
	must(t, p.Start())
	return finish(t, p, want)
}

func (w *warren) status(t *testing.T) (status native.ClusterStatus) {
	t.Helper()
	must(t, json.Unmarshal([]byte(w.run(t, 0, "cluster", "status", "--json")), &status))
	return status
}

var must = proctest.Must

var await = proctest.Poller{Timeout: patience, Interval: 10 * time.Millisecond}.Await

func wantText(t *testing.T, output string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(output, part) {
			t.Errorf("%q is missing from:\n%s", part, output)
		}
	}
}
