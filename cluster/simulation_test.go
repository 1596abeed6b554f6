package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/vmihailenco/msgpack/v5"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/clustertest"
	"github.com/warrenmq/warren/cluster/stablestore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// consumed begins an entry that leaves no state.
const consumed = "consumed "

// recordingFSM is a state machine that records its entries and the last index.
type recordingFSM struct {
	mu      sync.Mutex
	entries []string
	index   uint64

	snapshotErr error // returned by Snapshot
}

func (t *recordingFSM) Apply(l *raft.Log) any {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.index = l.Index; !bytes.HasPrefix(l.Data, []byte(consumed)) {
		t.entries = append(t.entries, string(l.Data))
	}
	return nil
}

func (t *recordingFSM) report() cluster.Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	return cluster.Report{AppliedIndex: t.index}
}

func (t *recordingFSM) all() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.entries)
}

func (t *recordingFSM) Snapshot() (raft.FSMSnapshot, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return &recordingSnapshot{Index: t.index, Entries: slices.Clone(t.entries)}, t.snapshotErr
}

func (t *recordingFSM) Restore(r io.ReadCloser) error {
	var s recordingSnapshot
	if err := errors.Join(msgpack.NewDecoder(r).Decode(&s), r.Close()); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.entries, t.index = s.Entries, s.Index
	return nil
}

type recordingSnapshot struct {
	Index   uint64
	Entries []string
}

func (s *recordingSnapshot) Persist(sink raft.SnapshotSink) error {
	return errors.Join(msgpack.NewEncoder(sink).Encode(s), sink.Close())
}

func (s *recordingSnapshot) Release() {}

// machine is a simulated machine: its durable storage and the node running on it.
type machine struct {
	name      string
	disk      *vfs.Mem
	stable    *stablestore.Store
	node      *cluster.Node
	fsm       *recordingFSM
	changes   changeLog
	syncGate  atomic.Pointer[chan struct{}] // if set, log fsyncs block until it is closed
	syncDelay atomic.Int64                  // duration of each log fsync, in nanoseconds
	voteDelay atomic.Int64                  // duration of each term or vote write, in nanoseconds
	crashed   atomic.Bool
	diskFree  atomic.Uint64 // the free bytes that the node sees; 0 for unknown
	inbound   atomic.Int64  // bytes per second on each connection to this machine; 0 for no limit
}

// files returns the machine's disk with the configured delays.
func (m *machine) files() vfs.FS {
	return vfs.Hook(m.disk, func(op vfs.Op, name string, size int, call func(int) error) error {
		if held := m.syncGate.Load(); held != nil && op == vfs.OpSync && strings.Contains(name, "/log/seg-") {
			<-*held
		}
		if slow := m.syncDelay.Load(); slow > 0 && (op == vfs.OpSync && strings.Contains(name, "/log/seg-") || op == vfs.OpSyncDir && strings.HasSuffix(name, "/log")) {
			time.Sleep(time.Duration(slow))
		}
		return call(size)
	})
}

func (m *machine) free() (uint64, error) {
	if free := m.diskFree.Load(); free > 0 {
		return free, nil
	}
	return 0, errors.ErrUnsupported
}

// crashingNetwork keeps a crashed node from transferring its leadership while it is closed.
type crashingNetwork struct {
	cluster.Network
	crashed *atomic.Bool
}

func (n crashingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	if n.crashed.Load() {
		return nil, net.ErrClosed
	}
	return n.Network.Dial(ctx, address)
}

// limitedNetwork applies machine.inbound.
type limitedNetwork struct {
	cluster.Network
	machines []*machine
}

func (n limitedNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, address)
	for _, m := range n.machines {
		if err == nil && m.inbound.Load() > 0 && strings.HasPrefix(address, m.name+":") {
			conn = limitedConn{conn, &m.inbound}
		}
	}
	return conn, err
}

type limitedConn struct {
	net.Conn
	rate *atomic.Int64
}

func (c limitedConn) Write(b []byte) (int, error) {
	<-time.After(time.Duration(len(b)) * time.Second / time.Duration(c.rate.Load()))
	return c.Conn.Write(b)
}

type simulation struct {
	t             *testing.T
	snapshotBytes int64 // Config.SnapshotBytes; 0 for the default
	size          int   // number of machines
	net           *clustertest.Network
	dir           *clustertest.Directory
	machines      []*machine
}

func newSimulation(t *testing.T) *simulation { return newSimulationOf(t, 3, 0) }

// simulatedRate is the simulation's Config.SnapshotRate.
const simulatedRate = 1 << 20

