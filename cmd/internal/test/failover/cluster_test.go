package failover

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/cli"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/protocol/native"
)

var (
	long       = flag.Bool("long", false, "run the tests at full size and assert on speed")
	warrenFlag = flag.String("warren", "", "path of a warren binary to test instead of the code in the test binary")
	logsFlag   = flag.Bool("logs", false, "print the node logs even if a test passes")

	warren string // path of the binary under test
)

// TestMain runs the warren command if the test binary has that name. The binary thus contains all the
// code under test, and go test cannot reuse a result after a change to it.
func TestMain(m *testing.M) {
	if name := filepath.Base(os.Args[0]); name == commandName() || name == "rabbitmq-server" || name == "rabbitmqctl" {
		os.Exit(cli.MainAs(name, os.Args[1:], cli.Streams{In: os.Stdin, Out: os.Stdout, Err: os.Stderr}))
	}
	flag.Parse()
	os.Exit(run(m))
}

func run(m *testing.M) int {
	if testing.Short() {
		return 0
	}
	dir, err := os.MkdirTemp("", "warren-failover")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	if warren = *warrenFlag; warren == "" {
		warren = filepath.Join(dir, commandName())
		if err := copyExecutable(warren); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
	}
	return m.Run()
}

func commandName() string {
	if runtime.GOOS == "windows" {
		return "warren.exe"
	}
	return "warren"
}

func copyExecutable(to string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	program, err := os.ReadFile(self)
	if err != nil {
		return err
	}
	return os.WriteFile(to, program, 0o755)
}

// overlap runs a mostly idle test in parallel with others. With -long, tests measure speed and run
// alone.
func overlap(t *testing.T) {
	if !*long {
		t.Parallel()
	}
}

// cluster is a set of nodes that are configured to join each other. Only the test's goroutine may
// use it.
type cluster struct {
	t     *testing.T
	nodes []*node
	log   *os.File // log of the clients

	access localcluster.Access // how clients connect
}

// As returns the same cluster for clients that connect in another way.
func (c *cluster) As(access localcluster.Access) *cluster {
	other := *c
	other.access = access
	return &other
}

// newCluster prepares nodes n1, n2 and so on without starting them. Each node gets args as extra
// flags.
func newCluster(t *testing.T, size int, args ...string) *cluster {
	t.Helper()
	c := &cluster{t: t}
	dir := t.TempDir()
	var err error
	c.log, err = os.Create(filepath.Join(dir, "clients.log"))
	c.check(err)
	for i := range size {
		flags := append([]string{"--bootstrap-expect", strconv.Itoa(size), "--disk-timeout", minTimeout.String()}, args...)
		c.nodes = append(c.nodes, newNode(t, "n"+strconv.Itoa(i+1), flags))
	}
	c.Readdress()
	t.Cleanup(c.cleanup)
	return c
}

// startCluster starts a cluster and waits until every node is ready.
func startCluster(t *testing.T, size int, args ...string) *cluster {
	t.Helper()
	c := newCluster(t, size, args...)
	c.Start(c.nodes...)
	c.Ready()
	return c
}

func (c *cluster) cleanup() {
	for _, n := range c.nodes {
		n.Kill()
	}
	if !c.t.Failed() && !*logsFlag {
		return
	}
	for _, n := range c.nodes {
		proctest.PrintLog(c.t, &n.process)
	}
	log, _ := os.ReadFile(c.log.Name())
	c.t.Logf("log of the clients:\n%s", log)
	c.log.Close()
}

// Readdress gives every node new ports. All nodes must be stopped.
func (c *cluster) Readdress() {
	c.t.Helper()
	var join []string
	for _, n := range c.nodes {
		n.addr = freshAddresses(c.t)
		join = append(join, n.addr.gossip)
	}
	for _, n := range c.nodes {
		n.join = nil
		if len(c.nodes) > 1 {
			n.join = join
		}
	}
}

// Start starts nodes in the order given.
func (c *cluster) Start(nodes ...*node) {
	c.t.Helper()
	for _, n := range nodes {
		n.Start()
	}
}

