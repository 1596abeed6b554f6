package simulation

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/stablestore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// dataDir is the data directory on each simulated machine.
const dataDir = "data"

// amqpPort is the suffix of each node's AMQP address.
const amqpPort = ":5672"

// Nodes is the size of the cluster.
const Nodes = 3

// These sizes are small enough for snapshots, compaction and segment rotation to occur in a short
// run.
const (
	segmentBytes   = 64 << 10
	snapshotBytes  = 48 << 10
	collectRecords = 50
	bodyMemory     = 16 << 10
)

// entryBytes lists the log entry size limits that a seed chooses from; 0 is the default. The small
// limits exercise pipelining: only full entries are pipelined, and the workload never fills an
// entry of the default size.
var entryBytes = [...]int{0, 256, 1024}

// syncTimes are the nodes' fsync latencies. They differ so that the leader may have the slowest
// disk.
var syncTimes = [Nodes]time.Duration{200 * time.Microsecond, time.Millisecond, 5 * time.Millisecond}

// Cluster simulates three machines, each with a disk and at most one running node process. Nodes
// are numbered from 0. A Cluster is not safe for concurrent use.
type Cluster struct {
	Net        *Net
	Log        *slog.Logger
	LyingDisks bool                 // injected fault: fsync does nothing
	Configure  func(*server.Config) // if not nil, adjusts a node's configuration at each start
	Formed     func()               // if not nil, called by Run once the topology is declared

	// Harm, if not nil, replaces the random faults of [Run]. Afterwards, Run heals the network and
	// restarts any node that is down.
	Harm func(context.Context, *Nemesis)

	// failovers makes Run use only the clients whose sessions must survive leader changes, and faults
	// that mostly change the leader.
	failovers  bool
	nativeOnly bool      // makes Run start no AMQP clients
	mqtt       bool      // makes Run start MQTT clients beside the AMQP clients
	stream     bool      // does the same for the stream protocol
	alarms     bool      // the faults raise alarms
	traced     int       // the number of nodes on which a test runs traces: 0, 1 or Nodes
	events     io.Writer // if not nil, receives the event log of the history of Run

	committed *committedLog // if not nil, receives the entries that the nodes apply

	corrupted bool        // Rot has been called
	levelHeld atomic.Bool // a node has been started with a limit on the feature level

	clockWasWrong atomic.Bool // a fault has offset a wall clock

	machines [Nodes]*machine
	gossip   *gossip
	timeline *timeline
	rand     *rand.Rand
	entry    int            // log entry size limit, from entryBytes
	ended    sync.WaitGroup // counts the goroutines of all processes
}

// machine is the state of a node that survives a crash.
type machine struct {
	name    string
	disk    *vfs.Mem
	stable  *stablestore.Store
	port    int           // Raft port offset; may change across restarts
	sync    time.Duration // fsync latency of the log
	clock   atomic.Int64  // wall clock offset in nanoseconds
	process *process      // nil while the node is down
}

// process is one run of a node, from its start to its stop or crash.
type process struct {
	machine  *machine
	server   *server.Server
	gate     *gate
	network  *Attachment
	presence *presence
	stop     context.CancelFunc
	done     chan struct{} // closed when Run has returned
	err      error         // result of Run; set before done is closed
}

// NewCluster returns a cluster whose nodes are all down.
func NewCluster(seed uint64, log *slog.Logger) *Cluster {
	c := &Cluster{Net: NewNet(seed), Log: log, gossip: &gossip{present: map[*presence]cluster.Member{}},
		rand: rand.New(rand.NewPCG(seed, 2)), entry: entryBytes[seed/Nodes%uint64(len(entryBytes))]}
	c.timeline = c.Net.timeline
	for i := range c.machines {
		c.machines[i] = &machine{name: fmt.Sprintf("n%d", i+1), disk: vfs.NewMem(), stable: stablestore.NewMem(),
			sync: syncTimes[(seed+uint64(i))%Nodes]}
	}
	return c
}

// Start starts node i. It does nothing if the node is running.
func (c *Cluster) Start(i int) error {
	m := c.machines[i]
	if m.process != nil {
		return nil
	}
	m.stable = m.stable.Reopen()
	p := &process{machine: m, gate: newGate(), network: c.Net.Attach(m.name), done: make(chan struct{})}
	log := slog.New(logWatcher{c.Log.Handler(), c.timeline, m.name}).With("host", m.name)
	config := server.Config{
		Cluster: cluster.Config{NodeID: m.name, DataDir: dataDir, RaftAddr: fmt.Sprintf("%s:%d", m.name, 5680+m.port), GossipAddr: m.name + ":5690",
			BootstrapExpect: Nodes, SegmentBytes: segmentBytes, SnapshotBytes: snapshotBytes,
			Files: &files{FS: m.disk, gate: p.gate, skipSync: c.LyingDisks, sync: m.sync}, Network: p.network,
			Stable: &stable{Store: m.stable, gate: p.gate},
			Discovery: func(self cluster.Member) (cluster.Discovery, error) {
				var err error
				p.presence, err = c.gossip.join(self)
				return p.presence, err
			}},
		NativeAddr: m.name + ":5670", AMQPAddr: m.name + amqpPort, HTTPAddr: m.name + ":15672",
		Memory: server.Memory{Bodies: bodyMemory}, CollectRecords: collectRecords, Logger: log,
		Broker: broker.Config{EntryBytes: c.entry, Overlap: true, LoopbackUsers: []string{}, Anonymous: "any", StatusOpen: true,
			ClockError: func() time.Duration { return time.Duration(m.clock.Load()) }},
	}
	if c.mqtt {
		config.MQTT.Addr = m.name + mqttPort
	}
	if c.stream {
		config.Stream.Addr = m.name + streamPort
	}
	if c.Configure != nil {
		c.Configure(&config)
	}
	if config.Cluster.MaxFeatureLevel != nil {
		c.levelHeld.Store(true)
	}
	var err error
	if p.server, err = server.New(config); err != nil {
		return fmt.Errorf("start %s: %w", m.name, err)
	}
	m.process = p
	ctx, stop := context.WithCancel(context.Background())
	p.stop = stop
	c.timeline.started(p)
	c.ended.Go(func() { c.timeline.watch(p) })
	if log := c.committed; log != nil {
		c.ended.Go(func() { log.follow(ctx, p.server.Node()) })
	}
	c.ended.Go(func() {
		p.err = p.server.Run(ctx)
		close(p.done)
	})
	return nil
}

