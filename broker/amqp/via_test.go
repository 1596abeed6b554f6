package amqp_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/clustertest"
	"github.com/warrenmq/warren/cluster/stablestore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// The -via flag gives each test's node a follower, so that connections are resumable and go through
// a holder.
var via = flag.String("via", "", `run the tests through the holder of a cluster's "leader" or "follower"`)

// stableTiming keeps the first leader of a cluster in place on a busy machine.
var stableTiming = cluster.Timing{Heartbeat: 30 * time.Second, Election: 30 * time.Second, Lease: 25 * time.Second}

// node is a running leader and, with -via, its follower.
type node struct {
	*server.Server
	follower  *server.Server // nil for a single node
	dir       string
	cancel    context.CancelFunc // starts stopping all nodes at once
	stopEntry context.CancelFunc // starts stopping the node that clients connect to
	running   sync.WaitGroup
	failures  chan error // receives the errors of Run
}

// launchVia starts a node and waits until it serves. Unless way is empty, it adds a follower.
// locate fills in the addresses of each, whose names are n1 and n2.
func launchVia(way string, config server.Config, locate func(c *server.Config, name string)) (*node, error) {
	ctx, cancel := context.WithCancel(context.Background())
	n := &node{dir: config.Cluster.DataDir, cancel: cancel, failures: make(chan error, 2)}
	config.Cluster.BootstrapExpect = 1
	if way != "" {
		config.Cluster.Discovery = clustertest.NewDirectory().Join
	}
	run := func(c server.Config, name string) (*server.Server, error) {
		c.Cluster.NodeID = name
		locate(&c, name)
		s, err := server.New(c)
		if err == nil {
			ctx, stop := context.WithCancel(ctx)
			if name == "n1" || way == "follower" {
				n.stopEntry = stop
			}
			n.running.Go(func() { defer stop(); n.failures <- s.Run(ctx) })
		}
		return s, err
	}
	var err error
	if n.Server, err = run(config, "n1"); err == nil {
		err = n.await("serve", func() bool { return n.Broker().Where().Serving })
	}
	if err == nil && way != "" {
		if n.follower, err = run(followerOf(config), "n2"); err == nil {
			err = n.await("add its follower", func() bool {
				return len(n.Node().Voters()) == 2 && n.follower.Node().CaughtUp()
			})
		}
	}
	if err != nil {
		return nil, errors.Join(err, n.stop())
	}
	return n, nil
}

// followerOf returns the configuration of a follower that has no alarm of its own.
func followerOf(c server.Config) server.Config {
	c.Cluster.BootstrapExpect = 0
	c.Cluster.DataDir = filepath.Join(c.Cluster.DataDir, "follower")
	if c.Cluster.Files != nil {
		c.Cluster.Files, c.Cluster.Stable = vfs.NewMem(), stablestore.NewMem()
	}
	c.Broker.Watermarks = broker.Watermarks{}
	return c
}

// await polls until the node has done what the condition checks.
func (n *node) await(what string, done func() bool) error {
	for until := time.Now().Add(amqptest.Patience); !done(); <-time.After(time.Millisecond) {
		if len(n.failures) > 0 || time.Now().After(until) {
			return fmt.Errorf("the node did not %s", what)
		}
	}
	return nil
}

// entry returns the node that AMQP clients connect to.
func (n *node) entry() *server.Server {
	if n.follower != nil && *via == "follower" {
		return n.follower
	}
	return n.Server
}

// AMQPAddr returns the address that clients connect to.
func (n *node) AMQPAddr() string { return n.entry().AMQPAddr() }

// stop stops the nodes and returns their errors. It may be called repeatedly.
func (n *node) stop() (err error) {
	n.cancel()
	n.running.Wait()
	for len(n.failures) > 0 {
		err = errors.Join(err, <-n.failures)
	}
	return err
}
