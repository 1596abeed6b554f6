package localcluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/protocol/native"
)

// formTimeout bounds the wait for all nodes to join and catch up.
const formTimeout = 60 * time.Second

// Nodes is a local cluster. It is not safe for concurrent use.
type Nodes struct {
	all []*node
}

type node struct {
	Process
	native, amqp string
}

// diskTimeout replaces the default --disk-timeout of 2 s. The nodes share one disk, so a stall
// would make all of them exit, and no service manager would restart them.
const diskTimeout = "30s"

// New configures a cluster of size nodes in dir, on free loopback ports, without starting it. flags
// are appended to each node's serve command.
func New(executable, dir string, size int, flags ...string) (*Nodes, error) {
	addresses, err := loopback.Addresses(5 * size)
	if err != nil {
		return nil, err
	}
	if dir, err = filepath.Abs(dir); err != nil { // each node has its own working directory
		return nil, err
	}
	address := func(i, kind int) string { return addresses[5*i+kind] }
	var join []string
	for i := range size {
		join = append(join, address(i, 4))
	}
	n := &Nodes{}
	for i := range size {
		id := fmt.Sprintf("n%d", i+1)
		nodeDir := filepath.Join(dir, id)
		if err := os.MkdirAll(nodeDir, 0o755); err != nil {
			return nil, err
		}
		n.all = append(n.all, &node{native: address(i, 0), amqp: address(i, 1), Process: Process{Name: id, Path: executable,
			Dir: nodeDir, Args: append([]string{"serve", "--node-id", id,
				"--data-dir", filepath.Join(nodeDir, "data"), "--bootstrap-expect", fmt.Sprint(size), "--join", strings.Join(join, ","),
				"--native-addr", address(i, 0), "--amqp-addr", address(i, 1), "--http-addr", address(i, 2), "--raft-addr", address(i, 3),
				"--gossip-addr", address(i, 4), "--disk-timeout", diskTimeout}, flags...)}})
	}
	return n, nil
}

// Servers returns the nodes' native protocol addresses.
func (n *Nodes) Servers() []string {
	var servers []string
	for _, m := range n.all {
		servers = append(servers, m.native)
	}
	return servers
}

// AMQP returns the nodes' AMQP 0-9-1 addresses.
func (n *Nodes) AMQP() []string {
	var servers []string
	for _, m := range n.all {
		servers = append(servers, m.amqp)
	}
	return servers
}

// StartAll starts every node.
func (n *Nodes) StartAll() error {
	for _, m := range n.all {
		if err := m.Start(); err != nil {
			return err
		}
	}
	return nil
}

// Start starts a node that is not running.
func (n *Nodes) Start(id string) error {
	m, err := n.find(id)
	if err != nil {
		return err
	}
	return m.Start()
}

// Kill kills a node with SIGKILL and waits for it to exit.
func (n *Nodes) Kill(id string) error {
	m, err := n.find(id)
	if err != nil {
		return err
	}
	return m.Kill()
}

func (n *Nodes) find(id string) (*node, error) {
	for _, m := range n.all {
		if m.Name == id {
			return m, nil
		}
	}
	return nil, fmt.Errorf("unknown node %q", id)
}

// StopAll stops all nodes gracefully, and kills those that do not stop.
func (n *Nodes) StopAll() {
	Stop(n.Processes()...)
}

// AwaitHealthy waits until the leader reports that all nodes are voters and have caught up.
func (n *Nodes) AwaitHealthy(ctx context.Context, control *client.Connection) (native.ClusterStatus, error) {
	limit, cancel := context.WithTimeout(ctx, formTimeout)
	defer cancel()
	ticker := time.NewTicker(50 * time.Millisecond)
	defer ticker.Stop()
	for {
		status, err := control.ClusterStatus(limit)
		if err == nil && status.Leader != "" && countHealthy(status) == len(n.all) {
			return status, nil
		}
		select {
		case <-ticker.C:
		case <-limit.Done():
			if ctx.Err() != nil {
				return status, ctx.Err()
			}
			return status, fmt.Errorf("not all nodes became healthy within %v: %s (last error: %v)", formTimeout, status.Advice(), err)
		}
	}
}

// maxLag is the number of log entries by which a follower may lag under load and still count as
// caught up.
const maxLag = 1_000

func countHealthy(s native.ClusterStatus) (n int) {
	var committed uint64
	for _, m := range s.Members {
		committed = max(committed, m.CommitIndex)
	}
	for _, m := range s.Members {
		if (m.State == native.StateLeader || m.State == native.StateFollower) && m.AppliedIndex+maxLag >= committed {
			n++
		}
	}
	return n
}

// Form starts every node and waits until the cluster is healthy.
func (n *Nodes) Form(ctx context.Context) error {
	if err := n.StartAll(); err != nil {
		return err
	}
	limit, cancel := context.WithTimeout(ctx, formTimeout)
	defer cancel()
	control, err := client.Dial(limit, n.Servers())
	if err != nil {
		return fmt.Errorf("the cluster did not form: %w", err)
	}
	defer control.Close(limit)
	_, err = n.AwaitHealthy(limit, control)
	return err
}

// Processes returns the nodes' processes.
func (n *Nodes) Processes() []*Process {
	var all []*Process
	for _, m := range n.all {
		all = append(all, &m.Process)
	}
	return all
}
