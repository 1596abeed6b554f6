package chaos

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/closes"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/conditions"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/network"
	"github.com/warrenmq/warren/protocol/native"
)

// clusterSize is the number of nodes that a run starts.
const clusterSize = 3

// Timeouts for the nodes, and the interval at which conditions are polled.
const (
	formTimeout    = 60 * time.Second
	stopTimeout    = 15 * time.Second // longer than the node's own shutdown timeout
	requestTimeout = 5 * time.Second
	pollInterval   = 50 * time.Millisecond
)

// cluster is a set of node processes on a network that can be partitioned. Only the methods that
// query nodes over HTTP are safe for concurrent use.
type cluster struct {
	killedAll atomic.Bool // all nodes were down at the same time

	net        network.Network
	nodes      []*node
	httpClient *http.Client
	access     localcluster.Access // how the workload connects
	faults     faultLog
}

type node struct {
	localcluster.Process
	id     string
	data   string // data directory
	paused bool
	disk   *smallDisk // holds the data directory; nil for an ordinary directory

	conditions  conditions.File
	diskDelay   time.Duration // extra latency of each write and fsync
	clockOffset time.Duration // how far the wall clock is ahead
}

// smallDiskBytes is the size of the last node's disk, which the "full disk" fault fills. A run
// normally uses a tenth of it.
const smallDiskBytes = 512 << 20

// diskPerBacklogByte enlarges that disk for Options.Backlog. Each pile may have a copy in two
// snapshots, in a transfer, and in data that was set aside.
const diskPerBacklogByte = 16

// Values of --disk-timeout. A shared disk gets a long timeout, so that load from other processes is
// not mistaken for a hang. The small disk is a private tmpfs and is never slow.
const (
	diskTimeout      = "30s"
	smallDiskTimeout = "2s"
)

// stressFlags make even a short run take many snapshots, roll log segments and compact message
// files.
var stressFlags = []string{"--snapshot-log-bytes", "2MiB", "--segment-size", "1MiB", "--collect-records", "200", "--index-memory-messages", "1000",
	"--memory", "512MiB", "--min-disk-free", "16MiB", "--loopback-users", "none",
	"--status-access", "open"}

// newCluster lays out a cluster in dir without starting its nodes.
func newCluster(executable, dir string, loopback bool, smallDiskSize int) (*cluster, error) {
	net, err := network.Open(clusterSize, loopback)
	if err != nil {
		return nil, err
	}
	c := new(cluster)
	c.net = loggedNetwork{net, &c.faults}
	c.httpClient = &http.Client{Timeout: requestTimeout, Transport: &http.Transport{DisableKeepAlives: true, DialContext: net.Dial}}
	var join []string
	for i := range clusterSize {
		join = append(join, net.Reach(i).Gossip)
	}
	for i := range clusterSize {
		listen, reach := net.Listen(i), net.Reach(i)
		id := fmt.Sprintf("n%d", i+1)
		n := &node{id: id, data: filepath.Join(dir, id, "data")}
		if err := os.MkdirAll(filepath.Dir(n.data), 0o755); err != nil {
			return nil, errors.Join(err, net.Close())
		}
		n.Process = localcluster.Process{Name: "node " + id, Dir: filepath.Dir(n.data)}
		n.conditions = conditions.File(filepath.Join(n.Dir, "conditions"))
		timeout := diskTimeout
		if i == clusterSize-1 {
			// Without a small disk, the "full disk" fault is skipped.
			if n.disk, err = newSmallDisk(smallDiskSize); err == nil {
				n.data, timeout = n.disk.path()+"/data", smallDiskTimeout
			}
		}
		args := append([]string{"serve-badly", "--conditions", string(n.conditions), "--disk-timeout", timeout, "--node-id", id, "--data-dir", n.data, "--bootstrap-expect", fmt.Sprint(clusterSize), "--join", strings.Join(join, ","),
			"--native-addr", listen.Native, "--amqp-addr", listen.AMQP, "--http-addr", listen.HTTP, "--raft-addr", listen.Raft, "--gossip-addr", listen.Gossip,
			"--advertise-native", reach.Native, "--advertise-amqp", reach.AMQP, "--advertise-http", reach.HTTP, "--advertise-raft", reach.Raft,
			"--advertise-gossip", reach.Gossip, "--mqtt-addr", listen.MQTT, "--stream-addr", listen.Stream}, stressFlags...)
		n.Path, n.Args = net.Command(i, executable, args)
		c.nodes = append(c.nodes, n)
	}
	return c, nil
}

