// Package systems starts clusters of Warren and of other brokers as child processes on loopback addresses, so that they can
// be measured side by side. Each keeps its data in a folder that goes when it is stopped.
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

	"github.com/warrenmq/warren/cmd/internal/bench"
	"github.com/warrenmq/warren/cmd/internal/localcluster"
)

// Size is how many nodes a cluster has that is compared with others.
const Size = 3

// startWithin bounds how long a cluster may take to serve.
const startWithin = 2 * time.Minute

// lastWords is how much of its output is shown of a program that did not start, in bytes.
const lastWords = 500

// System is a broker with its settings.
type System struct {
	Name  string
	Start func(ctx context.Context) (*Cluster, error)
}

// Cluster is a running one. Used by one goroutine, but for its protocol.
type Cluster struct {
	Protocol bench.Protocol

	dir    string
	nodes  []*localcluster.Process
	behind []*localcluster.Process // what the nodes need; ended after them
	leader func(ctx context.Context, queue string) (*localcluster.Process, error)
}

// newCluster makes the folder.
func newCluster(name string) (*Cluster, error) {
	dir, err := os.MkdirTemp("", "warren-bench-"+name+"-")
	return &Cluster{dir: dir}, err
}

// node plans a node with a folder of its own, in which files are written first.
func (c *Cluster) node(name, path string, args, env []string, files map[string]string) (*localcluster.Process, error) {
	p := &localcluster.Process{Name: name, Path: path, Args: args, Env: env, Dir: filepath.Join(c.dir, name)}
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

// Processes returns the numbers of the nodes' processes.
func (c *Cluster) Processes() []int {
	var pids []int
	for _, p := range c.nodes {
		if pid := p.PID(); pid != 0 {
			pids = append(pids, pid)
		}
	}
	return pids
}

// Leader finds the node that leads a queue, and returns what ends it as with kill -9.
func (c *Cluster) Leader(ctx context.Context, queue string) (kill func() error, err error) {
	p, err := c.leader(ctx, queue)
	if err != nil {
		return nil, fmt.Errorf("find the leader of %s: %w", queue, err)
	}
	return p.Kill, nil
}

func (c *Cluster) named(name string) (*localcluster.Process, error) {
	for _, p := range c.nodes {
		if p.Name == name {
			return p, nil
		}
	}
	return nil, fmt.Errorf("there is no node %q", name)
}

// Restart stops all nodes in order, and starts all of them at once. It does not wait until they serve.
func (c *Cluster) Restart() (stopped time.Time, err error) {
	localcluster.Stop(c.nodes...)
	stopped = time.Now()
	for _, p := range c.nodes {
		err = errors.Join(err, p.Start())
	}
	return stopped, err
}

// Stop ends everything at once, since nothing of it is kept, and removes the folder.
func (c *Cluster) Stop() {
	for _, p := range slices.Concat(c.nodes, c.behind) {
		_ = p.Kill() // or it does not run
	}
	_ = os.RemoveAll(c.dir)
}

// serving waits until a process that was started accepts connections at an address.
func serving(ctx context.Context, p *localcluster.Process, address string) error {
	again := time.NewTicker(50 * time.Millisecond)
	defer again.Stop()
	var dialer net.Dialer
	for {
		conn, err := dialer.DialContext(ctx, "tcp", address)
		if err == nil {
			return conn.Close()
		}
		if p.Ended() {
			said, _ := os.ReadFile(filepath.Join(p.Dir, "log"))
			return fmt.Errorf("%s has ended; its last words: %s", p.Name, said[max(0, len(said)-lastWords):])
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			return fmt.Errorf("%s does not serve %s: %w", p.Name, address, err)
		}
	}
}

// program finds the first of some programs: full paths, or names to look for in PATH.
func program(names ...string) (string, bool) {
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return path, true
		}
	}
	return "", false
}
