package cluster

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/goleak"

	"github.com/warrenmq/warren/cluster/loopback"
)

// testTimeout bounds every wait in these tests. It is generous, because a busy machine may be slow.
const testTimeout = time.Minute

func TestMain(m *testing.M) {
	// These tests mostly wait, so run more of them in parallel. The command line overrides this.
	_ = flag.Set("test.parallel", "6")
	// memberlist's Shutdown does not wait for a probe in flight, which ends within seconds.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"))
}

// linesFSM is a state machine that records its entries.
type linesFSM struct {
	mu    sync.Mutex
	lines []string
	index uint64
}

func (f *linesFSM) Apply(l *raft.Log) any {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lines, f.index = append(f.lines, string(l.Data)), l.Index
	return nil
}

func (f *linesFSM) all() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.lines)
}

func (f *linesFSM) Snapshot() (raft.FSMSnapshot, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return &linesSnapshot{slices.Clone(f.lines), f.index}, nil
}

func (f *linesFSM) Restore(r io.ReadCloser) error {
	defer r.Close()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lines = nil
	in := bufio.NewReader(r) // Fscanln would otherwise read byte by byte
	if _, err := fmt.Fscanln(in, &f.index); err != nil {
		return err
	}
	for {
		var s string
		if _, err := fmt.Fscanln(in, &s); err != nil {
			return nil
		}
		f.lines = append(f.lines, s)
	}
}

func (f *linesFSM) report() Report {
	f.mu.Lock()
	defer f.mu.Unlock()
	return Report{AppliedIndex: f.index}
}

type linesSnapshot struct {
	lines []string
	index uint64
}

func (s *linesSnapshot) Persist(sink raft.SnapshotSink) error {
	fmt.Fprintln(sink, s.index)
	for _, l := range s.lines {
		if _, err := fmt.Fprintln(sink, l); err != nil {
			return err
		}
	}
	return sink.Close()
}

func (s *linesSnapshot) Release() {}

type testNode struct {
	*Node
	fsm    *linesFSM
	config Config
}

// start opens a node that is closed when the test ends. Unless c sets them, the heartbeat and disk
// timeouts are long enough for a busy machine.
func start(t *testing.T, c Config) *testNode {
	t.Helper()
	f := &linesFSM{}
	if c.Timing == (Timing{}) {
		c.Timing.Heartbeat = time.Second
	}
	if c.DiskTimeout == 0 {
		c.DiskTimeout = testTimeout
	}
	c.FSM = f
	report := c.Report
	if report == nil {
		c.Report = f.report
	}
	if testing.Verbose() && c.Logger == nil {
		level := slog.LevelInfo
		if os.Getenv("DEBUG") != "" {
			level = slog.LevelDebug
		}
		c.Logger = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: level}))
	}
	n, err := Open(c)
	must(t, err)
	c.Report = report // a restart with this configuration must not report on the old state machine
	tn := &testNode{n, f, c}
	t.Cleanup(func() { tn.stop(t) })
	return tn
}

func (n *testNode) stop(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	if err := n.Close(ctx); err != nil {
		t.Errorf("close: %v", err)
	}
}

func eventually(t *testing.T, what string, cond func() bool) {
	t.Helper()
	for end := time.Now().Add(testTimeout); !cond(); {
		if time.Now().After(end) {
			t.Fatalf("timed out after %v waiting for %s", testTimeout, what)
		}
		<-time.After(2 * time.Millisecond)
	}
}

// propose proposes an entry and waits for its outcome.
func (n *testNode) propose(t *testing.T, entry string) error {
	t.Helper()
	done := make(chan error, 1)
	n.Propose([]byte(entry), func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-time.After(testTimeout):
		t.Fatalf("no outcome within %v", testTimeout)
		return nil
	}
}

func freeAddresses(t *testing.T, n int) []string {
	t.Helper()
	out, err := loopback.Addresses(n)
	must(t, err)
	return out
}

// threeConfigs configures three nodes for a parallel test that needs real sockets or gossip. Other
// tests use inVirtualTime. The long heartbeat keeps the leader in place on a busy machine.
func threeConfigs(t *testing.T) []Config {
	t.Parallel()
	gossip := freeAddresses(t, 3)
	var out []Config
	for i := range 3 {
		out = append(out, Config{NodeID: fmt.Sprintf("n%d", i+1), DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: gossip[i],
			BootstrapExpect: 3, Join: gossip, Version: "test", Timing: Timing{Heartbeat: 5 * time.Second, Lease: 5 * time.Second}})
	}
	return out
}

func startThree(t *testing.T, configs []Config) []*testNode {
	var out []*testNode
	for _, c := range configs {
		out = append(out, start(t, c))
	}
	return out
}

// leaderOf waits until all nodes follow one leader and have received the voter configuration,
// without which they could not elect a successor.
func leaderOf(t *testing.T, nodes []*testNode) (leader *testNode) {
	t.Helper()
	eventually(t, "all nodes to follow one leader", func() bool {
		leader = nil
		for _, n := range nodes {
			if n.Leadership().Local {
				leader = n
			}
		}
		return leader != nil && !slices.ContainsFunc(nodes, func(n *testNode) bool { return n.Leadership().Server != leader.server || len(n.Voters()) == 0 })
	})
	return leader
}

func TestOneNodeLeads(t *testing.T) {
	c := Config{NodeID: "solo", DataDir: t.TempDir(), RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0", BootstrapExpect: 1}
	n := start(t, c)
	eventually(t, "leadership", func() bool { return n.Leadership().Local })
	must(t, n.propose(t, "a"))
	if !n.LeaseValid() || n.VerifyLeader(t.Context()) != nil || n.Barrier(t.Context()) != nil {
		t.Error("a single-node leader cannot confirm its leadership")
	}
	id := n.ClusterID()
	n.stop(t)
	n = start(t, c)
	eventually(t, "leadership", func() bool { return n.Leadership().Local })
	if err := n.Barrier(t.Context()); err != nil || !slices.Equal(n.fsm.all(), []string{"a"}) || n.ClusterID() != id {
		t.Errorf("after the restart: entries %v, barrier error %v, cluster %s (want %s)", n.fsm.all(), err, n.ClusterID(), id)
	}
}

func TestThreeNodesElectProposeAndApply(t *testing.T) {
	nodes := startThree(t, threeConfigs(t))
	leader := leaderOf(t, nodes)
	for i := range 100 {
		must(t, leader.propose(t, fmt.Sprint(i)))
	}
	for _, n := range nodes {
		must(t, n.Barrier(t.Context()))
		if got := len(n.fsm.all()); got != 100 {
			t.Errorf("%s applied %d entries, want 100", n.static.NodeID, got)
		}
		if len(n.Members()) != 3 || len(n.Voters()) != 3 || n.ClusterID() != leader.ClusterID() {
			t.Errorf("got members %v, want three voters of one cluster", n.Members())
		}
	}
	if len(leader.Boots()) != 3 {
		t.Errorf("got boot IDs %v on the leader, want 3", leader.Boots())
	}
	for _, s := range leader.Status(t.Context()) {
		if !s.Reachable || s.AppliedIndex == 0 {
			t.Errorf("status of %s: %+v", s.NodeID, s)
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
