package systems

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/bench"
)

// Size is the number of nodes in each cluster of a comparison.
const Size = 3

// startTimeout bounds the wait for a cluster to become ready.
const startTimeout = 2 * time.Minute

// System is a broker configuration that can be started as a cluster.
type System struct {
	Name   string
	Delays Delays
	start  func(context.Context, Delays) (*Cluster, error)
}

// Start starts a cluster and waits until it is ready.
func (s System) Start(ctx context.Context) (*Cluster, error) { return s.start(ctx, s.Delays) }

// Cluster is a running System. Only its Protocol may be used concurrently.
type Cluster struct {
	Protocol bench.Protocol
	AMQP     []string // each node's AMQP URL, if Protocol is AMQP
	HTTP     []string // each node's HTTP address, for Warren
	MQTT     []string // each node's MQTT address, if it has one
	STOMP    []string // likewise
	Version  string   // for RabbitMQ

	delays    Delays
	stopLinks []func()

	dir     string
	nodes   []*localcluster.Process
	helpers []*localcluster.Process // supporting processes, stopped after the nodes
	leader  func(ctx context.Context, queue string) (*localcluster.Process, error)
	// whole waits until all nodes replicate a queue. It is nil for NATS.
	whole func(ctx context.Context, queue string) error
	// caughtUp waits until a node that has just started has all of a queue. It is nil for NATS.
	caughtUp func(ctx context.Context, node int, queue string) error
}

// newCluster creates an empty cluster and its temporary directory.
func newCluster(name string, delays Delays) (*Cluster, error) {
	dir, err := os.MkdirTemp("", "warren-bench-"+name+"-")
	return &Cluster{dir: dir, delays: delays}, err
}

// newProcess creates a working directory with the given files and returns a process, not yet
// started, that runs in it.
func (c *Cluster) newProcess(name, path string, args, env []string, files map[string]string) (*localcluster.Process, error) {
	p := &localcluster.Process{Name: name, Path: path, Args: args, Env: env, Dir: filepath.Join(c.dir, name)}
	c.delayFsyncs(p)
	if err := os.Mkdir(p.Dir, 0o755); err != nil {
		return nil, err
	}
	for file, text := range files {
		if err := os.WriteFile(filepath.Join(p.Dir, file), []byte(text), 0o600); err != nil {
			return nil, err
		}
	}
	return p, nil
}

// Processes returns the process IDs of the running nodes.
func (c *Cluster) Processes() []int {
	var pids []int
	for _, p := range c.nodes {
		if pid := p.PID(); pid != 0 {
			pids = append(pids, pid)
		}
	}
	return pids
}

// Dir returns the directory that holds a node's files.
func (c *Cluster) Dir(node int) string { return c.nodes[node].Dir }

// Leader finds the node that leads a queue and returns a function that kills it with SIGKILL.
func (c *Cluster) Leader(ctx context.Context, queue string) (kill func() error, err error) {
	node, err := c.LeaderNode(ctx, queue)
	if err != nil {
		return nil, err
	}
	return func() error { return c.Kill(node) }, nil
}

// LeaderNode returns the index of the node that leads a queue.
func (c *Cluster) LeaderNode(ctx context.Context, queue string) (int, error) {
	p, err := c.leader(ctx, queue)
	if err != nil {
		return 0, fmt.Errorf("find the leader of %s: %w", queue, err)
	}
	return slices.Index(c.nodes, p), nil
}

// Kill kills a node with SIGKILL and waits for it to exit.
func (c *Cluster) Kill(node int) error { return c.nodes[node].Kill() }

// StopNode stops a node gracefully.
func (c *Cluster) StopNode(node int) { localcluster.Stop(c.nodes[node]) }

// CatchUp implements bench.DayCluster.
func (c *Cluster) CatchUp(ctx context.Context, node int, queue string) error {
	if c.caughtUp == nil {
		return errors.ErrUnsupported
	}
	if err := c.nodes[node].Start(); err != nil {
		return err
	}
	return c.caughtUp(ctx, node, queue)
}

// Recover starts the nodes that were killed, and waits until all nodes replicate a queue.
func (c *Cluster) Recover(ctx context.Context, queue string) error {
	if c.whole == nil {
		return errors.ErrUnsupported
	}
	for _, p := range c.nodes {
		if !p.Running() {
			if err := p.Start(); err != nil {
				return err
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	return c.whole(ctx, queue)
}

func (c *Cluster) find(name string) (*localcluster.Process, error) {
	for _, p := range c.nodes {
		if p.Name == name {
			return p, nil
		}
	}
	return nil, fmt.Errorf("unknown node %q", name)
}

// Restart stops all nodes gracefully and starts them again, without waiting for them to become
// ready.
func (c *Cluster) Restart() (stopped time.Time, err error) {
	localcluster.Stop(c.nodes...)
	stopped = time.Now()
	for _, p := range c.nodes {
		err = errors.Join(err, p.Start())
	}
	return stopped, err
}

// Stop kills all processes and removes the cluster's directory.
func (c *Cluster) Stop() {
	for _, p := range slices.Concat(c.nodes, c.helpers) {
		_ = p.Kill() // fails if the process is not running
	}
	for _, stop := range c.stopLinks {
		stop()
	}
	_ = os.RemoveAll(c.dir)
}

// awaitListening waits until a started process accepts connections at an address.
func awaitListening(ctx context.Context, p *localcluster.Process, address string) error {
	var dialer net.Dialer
	for {
		conn, err := dialer.DialContext(ctx, "tcp", address)
		if err == nil {
			return conn.Close()
		}
		if p.Ended() {
			return p.ExitError()
		}
		if !poll.Sleep(ctx, 50*time.Millisecond) {
			return fmt.Errorf("%s is not listening on %s: %w", p.Name, address, err)
		}
	}
}

// findProgram returns the first executable that exists. Each name is a path or is looked up in
// PATH.
func findProgram(names ...string) (string, bool) {
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return path, true
		}
	}
	return "", false
}
