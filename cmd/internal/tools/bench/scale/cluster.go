package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/protocol/native"
)

const (
	clusterSize = 3

	vhost      = "scale" // holds the objects of the cases
	probeVhost = "probe" // holds only probeQueue
	probeQueue = "probe"

	// heartbeat is long, so that a stall is measured instead of ending connections.
	heartbeat   = 30 * time.Second
	maxResponse = 2 << 30 // bytes
)

// admin is the default user.
var admin = localcluster.Access{}.AsDefaultUser()

// cluster is a running cluster and the clients that drive it.
type cluster struct {
	settings
	n      int // the size of the cases: the base size, or ten times that
	dir    string
	nodes  *localcluster.Nodes
	leader int // index of the node that led when the current case began

	connections []*client.Connection // closed by stop
	control     *client.Connection   // to probeVhost
	conn        *client.Connection   // to vhost
	ch          *client.Channel      // in vhost
	probe       *client.Channel      // in probeVhost
	probeCost   time.Duration        // the baseline: CPU time for each publish of the probe

	snapshots snapshotHistory
}

func startCluster(ctx context.Context, s settings, n int, flags []string) (*cluster, error) {
	dir, err := os.MkdirTemp("", "warren-scale-")
	if err != nil {
		return nil, err
	}
	c := &cluster{settings: s, n: n, dir: dir}
	if c.nodes, err = localcluster.New(s.warren, dir, clusterSize, flags...); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	if err := inOrder(ctx, c.nodes.Form, c.awaitFeatureLevel, c.createVhosts, c.connect, c.findLeader); err != nil {
		c.stop()
		return nil, err
	}
	return c, nil
}

// awaitFeatureLevel waits until a new cluster has reached the level that its nodes support.
func (c *cluster) awaitFeatureLevel(ctx context.Context) error {
	conn, err := client.Dial(ctx, c.nodes.Servers())
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return eventually(ctx, func() error {
		status, err := conn.ClusterStatus(ctx)
		if err != nil {
			return err
		}
		return expect("feature level", status.FeatureLevel, status.Members[0].SupportedFeatureLevel)
	})
}

func (c *cluster) createVhosts(ctx context.Context) error {
	return errors.Join(c.request(ctx, 0, http.MethodPut, adminapi.Path("vhosts", vhost), nil),
		c.request(ctx, 0, http.MethodPut, adminapi.Path("vhosts", probeVhost), nil))
}

// connect opens the cluster's own clients.
func (c *cluster) connect(ctx context.Context) (err error) {
	if c.conn, c.ch, err = c.open(ctx, vhost); err != nil {
		return err
	}
	if c.control, c.probe, err = c.open(ctx, probeVhost); err != nil {
		return err
	}
	_, err = c.probe.DeclareQueue(ctx, client.Queue{Name: probeQueue, Durable: true})
	return err
}

// open opens a native connection with a channel. stop closes it, unless the caller has.
func (c *cluster) open(ctx context.Context, vhost string) (*client.Connection, *client.Channel, error) {
	conn, err := client.Dial(ctx, c.nodes.Servers(), client.WithVhost(vhost), client.WithHeartbeat(heartbeat))
	if err != nil {
		return nil, nil, err
	}
	c.connections = append(c.connections, conn)
	ch, err := conn.Channel(ctx)
	return conn, ch, err
}

// disconnect closes all native connections without waiting for the cluster.
func (c *cluster) disconnect() {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	for _, conn := range c.connections {
		_ = conn.Close(ended)
	}
	c.connections = nil
}

// stop kills the nodes and removes their data.
func (c *cluster) stop() {
	c.disconnect()
	for _, p := range c.nodes.Processes() {
		_ = p.Kill() // fails if the process is not running
	}
	_ = os.RemoveAll(c.dir)
}

func (c *cluster) findLeader(ctx context.Context) error {
	status, err := c.nodes.AwaitHealthy(ctx, c.control)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(status.Members, func(m native.MemberStatus) bool { return m.ID == status.Leader })
	c.leader = slices.Index(c.nodes.Servers(), status.Members[i].Native)
	return nil
}

// follower returns the index of a node that is not the leader.
func (c *cluster) follower() int { return (c.leader + 1) % clusterSize }

// amqpURL returns the address of vhost on a node.
func (c *cluster) amqpURL(node int) string { return admin.AMQPURL(c.nodes.AMQP()[node]) + vhost }

func (c *cluster) api(node int) (*adminapi.Client, error) {
	return adminapi.New(adminapi.Config{URLs: []string{"http://" + c.nodes.HTTP()[node]},
		User: admin.User, Password: admin.Password, Timeout: c.timeout, MaxResponse: maxResponse})
}

// request sends an HTTP request to a node. See [adminapi.Client.Do] for result.
func (c *cluster) request(ctx context.Context, node int, method, path string, result any) error {
	api, err := c.api(node)
	if err != nil {
		return err
	}
	return api.Do(ctx, method, path, nil, result)
}

// get sends a GET request to the leader.
func (c *cluster) get(ctx context.Context, path string, result any) error {
	return c.request(ctx, c.leader, http.MethodGet, path, result)
}

// metric scrapes a node and returns the sum of the given series, which have no labels.
func (c *cluster) metric(ctx context.Context, node int, series ...string) (int, error) {
	var page []byte
	if err := c.request(ctx, node, http.MethodGet, "/metrics", &page); err != nil {
		return 0, err
	}
	return sumSeries(page, series...)
}

func sumSeries(page []byte, series ...string) (sum int, err error) {
	for _, name := range series {
		var value float64
		_, rest, _ := strings.Cut(string(page), "\n"+name+" ")
		if _, err := fmt.Sscan(rest, &value); err != nil {
			return 0, fmt.Errorf("read the metric %s: %w", name, err)
		}
		sum += int(value)
	}
	return sum, nil
}

// awaitMetric waits until a series has a value on every node.
func (c *cluster) awaitMetric(ctx context.Context, series string, want int) error {
	return eventually(ctx, func() error {
		for node := range clusterSize {
			got, err := c.metric(ctx, node, series)
			if err != nil {
				return err
			}
			if err := expect(series, got, want); err != nil {
				return err
			}
		}
		return nil
	})
}
