// Package localcluster runs clusters of Warren as child processes on loopback addresses, for the tools that show and measure one.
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

// formWithin bounds how long a cluster may take to be whole.
const formWithin = 60 * time.Second

// Nodes are the nodes of one cluster. Used by one goroutine.
type Nodes struct {
	all []*node
}

type node struct {
	Process
	native, amqp string
}

// diskTimeout replaces the default of 2 s. The nodes share one disk, so a stall would stop all of them,
// and no service manager would restart them.
const diskTimeout = "30s"

// New plans a cluster of some size in a folder, on free ports. flags are further ones of each node.
func New(executable, dir string, size int, flags ...string) (*Nodes, error) {
	addresses, err := loopback.Addresses(5 * size)
	if err != nil {
		return nil, err
	}
	if dir, err = filepath.Abs(dir); err != nil { // each node works in a folder of its own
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

// Servers returns the native addresses.
func (n *Nodes) Servers() []string {
	var servers []string
	for _, m := range n.all {
		servers = append(servers, m.native)
	}
	return servers
}

// AMQP returns the addresses of AMQP 0-9-1.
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

// Start starts a node that does not run.
func (n *Nodes) Start(id string) error {
	m, err := n.named(id)
	if err != nil {
		return err
	}
	return m.Start()
}

// Kill ends a node at once, as with kill -9, and waits for its end.
func (n *Nodes) Kill(id string) error {
	m, err := n.named(id)
	if err != nil {
		return err
	}
	return m.Kill()
}

func (n *Nodes) named(id string) (*node, error) {
	for _, m := range n.all {
		if m.Name == id {
			return m, nil
		}
	}
	return nil, fmt.Errorf("there is no node %q", id)
}

// StopAll stops all nodes gracefully, and kills those that do not stop.
func (n *Nodes) StopAll() {
	Stop(n.Processes()...)
}

// Whole waits until a leader tells that all nodes are voters with nothing left to catch up.
func (n *Nodes) Whole(ctx context.Context, control *client.Connection) (native.ClusterStatus, error) {
	limit, cancel := context.WithTimeout(ctx, formWithin)
	defer cancel()
	again := time.NewTicker(50 * time.Millisecond)
	defer again.Stop()
	for {
		status, err := control.ClusterStatus(limit)
		if err == nil && status.Leader != "" && healthy(status) == len(n.all) {
			return status, nil
		}
		select {
		case <-again.C:
		case <-limit.Done():
			if ctx.Err() != nil {
				return status, ctx.Err()
			}
			return status, fmt.Errorf("not all nodes were members within %v: %s (last error: %v)", formWithin, status.Advice(), err)
		}
	}
}

// catchUp is how many entries a follower may be behind and still count as caught up, under traffic.
const catchUp = 1_000

func healthy(s native.ClusterStatus) (n int) {
	var committed uint64
	for _, m := range s.Members {
		committed = max(committed, m.CommitIndex)
	}
	for _, m := range s.Members {
		if (m.State == native.StateLeader || m.State == native.StateFollower) && m.AppliedIndex+catchUp >= committed {
			n++
		}
	}
	return n
}

// Form starts every node and waits until the cluster is whole.
func (n *Nodes) Form(ctx context.Context) error {
	if err := n.StartAll(); err != nil {
		return err
	}
	limit, cancel := context.WithTimeout(ctx, formWithin)
	defer cancel()
	control, err := client.Dial(limit, n.Servers())
	if err != nil {
		return fmt.Errorf("the cluster did not form: %w", err)
	}
	defer control.Close(limit)
	_, err = n.Whole(limit, control)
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
