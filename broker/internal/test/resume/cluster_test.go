package resume

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/httpapi"
	"github.com/warrenmq/warren/broker/internal/test/testenv"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/broker/simulation"
	"github.com/warrenmq/warren/fsm"
)

var verbose = flag.Bool("log", false, "print the nodes' logs")

// A test names each node by its role in the coming failover.
type role int

const (
	oldLeader role = iota
	newLeader
	third
)

// failover is one way to change the leader, with the node that the client under test connects to.
type failover struct {
	name   string
	crash  bool // otherwise the leadership is transferred
	holder role
}

// failovers lists the cases in which the client's node survives. The first two are the sample.
var failovers = []failover{
	{"crash, holder on the third node", true, third},
	{"transfer, holder on the old leader", false, oldLeader},
	{"crash, holder on the new leader", true, newLeader},
	{"transfer, holder on the new leader", false, newLeader},
	{"transfer, holder on the third node", false, third},
}

// testCluster is three simulated nodes. Only the test's goroutine may use it.
type testCluster struct {
	*simulation.Cluster
	failover
	t     *testing.T
	nodes [simulation.Nodes]int // node numbers by role
}

// onEachFailover runs a test on a new cluster for each entry of failovers. The test connects with
// connect and changes the leader with failOver.
func onEachFailover(t *testing.T, test func(t *testing.T, c *testCluster), configure ...func(*server.Config)) {
	list := failovers
	if testenv.Sampled() {
		list = list[:2]
	}
	for _, f := range list {
		t.Run(f.name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				c.failover = f
				test(t, c)
			}, configure...)
		})
	}
}

// onCluster runs a parallel test in virtual time, on a new cluster whose connections are resumable.
// Its failover is the first entry of failovers.
func onCluster(t *testing.T, test func(t *testing.T, c *testCluster), configure ...func(*server.Config)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		log := slog.New(slog.DiscardHandler)
		if *verbose {
			log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
		}
		c := &testCluster{Cluster: simulation.NewCluster(1, log), failover: failovers[0], t: t}
		c.Configure = func(config *server.Config) {
			// A holder that installs a snapshot may lose its sessions, so snapshots are rare here.
			config.Cluster.SegmentBytes, config.Cluster.SnapshotBytes = 1<<20, 0
			for _, change := range configure {
				change(config)
			}
		}
		defer c.Wait()
		for i := range simulation.Nodes {
			c.start(i)
			defer c.Crash(i, 0)
		}
		c.awaitHealthy()
		test(t, c)
	})
}

func (c *testCluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *testCluster) start(node int) {
	c.t.Helper()
	c.check(c.Start(node))
}

// pass lets virtual time pass.
func (c *testCluster) pass(d time.Duration) { time.Sleep(d) }

