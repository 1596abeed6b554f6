package localcluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/protocol/native"
)

// formTimeout bounds the wait for all nodes to join and catch up.
const formTimeout = 60 * time.Second

// pollInterval is the pause between checks of a cluster's state.
const pollInterval = 50 * time.Millisecond

// Nodes is a local cluster. It is not safe for concurrent use.
type Nodes struct {
	all        []*node
	dir        string
	access     Access
	restricted bool // Form creates a user for clients
}

type node struct {
	Process
	native, amqp, http, raft string
	mqtt, stomp, stream      string // "" if the protocol is off
}

// New configures a cluster of size nodes in dir, on free loopback ports, without starting it. flags
// are appended to each node's serve command.
func New(executable, dir string, size int, flags ...string) (*Nodes, error) {
	addresses, err := loopback.Addresses(portsPerNode * size)
	if err != nil {
		return nil, err
	}
	return newNodes(executable, dir, addresses, flags)
}

// portsPerNode counts a node's addresses: native, AMQP, HTTP, Raft and gossip, in this order.
const portsPerNode = 5

// newNodes configures one node for each portsPerNode addresses.
func newNodes(executable, dir string, addresses, flags []string) (*Nodes, error) {
	dir, err := filepath.Abs(dir) // each node has its own working directory
	if err != nil {
		return nil, err
	}
	size := len(addresses) / portsPerNode
	address := func(i, kind int) string { return addresses[portsPerNode*i+kind] }
	var join []string
	for i := range size {
		join = append(join, address(i, 4))
	}
	n := &Nodes{dir: dir}
	for i := range size {
		id := fmt.Sprintf("n%d", i+1)
		nodeDir := filepath.Join(dir, id)
		if err := os.MkdirAll(nodeDir, 0o755); err != nil {
			return nil, err
		}
		n.all = append(n.all, &node{native: address(i, 0), amqp: address(i, 1), http: address(i, 2), raft: address(i, 3),
			Process: Process{Name: id, Path: executable,
				Dir: nodeDir, Args: append([]string{"serve", "--node-id", id,
					"--data-dir", filepath.Join(nodeDir, "data"), "--bootstrap-expect", fmt.Sprint(size), "--join", strings.Join(join, ","),
					"--native-addr", address(i, 0), "--amqp-addr", address(i, 1), "--http-addr", address(i, 2), "--raft-addr", address(i, 3),
					"--gossip-addr", address(i, 4)}, flags...)}})
	}
	return n, nil
}

// EnableTLS makes the nodes require TLS from clients and from each other. It must be called before
// they start.
func (n *Nodes) EnableTLS() error {
	addresses, err := loopback.Addresses(len(n.all))
	if err != nil {
		return err
	}
	var nodes []SecureNode
	for i, m := range n.all {
		m.amqp = addresses[i]
		nodes = append(nodes, SecureNode{&m.Process, m.Name, []string{m.native, m.amqp}, m.amqp})
	}
	n.access.TLS, err = EnableTLS(n.dir, nodes)
	return err
}

// EnableMQTT gives each node an MQTT port, which after EnableTLS is one for TLS. It must be called
// before the nodes start.
func (n *Nodes) EnableMQTT() error { return n.onFreePorts(n.setMQTT) }

// EnableSTOMP is like EnableMQTT, for STOMP.
func (n *Nodes) EnableSTOMP() error { return n.onFreePorts(n.setSTOMP) }

func (n *Nodes) onFreePorts(set func(addresses []string)) error {
	addresses, err := loopback.Addresses(len(n.all))
	if err == nil {
		set(addresses)
	}
	return err
}

func (n *Nodes) setMQTT(addresses []string) {
	for i, address := range addresses {
		m := n.all[i]
		m.mqtt, m.Args = address, append(m.Args, n.addressFlag("mqtt"), address)
	}
}

func (n *Nodes) setSTOMP(addresses []string) {
	for i, address := range addresses {
		m := n.all[i]
		m.stomp, m.Args = address, append(m.Args, n.addressFlag("stomp"), address)
	}
}

func (n *Nodes) setStream(addresses []string) {
	for i, address := range addresses {
		m := n.all[i]
		m.stream, m.Args = address, append(m.Args, n.addressFlag("stream"), address)
	}
}

func (n *Nodes) addressFlag(protocol string) string {
	if n.access.TLS != nil {
		protocol += "s"
	}
	return "--" + protocol + "-addr"
}

// EnablePermissions makes the nodes refuse anonymous clients, and makes Form create a user with
// restricted permissions. It must be called before Form.
func (n *Nodes) EnablePermissions() {
	RequireLogin(n.Processes()...)
	n.access, n.restricted = n.access.AsDefaultUser(), true
}

// Dir returns the directory with the subdirectories of the nodes and their certificates.
func (n *Nodes) Dir() string { return n.dir }

// Access returns how clients connect to the cluster once it has formed.
func (n *Nodes) Access() Access { return n.access }

// Servers returns the nodes' native protocol addresses.
func (n *Nodes) Servers() []string { return n.addresses(func(m *node) string { return m.native }) }

// AMQP returns the nodes' AMQP 0-9-1 addresses, which after EnableTLS are those for TLS.
func (n *Nodes) AMQP() []string { return n.addresses(func(m *node) string { return m.amqp }) }

// MQTT returns the nodes' addresses from EnableMQTT.
func (n *Nodes) MQTT() []string { return n.addresses(func(m *node) string { return m.mqtt }) }

// STOMP returns the nodes' addresses from EnableSTOMP.
func (n *Nodes) STOMP() []string { return n.addresses(func(m *node) string { return m.stomp }) }

// Stream returns the nodes' addresses for the stream protocol.
func (n *Nodes) Stream() []string { return n.addresses(func(m *node) string { return m.stream }) }

// HTTP returns the nodes' HTTP addresses.
func (n *Nodes) HTTP() []string { return n.addresses(func(m *node) string { return m.http }) }

// Raft returns the addresses on which the nodes listen for each other.
func (n *Nodes) Raft() []string { return n.addresses(func(m *node) string { return m.raft }) }

func (n *Nodes) addresses(of func(*node) string) (all []string) {
	for _, m := range n.all {
		all = append(all, of(m))
	}
	return all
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
	for {
		status, err := control.ClusterStatus(limit)
		if err == nil && status.Leader != "" && countHealthy(status) == len(n.all) {
			return status, nil
		}
		if !poll.Sleep(limit, pollInterval) {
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

// Form starts every node and waits until the cluster is healthy. It fails as soon as a node exits.
func (n *Nodes) Form(ctx context.Context) error {
	if err := n.StartAll(); err != nil {
		return err
	}
	var watchers sync.WaitGroup
	defer watchers.Wait()
	limit, cancel := context.WithTimeout(ctx, formTimeout)
	defer cancel()
	for _, m := range n.all {
		watchers.Go(func() {
			select {
			case <-m.ended:
				cancel()
			case <-limit.Done():
			}
		})
	}
	err := n.prepare(limit)
	if i := slices.IndexFunc(n.all, (*node).Ended); err != nil && i >= 0 {
		return n.all[i].ExitError()
	}
	return err
}

// prepare waits until the started cluster is healthy, and creates the user for its clients.
func (n *Nodes) prepare(ctx context.Context) error {
	control, err := client.Dial(ctx, n.Servers(), n.access.Options()...)
	if err != nil {
		return fmt.Errorf("the cluster did not form: %w", err)
	}
	defer control.Close(ctx)
	if _, err = n.AwaitHealthy(ctx, control); err == nil && n.restricted {
		n.access.User, n.access.Password, err = CreateUser(ctx, control)
	}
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
