package brokertest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

const (
	clusterSize  = 3
	awaitTimeout = time.Minute
	pollInterval = 5 * time.Millisecond
)

var errNoMajority = errors.New("most nodes are stopped, so there is no leader; restart one")

// Cluster is three nodes that replicate each other. Its methods are safe for concurrent use. Calls
// that start, stop or wait for its nodes run one at a time.
type Cluster struct {
	nodes []*Broker
	mu    sync.Mutex // the unexported methods of Cluster and Broker need it
}

// StartCluster returns a cluster that has a leader, three voters and all features of this release.
// It closes the cluster when the test and its subtests have finished. The test fails if a node
// cannot start or stops with an error.
func StartCluster(t testing.TB) *Cluster {
	t.Helper()
	return startForTest(t, clusterSize)
}

// NewCluster is like [StartCluster], but for code without a [testing.TB]. The caller must call
// [Cluster.Close].
func NewCluster() (*Cluster, error) { return newCluster(clusterSize) }

func startForTest(t testing.TB, size int) *Cluster {
	t.Helper()
	c, err := newCluster(size)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

func newCluster(size int) (*Cluster, error) {
	c := new(Cluster)
	if err := c.start(size); err != nil {
		return nil, errors.Join(wrap(err), c.Close())
	}
	return c, nil
}

func (c *Cluster) start(size int) error {
	var join []string
	for i := range size {
		config, err := newConfig(fmt.Sprint("n", i+1), size)
		if err != nil {
			return err
		}
		c.nodes = append(c.nodes, &Broker{cluster: c, config: config})
		join = append(join, config.Cluster.GossipAddr)
	}
	for _, b := range c.nodes {
		if size > 1 {
			b.config.Cluster.Join = join
		}
		if err := b.start(); err != nil {
			return err
		}
	}
	return c.await("the nodes to become ready", c.checkReady)
}

// Nodes returns all nodes, including stopped ones, always in the same order.
func (c *Cluster) Nodes() []*Broker { return slices.Clone(c.nodes) }

// NativeAddrs returns the addresses of all nodes, to pass to client.Dial.
func (c *Cluster) NativeAddrs() []string {
	addresses := make([]string, len(c.nodes))
	for i, b := range c.nodes {
		addresses[i] = b.NativeAddr()
	}
	return addresses
}

// Leader waits until a node serves clients and all running nodes know it, and returns that node. It
// fails at once if most nodes are stopped.
func (c *Cluster) Leader() (*Broker, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	leader, err := c.awaitLeader()
	return leader, wrap(err)
}

// TransferLeader moves the leadership to another running node, as "warren cluster transfer-leader"
// does. It returns the new leader once that serves clients.
func (c *Cluster) TransferLeader() (*Broker, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	previous, err := c.awaitLeader()
	if err != nil {
		return nil, wrap(err)
	}
	var leader *Broker
	err = c.await("another node to lead", func(ctx context.Context) (err error) {
		if leader, err = c.findLeader(); leader != previous {
			return err
		}
		const name = "brokertest"
		_, err = previous.run.Broker().TransferLeaderAs(ctx, auth.Embedded(name), broker.Client{Peer: name}, "")
		if err != nil {
			return err
		}
		return errors.New("the new leader does not serve yet")
	})
	if err != nil {
		return nil, wrap(err)
	}
	return leader, nil
}

// Close calls [Broker.Close] for all nodes, and returns their errors.
func (c *Cluster) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	errs := make([]error, len(c.nodes))
	var closing sync.WaitGroup
	for i, b := range c.nodes {
		closing.Go(func() { errs[i] = b.close() })
	}
	closing.Wait()
	return errors.Join(errs...)
}

func (c *Cluster) running() []*Broker {
	return slices.DeleteFunc(c.Nodes(), func(b *Broker) bool { return b.run == nil })
}

func (c *Cluster) hasMajority() bool { return len(c.running()) > len(c.nodes)/2 }

func (c *Cluster) awaitLeader() (leader *Broker, err error) {
	if !c.hasMajority() {
		return nil, errNoMajority
	}
	err = c.await("a leader", func(context.Context) (err error) {
		leader, err = c.findLeader()
		return err
	})
	return leader, err
}

// findLeader returns the node that serves clients, if all running nodes know it.
func (c *Cluster) findLeader() (*Broker, error) {
	running := c.running()
	i := slices.IndexFunc(running, func(b *Broker) bool { return b.run.Broker().Where().Serving })
	if i < 0 {
		return nil, errors.New("no node serves clients")
	}
	for _, b := range running {
		if b.run.Node().Leadership().Leader.NodeID != running[i].config.Cluster.NodeID {
			return nil, fmt.Errorf("node %s does not know the leader", b.config.Cluster.NodeID)
		}
	}
	return running[i], nil
}

// checkReady returns nil if there is a leader, and every running node is an up-to-date voter at the
// highest feature level.
func (c *Cluster) checkReady(ctx context.Context) error {
	for _, b := range c.running() {
		id, node := b.config.Cluster.NodeID, b.run.Node()
		if err := node.Ready(ctx); err != nil {
			return fmt.Errorf("node %s: %w", id, err)
		}
		if voters := len(node.Voters()); voters < len(c.nodes) {
			return fmt.Errorf("node %s knows only %d voters", id, voters)
		}
		if level := b.run.Machine().FeatureLevel(); level < fsm.MaxFeatureLevel() {
			return fmt.Errorf("node %s is still at feature level %d", id, level)
		}
	}
	_, err := c.findLeader()
	return err
}

// await repeats attempt until it returns nil, a node fails or awaitTimeout passes.
func (c *Cluster) await(what string, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), awaitTimeout)
	defer cancel()
	for {
		for _, b := range c.running() {
			select {
			case <-b.run.done:
				return fmt.Errorf("node %s has failed: %w", b.config.Cluster.NodeID, b.run.err)
			default:
			}
		}
		err := attempt(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return fmt.Errorf("waited %v for %s: %w", awaitTimeout, what, err)
		}
	}
}