// Stop stops node i gracefully and waits for it to exit.
func (c *Cluster) Stop(i int) error {
	p := c.machines[i].process
	if p == nil {
		return nil
	}
	c.timeline.begin(down, p.machine.name, "")
	p.stop()
	<-p.done
	c.detach(p)
	return p.err
}

// Crash simulates a power failure of node i: the process is killed, and a random part of its
// unsynced writes is lost. If trip is positive, the process first continues for that many file
// operations, or at most a second.
func (c *Cluster) Crash(i int, trip int64) {
	p := c.machines[i].process
	if p == nil {
		return
	}
	c.timeline.begin(down, p.machine.name, "")
	if trip > 0 {
		p.gate.tripAfter(trip)
		select {
		case <-p.gate.off:
		case <-time.After(time.Second):
		}
	}
	p.gate.close()
	c.detach(p)
	p.machine.disk.Crash(c.rand)
}

// detach cuts a process off from its disk, the network and gossip. It does not wait for the
// process's goroutines to exit.
func (c *Cluster) detach(p *process) {
	p.gate.close()
	p.network.Kill()
	_ = p.presence.Close()
	p.stop()
	p.machine.process = nil
}

// FailSync makes the next fsync of node i's Raft log fail, which is fatal to the node. It does not
// affect snapshots, whose failure a node survives.
func (c *Cluster) FailSync(i int) {
	if p := c.machines[i].process; p != nil {
		c.timeline.begin(down, p.machine.name, "")
		p.gate.failing.Store(true)
	}
}

// Wipe replaces the disk of node i, which must be down, with an empty one.
func (c *Cluster) Wipe(i int) {
	c.machines[i].disk, c.machines[i].stable = vfs.NewMem(), stablestore.NewMem()
}

// Disk returns a node's disk.
func (c *Cluster) Disk(i int) *vfs.Mem { return c.machines[i].disk }

// Rot flips a random bit in a random file under dir, a subdirectory of node i's data directory.
// The node must be down. Rot returns the file and whether it corrupted one.
func (c *Cluster) Rot(i int, dir string) (file string, corrupted bool) {
	c.corrupted = true
	disk := c.machines[i].disk
	var files []string
	var walk func(dir string)
	walk = func(dir string) {
		names, _ := disk.ReadDir(dir)
		for _, name := range names {
			name = path.Join(dir, name)
			if info, err := disk.Stat(name); err == nil && info.IsDir() {
				walk(name)
			} else if err == nil && info.Size() > 0 {
				files = append(files, name)
			}
		}
	}
	walk(path.Join(dataDir, dir))
	if len(files) == 0 {
		return "", false
	}
	file = files[c.rand.IntN(len(files))]
	info, err := disk.Stat(file)
	if err != nil {
		return "", false
	}
	return file, vfs.FlipBit(disk, file, c.rand.Int64N(8*info.Size())) == nil
}

// Move changes the Raft address of node i, which must be down.
func (c *Cluster) Move(i int) { c.machines[i].port++ }

// Wait waits for the goroutines of all processes that were stopped or crashed.
func (c *Cluster) Wait() { c.ended.Wait() }

// Up returns the numbers of the running nodes.
func (c *Cluster) Up() []int {
	var up []int
	for i, m := range c.machines {
		if m.process != nil {
			up = append(up, i)
		}
	}
	return up
}

// Leader returns the number of the node that claims leadership in the highest term, or -1 if no
// node does.
func (c *Cluster) Leader() int {
	leader, term := -1, uint64(0)
	for _, i := range c.Up() {
		if l := c.Server(i).Node().Leadership(); l.Local && l.Term > term {
			leader, term = i, l.Term
		}
	}
	return leader
}

// Server returns the server of node i, which must be running.
func (c *Cluster) Server(i int) *server.Server { return c.machines[i].process.server }

// Ended reports whether node i has exited without being stopped or crashed, and with which error.
func (c *Cluster) Ended(i int) (err error, ended bool) {
	p := c.machines[i].process
	if p == nil {
		return nil, false
	}
	select {
	case <-p.done:
		return p.err, true
	default:
		return nil, false
	}
}

// Names returns the nodes' host names.
func (c *Cluster) Names() []string {
	var names []string
	for _, m := range c.machines {
		names = append(names, m.name)
	}
	return names
}

// Addresses returns the nodes' native addresses.
func (c *Cluster) Addresses() []string {
	var addresses []string
	for _, m := range c.machines {
		addresses = append(addresses, m.name+":5670")
	}
	return addresses
}

// DialAMQP connects a client host to the AMQP listener of node i. Unlike the other methods, it is
// safe for concurrent use.
func (c *Cluster) DialAMQP(ctx context.Context, host string, i int) (net.Conn, error) {
	return c.Net.Attach(host).Dial(ctx, c.machines[i].name+amqpPort)
}
