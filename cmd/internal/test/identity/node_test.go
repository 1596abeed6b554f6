package identity

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/alecthomas/kong"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cmd/internal/host/config"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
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
	ctx, stop := context.WithCancel(context.Background())
	stopped := make(chan error)
	go func() { stopped <- s.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		must(t, <-stopped)
	})
	n := node{amqp: s.AMQPAddr(), amqps: s.AMQPSAddr(), http: s.HTTPAddr()}
	n.prepare(t)
	return n
}

// prepare waits for the node, and creates what the tests use.
func (n node) prepare(t *testing.T) {
	deadline := time.After(2 * time.Minute)
	for n.put(t, `{"durable":true}`, "queues", "/", "q") != nil {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-deadline:
			t.Fatal("the node does not accept a queue")
		}
	}
	n.addUser(t, "stored")
}

// addUser creates a user who can only read, and has no password.
func (n node) addUser(t *testing.T, name string) {
	must(t, n.put(t, `{"password_hash":"","tags":"management"}`, "users", name))
	must(t, n.put(t, `{"configure":"","write":"","read":".*"}`, "permissions", "/", name))
}

func (n node) put(t *testing.T, body string, path ...string) error {
	api, err := adminapi.New(adminapi.Config{URLs: []string{"http://" + n.http}, User: "guest", Password: "guest", RetryFor: time.Minute})
	must(t, err)
	return api.Do(t.Context(), "PUT", adminapi.Path(path...), []byte(body), nil)
}

func write(t *testing.T, name string, data []byte) string {
	path := filepath.Join(t.TempDir(), name)
	must(t, os.WriteFile(path, data, 0o600))
	return path
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