// Ready waits until all running nodes are ready.
func (c *cluster) Ready() {
	c.t.Helper()
	for _, n := range c.running() {
		n.Ready()
	}
}

func (c *cluster) running() []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return !n.Running() })
}

// Servers returns the native addresses of all nodes.
func (c *cluster) Servers() (list []string) {
	for _, n := range c.nodes {
		list = append(list, n.addr.native)
	}
	return list
}

// Leader waits until a node is ready and reports itself as the leader, and returns that node.
func (c *cluster) Leader() (leader *node) {
	c.t.Helper()
	await(c.t, time.Minute, "a leader", func() error {
		var last error
		for _, n := range c.running() {
			s, err := n.Status()
			if err == nil && s.Leader != n.id {
				err = fmt.Errorf("%s reports %q as the leader", n.id, s.Leader)
			}
			if err == nil {
				_, err = n.get("/healthz/ready")
			}
			if err == nil {
				leader = n
				return nil
			}
			last = err
		}
		return last
	})
	return leader
}

// Followers returns the running nodes other than the leader.
func (c *cluster) Followers() []*node {
	c.t.Helper()
	leader := c.Leader()
	return slices.DeleteFunc(c.running(), func(n *node) bool { return n == leader })
}

// AwaitConverged waits until all members have applied the same index, and returns the cluster
// status. It fails the test if their state hashes differ. Clients must be idle meanwhile.
func (c *cluster) AwaitConverged() (s native.ClusterStatus) {
	c.t.Helper()
	leader := c.Leader()
	await(c.t, 30*time.Second, "the same index and state hash on every node", func() error {
		var err error
		if s, err = leader.Status(); err != nil {
			return err
		}
		if len(s.Members) != len(c.nodes) {
			return fmt.Errorf("%d members: %+v", len(s.Members), s.Members)
		}
		first := s.Members[0]
		for _, m := range s.Members {
			if m.StateHashIndex != first.StateHashIndex || m.StateHashIndex == 0 || m.State == native.StateNonvoter {
				return fmt.Errorf("%s is %s at %d, %s is %s at %d", first.ID, first.State, first.StateHashIndex, m.ID, m.State, m.StateHashIndex)
			}
			if m.StateHash != first.StateHash {
				c.t.Fatalf("state hashes differ at index %d: %s has %s, %s has %s", m.StateHashIndex, first.ID, first.StateHash, m.ID, m.StateHash)
			}
		}
		return nil
	})
	return s
}

// options returns how a native client reaches the cluster and logs in.
func (c *cluster) options() []client.Option {
	options := c.access.Options()
	if h := c.nodes[0].host; h.network != nil {
		options = append(options, client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return h.dial(ctx, "tcp", address)
		}))
	}
	return options
}

// Dial connects a client, which is closed when the test ends.
func (c *cluster) Dial(options ...client.Option) *client.Connection {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	log := slog.New(slog.NewTextHandler(c.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	conn, err := client.Dial(ctx, c.Servers(), append(append(c.options(), options...), client.WithLogger(log))...)
	if err != nil {
		c.t.Fatalf("dial: %v", err)
	}
	c.t.Cleanup(func() {
		ended, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = conn.Close(ended)
	})
	return conn
}

// Channel connects a client and opens a channel.
func (c *cluster) Channel(options ...client.Option) *client.Channel {
	c.t.Helper()
	ch, err := c.Dial(options...).Channel(c.t.Context())
	c.check(err)
	return ch
}

// Declare declares durable queues.
func (c *cluster) Declare(queues ...string) {
	c.t.Helper()
	ch := c.Channel()
	for _, q := range queues {
		_, err := ch.DeclareQueue(c.t.Context(), client.Queue{Name: q, Durable: true})
		c.check(err)
	}
}

// Depth returns the number of ready messages in a queue.
func (c *cluster) Depth(queue string) uint64 {
	c.t.Helper()
	s, err := c.Channel().DeclareQueue(c.t.Context(), client.Queue{Name: queue, Passive: true})
	c.check(err)
	return s.Messages
}

func (c *cluster) check(err error) {
	c.t.Helper()
	proctest.Must(c.t, err)
}