// servers returns the nodes' addresses for the native protocol.
func (c *cluster) servers() (all []string) {
	for i := range c.nodes {
		all = append(all, c.net.Reach(i).Native)
	}
	return all
}

// urls returns the nodes' AMQP URLs.
func (c *cluster) urls() (all []string) {
	for i := range c.nodes {
		address := c.net.Reach(i).AMQP
		if c.access.TLS != nil {
			address = c.net.Reach(i).AMQPS
		}
		all = append(all, c.access.AMQPURL(address))
	}
	return all
}

func (c *cluster) start(i int) error {
	if err := c.net.Up(i); err != nil {
		return err
	}
	c.faults.end(i, closes.Down)
	return c.nodes[i].Start()
}

// kill terminates a node with SIGKILL.
func (c *cluster) kill(i int) error {
	// A leader that saw its relays close would still end its native clients' sessions.
	_ = c.nodes[i].Signal(localcluster.PauseSignal) // Kill reports a node that has exited
	c.net.Down(i)
	c.faults.end(i, closes.Frozen)
	c.nodes[i].paused = false
	return c.nodes[i].Kill()
}

// stop shuts a node down gracefully with SIGTERM.
func (c *cluster) stop(i int) error {
	n := c.nodes[i]
	if n.Ended() {
		return c.kill(i) // reports that the node had already exited
	}
	c.faults.begin(i, closes.Down)
	if err := n.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	return c.awaitStopped(i)
}

// stopAll shuts all nodes down gracefully at the same time.
func (c *cluster) stopAll() (err error) {
	var signalled []int
	for i, n := range c.nodes {
		if n.Ended() {
			err = errors.Join(err, c.kill(i))
		} else if e := n.Signal(syscall.SIGTERM); e != nil {
			err = errors.Join(err, e)
		} else {
			signalled = append(signalled, i)
		}
	}
	for _, i := range signalled {
		err = errors.Join(err, c.awaitStopped(i))
	}
	return err
}

// awaitStopped waits for a node to exit after SIGTERM.
func (c *cluster) awaitStopped(i int) error {
	n := c.nodes[i]
	status, err := n.Await(stopTimeout)
	c.net.Down(i)
	if err == nil && status != 0 {
		err = fmt.Errorf("%s exited with status %d", n.Name, status)
	}
	return err
}

// pause suspends a node's process until resume is called.
func (c *cluster) pause(i int) error {
	c.faults.begin(i, closes.Frozen)
	c.nodes[i].paused = true
	return c.nodes[i].Signal(localcluster.PauseSignal)
}

func (c *cluster) resume(i int) error {
	c.faults.end(i, closes.Frozen)
	c.nodes[i].paused = false
	return c.nodes[i].Signal(localcluster.ResumeSignal)
}

// close stops the remaining nodes and tears down the network. One node may have its data on a
// tmpfs. If keep is set, close first copies that data into the node's directory.
func (c *cluster) close(keep bool) (err error) {
	var all []*localcluster.Process
	for _, n := range c.nodes {
		if n.paused {
			_ = n.Signal(localcluster.ResumeSignal)
		}
		all = append(all, &n.Process)
	}
	localcluster.Stop(all...)
	for _, n := range c.nodes {
		if n.disk == nil {
			continue
		}
		if keep {
			err = os.CopyFS(filepath.Join(n.Dir, "data"), os.DirFS(n.data))
		}
		err = errors.Join(err, n.disk.close())
	}
	return errors.Join(err, c.net.Close())
}