// await waits for a condition for at most a minute of virtual time.
func (c *testCluster) await(what string, condition func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(time.Minute); !condition(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			c.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// leader returns the node that leads now.
func (c *testCluster) leader() *server.Server { return c.Server(c.Leader()) }

// awaitServing waits until the leader of the newest term serves clients.
func (c *testCluster) awaitServing() {
	c.t.Helper()
	c.await("a serving leader", func() bool { return c.Leader() >= 0 && c.leader().Broker().Where().Serving })
}

// awaitHealthy heals the network, restarts crashed nodes and waits until all have caught up. It then
// assigns the roles for the next failover.
func (c *testCluster) awaitHealthy() {
	c.t.Helper()
	c.Net.Heal()
	for i := range simulation.Nodes {
		c.start(i)
	}
	c.awaitServing()
	c.await("all nodes to be ready", func() bool {
		return !slices.ContainsFunc(c.Up(), func(i int) bool {
			s := c.Server(i)
			return s.Machine().FeatureLevel() != fsm.MaxFeatureLevel() || len(s.Node().Voters()) < simulation.Nodes ||
				!s.Node().CaughtUp()
		})
	})
	c.pass(100 * time.Millisecond)
	for r := range c.nodes {
		c.nodes[r] = (c.Leader() + r) % simulation.Nodes
	}
}

// host returns the network name of the node with a role.
func (c *testCluster) host(r role) string { return c.Names()[c.nodes[r]] }

// connect opens a connection to the failover's holder, and returns its channel 1.
func (c *testCluster) connect() *amqptest.Channel { return c.connectTo(c.holder) }

// connectTo opens a connection to the node with a role, and returns its channel 1. It returns after
// the session's record has had time to commit.
func (c *testCluster) connectTo(r role) *amqptest.Channel {
	c.t.Helper()
	return c.connectWith(r, amqptest.Options{})
}

// connectCelery is connect for a client that learns of a consumer timeout by basic.cancel.
func (c *testCluster) connectCelery() *amqptest.Channel {
	c.t.Helper()
	return c.connectWith(c.holder, amqptest.Options{Product: "py-amqp"})
}

func (c *testCluster) connectWith(r role, o amqptest.Options) *amqptest.Channel {
	c.t.Helper()
	socket, err := c.DialAMQP(c.t.Context(), "client", c.nodes[r])
	c.check(err)
	conn := amqptest.On(c.t, socket)
	conn.Open(o)
	ch := conn.Channel(1)
	c.pass(50 * time.Millisecond)
	return ch
}

// operate opens an operator's session on the current leader. The caller closes it.
func (c *testCluster) operate() *broker.Session {
	c.t.Helper()
	s, err := c.leader().Broker().Operate(broker.Client{User: "operator"}, "/")
	c.check(err)
	return s
}

// cut blocks the traffic from one node to others, in that direction only. Net.Heal delivers it.
func (c *testCluster) cut(from role, to ...role) {
	for _, r := range to {
		c.Net.Cut(c.host(from), c.host(r))
	}
}

// isolate cuts a node off from the other two, but not from clients.
func (c *testCluster) isolate(r role) {
	for other := range role(simulation.Nodes) {
		if other != r {
			c.cut(r, other)
			c.cut(other, r)
		}
	}
}

// failOver makes the node newLeader the leader, by the test's kind of failover, and waits until it
// serves. The roles stay as they are until awaitHealthy is called.
func (c *testCluster) failOver() {
	c.t.Helper()
	if c.crash {
		c.favour()
		c.crashLeader()
	} else {
		c.transferTo(newLeader)
	}
	c.awaitServing()
}

// favour makes the node newLeader win the election after a crash. It cuts the path from the leader
// to the third node and writes an entry, which takes at most 20 ms.
func (c *testCluster) favour() {
	c.t.Helper()
	c.cut(oldLeader, third)
	s := c.operate()
	defer s.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), 20*time.Millisecond)
	defer cancel()
	// This fails if the test has cut the path to newLeader too.
	_ = s.DeclareExchange(ctx, broker.Exchange{Name: fmt.Sprint("favour", time.Now().UnixNano()), Kind: "direct"})
}

// crashLeader crashes the node oldLeader, heals the network and waits until another node is
// elected. Whatever oldLeader has sent over a cut path is lost.
func (c *testCluster) crashLeader() {
	c.t.Helper()
	c.Crash(c.nodes[oldLeader], 0)
	c.Net.Heal()
	c.await("an election", func() bool { return c.Leader() >= 0 })
}

// transferTo transfers the leadership to the node with a role.
func (c *testCluster) transferTo(r role) {
	c.t.Helper()
	url := "http://" + c.Names()[c.Leader()] + ":15672" + httpapi.TransferLeaderPath
	request, err := http.NewRequest(http.MethodPost, url, strings.NewReader(`{"node": "`+c.host(r)+`"}`))
	c.check(err)
	request.SetBasicAuth("guest", "guest")
	request.Header.Set("Content-Type", "application/json")
	transport := &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return c.Net.Attach("operator").Dial(ctx, address)
		}}
	response, err := transport.RoundTrip(request)
	c.check(err)
	defer response.Body.Close()
	if body, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
		c.t.Fatalf("the transfer failed: %s: %s", response.Status, body)
	}
}