// newSimulationOf starts size nodes that take a snapshot every snapshotBytes of log.
func newSimulationOf(t *testing.T, size int, snapshotBytes int64) *simulation {
	s := &simulation{t: t, snapshotBytes: snapshotBytes, size: size, net: clustertest.NewNetwork(), dir: clustertest.NewDirectory()}
	for i := range size {
		m := &machine{name: fmt.Sprintf("n%d", i+1), disk: vfs.NewMem(), stable: stablestore.NewMem()}
		s.machines = append(s.machines, m)
	}
	for _, m := range s.machines {
		s.start(m)
	}
	return s
}

func (s *simulation) start(m *machine) {
	m.crashed.Store(false)
	m.fsm = &recordingFSM{}
	m.stable = m.stable.Reopen()
	var err error
	m.node, err = cluster.Open(cluster.Config{NodeID: m.name, DataDir: "/data", RaftAddr: m.name + ":0", BootstrapExpect: s.size, Files: m.files(), Stable: slowStable{m.stable, &m.voteDelay},
		Network: crashingNetwork{limitedNetwork{s.net.Machine(m.name), s.machines}, &m.crashed}, Discovery: s.dir.Join, FSM: m.fsm, Report: m.fsm.report, SegmentBytes: 64 << 10, SnapshotBytes: s.snapshotBytes, SnapshotRate: simulatedRate,
		DiskFree: m.free, Logger: slog.New(&m.changes)})
	if err != nil {
		s.t.Fatal(err)
	}
}

// crash simulates a power failure: the process ends and unsynced writes are lost.
func (s *simulation) crash(m *machine) {
	m.crashed.Store(true)
	s.net.Kill(m.name)
	m.disk.Crash(nil)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_ = m.node.Close(ctx)
	m.node = nil
}

func (s *simulation) names() (out []string) {
	for _, m := range s.machines {
		out = append(out, m.name)
	}
	return out
}

func (s *simulation) leader() *machine {
	for end := time.Now().Add(time.Minute); time.Now().Before(end); <-time.After(10 * time.Millisecond) {
		for _, m := range s.machines {
			if m.node != nil && m.node.Leadership().Local && m.node.LeaseValid() {
				return m
			}
		}
	}
	s.t.Fatal("no leader within a virtual minute")
	return nil
}

// put proposes an entry and waits up to one virtual second for the outcome.
func (s *simulation) put(m *machine, entry string) error {
	done := make(chan error, 1)
	m.node.Propose([]byte(entry), func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-time.After(time.Second):
		return cluster.ErrOutcomeUnknown
	}
}

func (s *simulation) close() {
	s.net.Heal()
	for _, m := range s.machines {
		if m.node != nil {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			if err := m.node.Close(ctx); err != nil {
				s.t.Errorf("close %s: %v", m.name, err)
			}
			cancel()
		}
	}
}

// After random partitions and crashes, all nodes hold every committed entry in the same order.
func TestSeededPartitionsAndCrashesLoseNothingCommitted(t *testing.T) {
	seeds := scaled(2, 8)
	if testing.Short() {
		seeds = 2
	}
	for seed := range seeds {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { partitions(t, uint64(seed)) })
		})
	}
}

func partitions(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 1))
	s := newSimulation(t)
	defer s.close()
	var committed []string
	lost := map[string]bool{}
	for round := range 12 {
		leader := s.leader()
		for i := range 5 {
			entry := fmt.Sprintf("%d.%d", round, i)
			if err := s.put(leader, entry); err == nil {
				committed = append(committed, entry)
			} else {
				lost[entry] = true
			}
		}
		victim := s.machines[r.IntN(3)]
		switch r.IntN(3) {
		case 0:
			s.net.Isolate(victim.name, s.names()...)
		case 1:
			victim = leader
			s.net.Isolate(leader.name, s.names()...)
			if err := s.put(leader, fmt.Sprintf("%d.cut", round)); err == nil {
				t.Errorf("seed %d: a leader without a majority committed an entry", seed)
			}
		case 2:
			s.crash(victim)
		}
		<-time.After(time.Duration(r.IntN(4000)) * time.Millisecond)
		s.net.Heal()
		if victim.node == nil {
			s.start(victim)
		}
	}
	s.leader()
	for _, m := range s.machines {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		if err := m.node.Barrier(ctx); err != nil {
			t.Fatalf("seed %d: %s: %v", seed, m.name, err)
		}
		cancel()
		all := m.fsm.all()
		for _, e := range committed {
			if !slices.Contains(all, e) {
				t.Errorf("seed %d: %s lost %s", seed, m.name, e)
			}
		}
		if first := s.machines[0].fsm.all(); !slices.Equal(all[:min(len(all), len(first))], first[:min(len(all), len(first))]) {
			t.Errorf("seed %d: %s applied the entries in a different order", seed, m.name)
		}
	}
	if len(committed) < 20 {
		t.Errorf("seed %d: only %d entries were committed", seed, len(committed))
	}
}

