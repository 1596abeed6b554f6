package faults

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"regexp"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/broker/simulation"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/clustertest"
	"github.com/warrenmq/warren/cluster/stablestore"
	"github.com/warrenmq/warren/fsm/store/vfs/vfstest"
)

var (
	all      = flag.Bool("all", false, "try every fault instead of a sample")
	kindFlag = flag.Int("kind", -1, "try only faults of this kind, given as the number of a vfstest.Kind")
	verbose  = flag.Bool("nodelog", false, "print the node logs")
)

// Timeouts after which an operation counts as hung. Most tests spend them in virtual time.
const (
	startTimeout = 6 * time.Minute // for starting a node
	stepTimeout  = 6 * time.Minute // for a step of the script, and for stopping a node
)

// errHung is the error of an operation that did not return in time.
var errHung = errors.New("operation hung")

// machine is a simulated host with a disk and at most one node process.
type machine struct {
	disk   *vfstest.Disk
	stable *stablestore.Store
	net    *simulation.Net
	// snapshotBytes is the number of log bytes that triggers a snapshot. The same amount of log is
	// kept before the second-newest snapshot.
	snapshotBytes int64
	diskTimeout   time.Duration // 0 for the default
	process       *process
	goroutines    sync.WaitGroup // goroutines of the current and earlier processes
}

// process is one run of a node, from its start to its exit.
type process struct {
	*nodetest.Process
	network *simulation.Attachment
	fence   fence           // keeps a killed process from writing to the stable store
	down    <-chan struct{} // closed on power failure
	alive   context.Context // cancelled when the process exits or down is closed
}

func newMachine() *machine {
	return &machine{disk: vfstest.NewDisk(normalizePath), stable: stablestore.NewMem(), net: simulation.NewNet(1), snapshotBytes: 1 << 40}
}

var snapshotID = regexp.MustCompile(`/snapshots/\d+-\d+-\d+-\d+`)

// normalizePath replaces the ID in a snapshot's path, which contains a timestamp, with a constant.
func normalizePath(name string) string { return snapshotID.ReplaceAllString(name, "/snapshots/ID") }

// fencedStore is a stable store that ignores writes after its process has been killed.
type fencedStore struct {
	*stablestore.Store
	fence *fence
}

// fence stops the writes of a killed process. Closing it waits for the writes in progress.
type fence struct {
	mu     sync.RWMutex
	closed bool // guarded by mu
}

func (g *fence) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
}

// guard calls write unless the process has been killed. In that case it skips the write and reports
// success, because the Raft library panics on an error and the process is isolated anyway.
func (g *fence) guard(write func() error) error {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if g.closed {
		return nil
	}
	return write()
}

func (s *fencedStore) Set(key, value []byte) error {
	return s.fence.guard(func() error { return s.Store.Set(key, value) })
}

func (s *fencedStore) SetUint64(key []byte, value uint64) error {
	return s.fence.guard(func() error { return s.Store.SetUint64(key, value) })
}

func (s *fencedStore) Close() error { return nil }

func logger() *slog.Logger {
	var w io.Writer = io.Discard
	if *verbose {
		w = os.Stderr
	}
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// start starts a node. If it returns an error, no process is running.
func (m *machine) start() error {
	m.stable = m.stable.Reopen()
	files, down := m.disk.Start()
	p := &process{network: m.net.Attach("n1"), down: down}
	config := server.Config{
		Cluster: cluster.Config{NodeID: "n1", DataDir: "data", RaftAddr: "n1:5680", GossipAddr: "n1:5690", BootstrapExpect: 1,
			SegmentBytes: 8 << 10, SnapshotBytes: m.snapshotBytes, DiskTimeout: m.diskTimeout, Files: files, Network: p.network, Stable: &fencedStore{m.stable, &p.fence},
			Discovery: clustertest.NewDirectory().Join},
		NativeAddr: "n1:5670", Memory: server.Memory{Bodies: 2 << 10}, CollectRecords: 6, Logger: logger(), CloseWithin: 5 * time.Second,
		Broker: broker.Config{Anonymous: "any"},
	}
	timeout := time.AfterFunc(startTimeout, m.disk.Kill)
	var err error
	if p.Process, err = nodetest.Launch(config); err == nil {
		m.watch(p)
		m.process = p
	}
	if !timeout.Stop() {
		err = fmt.Errorf("start: %w", errors.Join(errHung, err))
	}
	if err != nil {
		m.kill()
		p.network.Kill()
	}
	return err
}

// watch sets p.alive, and adds the process to m.goroutines.
func (m *machine) watch(p *process) {
	alive, dead := context.WithCancel(context.Background())
	p.alive = alive
	m.goroutines.Go(func() {
		select {
		case <-p.Done():
		case <-p.down:
		}
		dead()
		<-p.Done()
	})
}

// kill terminates the process as kill -9 does.
func (m *machine) kill() {
	m.disk.Kill()
	if p := m.process; p != nil {
		p.fence.close()
		p.network.Kill()
		p.BeginStop()
		m.process = nil
	}
}

// shutdown stops the process gracefully.
func (m *machine) shutdown() error {
	p := m.process
	p.BeginStop()
	select {
	case <-p.Done():
		m.kill()
		return p.Wait()
	case <-time.After(stepTimeout):
		m.kill()
		return fmt.Errorf("stop: %w", errHung)
	}
}
