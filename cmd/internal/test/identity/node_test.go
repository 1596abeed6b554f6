package identity

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cmd/internal/host/config"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// node holds the addresses of Warren or RabbitMQ.
type node struct {
	amqp, amqps, http string
	isRabbitMQ        bool
}

// startWarren runs a node with a settings file.
func startWarren(t *testing.T, settings string) node {
	args := []string{"--config", write(t, "warren.toml", []byte(settings)), "--data-dir", t.TempDir(), "--min-disk-free=0"}
	for _, port := range []string{"native", "amqp", "http", "raft", "gossip"} {
		args = append(args, "--"+port+"-addr=127.0.0.1:0")
	}
	var serve config.Serve
	if _, err := kong.Must(&serve).Parse(args); err != nil || len(serve.Problems()) > 0 {
		t.Fatal(err, serve.Problems())
	}
	c := serve.Config(nil, "test")
	c.Cluster.SegmentBytes = 1 << 20
	s, err := server.New(c)
	must(t, err)
	proctest.Serve(t, s.Run)
	n := node{amqp: s.AMQPAddr(), amqps: s.AMQPSAddr(), http: s.HTTPAddr()}
	n.prepare(t)
	return n
}

// prepare waits for the node, and creates what the tests use.
func (n node) prepare(t *testing.T) {
	proctest.Poller{Timeout: 2 * time.Minute, Interval: 20 * time.Millisecond}.Eventually(t, func() error {
		return n.put(t, `{"durable":true}`, "queues", "/", "q")
	})
	n.addUser(t, "stored")
}

// addUser creates a user who can only read, and has no password.
func (n node) addUser(t *testing.T, name string) {
	must(t, n.put(t, `{"password_hash":"","tags":"management"}`, "users", name))
	must(t, n.put(t, `{"configure":"","write":"","read":".*"}`, "permissions", "/", name))
}

func (n node) put(t *testing.T, body string, path ...string) error {
	return proctest.API(t, time.Minute, n.http).Do(t.Context(), "PUT", adminapi.Path(path...), []byte(body), nil)
}

func write(t *testing.T, name string, data []byte) string {
	path := filepath.Join(t.TempDir(), name)
	must(t, os.WriteFile(path, data, 0o600))
	return path
}

var must = proctest.Must