// A partitioned leader must stop acting as leader within its lease timeout.
func TestRule10LeaderWithoutMajorityLosesLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t)
		defer s.close()
		leader := s.leader()
		s.net.Isolate(leader.name, s.names()...)
		<-time.After(450 * time.Millisecond)
		if leader.node.LeaseValid() {
			t.Error("the lease is still valid without a majority")
		}
		<-time.After(time.Second)
		if leader.node.Leadership().Local {
			t.Error("the partitioned node still reports itself as leader")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if leader.node.VerifyLeader(ctx) == nil {
			t.Error("VerifyLeader succeeded without a majority")
		}
	})
}

// Each term must be reported as a separate leadership. Raft's LeaderCh keeps only one value, so it
// would hide a leadership that was lost and regained.
func TestRule01EachTermIsSeparateLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t)
		defer s.close()
		seen := map[uint64]string{}
		for range 5 {
			leader := s.leader()
			l := leader.node.Leadership()
			if other, known := seen[l.Term]; known && other != leader.name {
				t.Errorf("term %d had two leaders, %s and %s", l.Term, other, leader.name)
			}
			seen[l.Term] = leader.name
			changed := leader.node.LeadershipChanged()
			s.net.Isolate(leader.name, s.names()...)
			<-changed
			if leader.node.Leadership() == l {
				t.Error("LeadershipChanged fired without a change")
			}
			<-time.After(2 * time.Second)
			s.net.Heal()
		}
		if len(seen) < 5 {
			t.Errorf("got %d terms, want at least 5", len(seen))
		}
	})
}

// The power fails during the bootstrap. Raft writes a term before the first entry, and would treat
// that term as existing state that forbids another bootstrap.
func TestRule23BootstrapSurvivesCrash(t *testing.T) {
	for range 60 {
		synctest.Test(t, func(t *testing.T) {
			s := newSimulation(t)
			defer s.close()
			for _, m := range s.machines {
				s.crash(m)
			}
			for _, m := range s.machines {
				s.start(m)
			}
			s.leader()
		})
	}
}

func TestSingleNodeLeadsImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulationOf(t, 1, 0)
		defer s.close()
		for range 2 {
			began := time.Now()
			leader := s.leader()
			if took := time.Since(began); took > 400*time.Millisecond {
				t.Errorf("the election took %v, want at most 400ms", took)
			}
			s.crash(leader)
			s.start(leader)
		}
	})
}

// When all nodes start together, they elect a leader without waiting for the heartbeat timeout.
func TestRule22SimultaneousStartElectsImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t)
		defer s.close()
		began := time.Now()
		leader := s.leader()
		if took := time.Since(began); took > 400*time.Millisecond {
			t.Errorf("the first election took %v, want at most 400ms", took)
		}
		if err := s.put(leader, "a"); err != nil {
			t.Fatal(err)
		}
		// Two nodes may become candidates at the same moment and split the vote, which costs a
		// heartbeat timeout. That is unlikely to happen three times in a row.
		took := time.Hour
		for try := 0; try < 3 && took > 400*time.Millisecond; try++ {
			for _, m := range s.machines {
				s.crash(m)
			}
			for _, m := range s.machines {
				s.start(m)
			}
			began = time.Now()
			leader = s.leader()
			took = time.Since(began)
		}
		if took > 400*time.Millisecond {
			t.Errorf("the election took %v on the third try, want at most 400ms", took)
		}
		if err := leader.node.Barrier(t.Context()); err != nil || !slices.Equal(leader.fsm.all(), []string{"a"}) {
			t.Errorf("got entries %v, barrier error %v; want [a]", leader.fsm.all(), err)
		}
	})
}

// Only a refused dial proves that the leader's process has exited. A timeout does not.
func TestRule21PartitionedLeaderIsReplacedOnlyByTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSimulation(t)
		defer s.close()
		leader := s.leader()
		term := leader.node.Leadership().Term
		s.net.Isolate(leader.name, s.names()...)
		<-time.After(450 * time.Millisecond)
		for _, m := range s.machines {
			if l := m.node.Leadership(); m != leader && l.Term != term {
				t.Errorf("%s moved to term %d before the heartbeat timeout", m.name, l.Term)
			}
		}
		<-time.After(2 * time.Second)
		if next := s.leader(); next == leader {
			t.Error("no other node became leader")
		}
	})
}