// get sends an HTTP GET request to a node and returns the response body.
func (c *cluster) get(ctx context.Context, i int, path string) ([]byte, error) {
	return c.request(ctx, i, http.MethodGet, path)
}

func (c *cluster) request(ctx context.Context, i int, method, path string) ([]byte, error) {
	return c.send(ctx, i, method, path, "")
}

// send is request with a JSON body.
func (c *cluster) send(ctx context.Context, i int, method, path, content string) ([]byte, error) {
	scheme := "http://"
	if c.access.TLS != nil {
		scheme = "https://"
	}
	request, err := http.NewRequestWithContext(ctx, method, scheme+c.net.Reach(i).HTTP+path, strings.NewReader(content))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	request.SetBasicAuth(c.access.AsDefaultUser().Credentials())
	r, err := c.httpClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err == nil && r.StatusCode/100 != 2 {
		err = fmt.Errorf("%s returned %s: %.200s", c.nodes[i].id, r.Status, body)
	}
	return body, err
}

func (c *cluster) status(ctx context.Context, i int) (s native.ClusterStatus, err error) {
	body, err := c.get(ctx, i, "/v1/cluster")
	if err == nil {
		err = json.Unmarshal(body, &s)
	}
	return s, err
}

func (c *cluster) names() (all []string) {
	for _, n := range c.nodes {
		all = append(all, n.id)
	}
	return all
}

// queues returns the names of all queues.
func (c *cluster) queues(ctx context.Context) (names []string, err error) {
	body, err := c.get(ctx, 0, "/api/queues?columns=name,auto_delete")
	if err != nil {
		return nil, err
	}
	var rows []struct {
		Name       string
		AutoDelete bool `json:"auto_delete"`
	}
	err = json.Unmarshal(body, &rows)
	for _, row := range rows {
		if !row.AutoDelete || !c.killedAll.Load() { // after that, one with messages waits for a consumer
			names = append(names, row.Name)
		}
	}
	return names, err
}

// leader returns the index of a node that reports itself as the leader, or -1.
func (c *cluster) leader(ctx context.Context) int {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	found := make(chan int, len(c.nodes))
	for i, n := range c.nodes {
		go func() {
			s, err := c.status(ctx, i)
			if err != nil || s.Leader != n.id {
				i = -1
			}
			found <- i
		}()
	}
	for range c.nodes {
		if i := <-found; i >= 0 {
			return i
		}
	}
	return -1
}

// awaitHealthy waits until every node is ready and the leader reports all nodes as voters. It
// returns the leader's view of the cluster.
func (c *cluster) awaitHealthy(ctx context.Context, timeout time.Duration) (s native.ClusterStatus, err error) {
	err = await(ctx, timeout, "all nodes to be healthy", func(ctx context.Context) error {
		leader := c.leader(ctx)
		if leader < 0 {
			return errors.New("no leader")
		}
		if s, err = c.status(ctx, leader); err != nil {
			return err
		}
		for i := range c.nodes {
			if _, err := c.get(ctx, i, "/healthz/ready"); err != nil {
				return err
			}
		}
		voters := slices.DeleteFunc(slices.Clone(s.Members), func(m native.MemberStatus) bool {
			return m.State != native.StateLeader && m.State != native.StateFollower
		})
		if len(s.Members) != len(c.nodes) || len(voters) != len(c.nodes) {
			return fmt.Errorf("%d of %d members are voters; %s", len(voters), len(c.nodes), s.Advice())
		}
		return nil
	})
	return s, err
}

// await polls condition until it returns nil. On timeout, the error names what was awaited and
// wraps the condition's last error.
func await(ctx context.Context, timeout time.Duration, what string, condition func(context.Context) error) error {
	deadline, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := poll.Until(deadline, pollInterval, func() error { return condition(deadline) })
	if err != nil {
		return cmp.Or(ctx.Err(), fmt.Errorf("timed out after %v waiting for %s: %w", timeout, what, err))
	}
	return nil
}
