package amqp_test

import (
	"crypto/rand"
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/stablestore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// The -against flag validates the tests themselves by running them against another broker, such as
// RabbitMQ. Tests that need Warren's internals still use their own node or are skipped.
var against = flag.String("against", "", "run the tests against the broker at this address, which must accept the user guest")

// common is the node that tests in real time share. They use unique names, to run in parallel.
var common struct {
	once sync.Once
	node *node
}

// TestMain raises the parallelism, since most tests spend their time waiting, and checks for leaked
// goroutines after the shared node has stopped.
func TestMain(m *testing.M) {
	flag.Parse()
	if *via != "" && *via != "direct" && *via != "follower" {
		fmt.Fprintf(os.Stderr, "invalid -via %q: use direct or follower\n", *via)
		os.Exit(2)
	}
	amqp.SharedBroker = func(t testing.TB) *broker.Broker { return shared(t).Broker() }
	if fuzzing() {
		os.Exit(m.Run())
	}
	if err := flag.Set("test.parallel", "64"); err != nil {
		panic(err)
	}
	if *against != "" {
		runSuffix = "." + rand.Text()[:8]
	}
	code := m.Run()
	if common.node != nil {
		_ = common.node.stop()
		_ = os.RemoveAll(common.node.dir)
	}
	if err := goleak.Find(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// fuzzing reports whether this process is a fuzzing coordinator or worker, which may be killed
// without cleanup.
func fuzzing() bool {
	return flag.Lookup("test.fuzz").Value.String() != "" || flag.Lookup("test.fuzzworker").Value.String() == "true"
}

// start starts a dedicated node that stops when the test ends.
func start(t testing.TB, config server.Config) *node {
	t.Helper()
	if _, virtual := ownNodes.Load(t); virtual {
		config.CloseWithin = 2 * time.Second
		return startVirtual(t, config)
	}
	return startVia(t, *via, config)
}

// startVia starts a dedicated node on real sockets. way is a value of -via.
func startVia(t testing.TB, way string, config server.Config) *node {
	t.Helper()
	if config.Cluster.DataDir == "" {
		config.Cluster.DataDir = t.TempDir()
	}
	config.CloseWithin = 2 * time.Second
	n, err := launch(way, config)
	noError(t, err)
	t.Cleanup(func() { _ = n.stop() })
	return n
}

// shared returns the node that tests share.
func shared(t testing.TB) *node {
	t.Helper()
	common.once.Do(func() {
		// Use small segments. A large in-memory file is copied as it grows, which on a loaded
		// machine can take long enough to look like a disk stall.
		config := server.Config{Cluster: cluster.Config{DataDir: "data", Files: vfs.NewMem(), Stable: stablestore.NewMem(), SegmentBytes: 4 << 20},
			CloseWithin: 2 * time.Second}
		var err error
		if !fuzzing() { // real disk latency exposes more races
			config.Cluster = cluster.Config{}
			if config.Cluster.DataDir, err = os.MkdirTemp("", "amqp-test"); err != nil {
				t.Fatal(err)
			}
		}
		common.node, err = launch(*via, config)
		noError(t, err)
	})
	if common.node == nil {
		t.Fatal("the shared node did not start")
	}
	return common.node
}

// address returns the TCP address of the shared node, or that of -against.
func address(t testing.TB) string {
	t.Helper()
	if *against != "" {
		return *against
	}
	return shared(t).AMQPAddr()
}

// serveWithConfig starts a dedicated node with the given configuration and returns its address.
func serveWithConfig(t testing.TB, config amqp.Config) (address string) {
	t.Helper()
	return start(t, server.Config{AMQP: config}).AMQPAddr()
}

// dial opens a connection to the broker under test.
func dial(t testing.TB) *amqptest.Conn {
	t.Helper()
	return dialWith(t, amqptest.Options{})
}

func dialWith(t testing.TB, options amqptest.Options) *amqptest.Conn {
	t.Helper()
	c := connect(t)
	c.Open(options)
	return c
}

// connect connects to the broker under test, without starting the handshake.
func connect(t testing.TB) *amqptest.Conn {
	t.Helper()
	if *against != "" {
		return amqptest.Connect(t, *against)
	}
	return nodeOf(t).connect(t)
}

// begin marks the test as parallel and returns a TCP connection with channel 1 open. A test that
// needs no real socket uses withChannel.
func begin(t *testing.T) (*amqptest.Conn, *amqptest.Channel) {
	t.Helper()
	t.Parallel()
	c := dial(t)
	return c, c.Channel(1)
}

// runSuffix makes names unique across test runs against an external broker.
var runSuffix string

// name returns a queue or exchange name that is unique to the test.
func name(t testing.TB, suffix string) string {
	return strings.ReplaceAll(t.Name(), "/", ".") + runSuffix + "." + suffix
}

// each runs f as a parallel subtest for each entry of parts.
func each[V any](t *testing.T, parts map[string]V, f func(t *testing.T, v V)) {
	for name, v := range parts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f(t, v)
		})
	}
}
