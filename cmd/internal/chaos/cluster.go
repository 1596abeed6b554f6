package chaos

import (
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
	"syscall"
	"time"

	"github.com/warrenmq/warren/cmd/internal/chaos/conditions"
	"github.com/warrenmq/warren/cmd/internal/chaos/network"
	"github.com/warrenmq/warren/cmd/internal/localcluster"
	"github.com/warrenmq/warren/protocol/native"
)

// size is how many nodes are started.
const size = 3

// Bounds of what nodes may take.
const (
	formWithin = 60 * time.Second
	stopWithin = 15 * time.Second // more than the program's own bound
	askWithin  = 5 * time.Second
	lookEvery  = 50 * time.Millisecond
)

// cluster is the nodes that are started here, as processes on a network that can be cut. Used by one goroutine, but for
// what asks nodes.
type cluster struct {
	net   network.Network
	nodes []*node
	web   *http.Client
}

type node struct {
	localcluster.Process
	id     string
	data   string // its data directory
	paused bool
	disk   *smallDisk // where the data is; nil for a folder like any other

	conditions conditions.File
	slow       time.Duration // what its disk takes longer for a write
	clock      time.Duration // how far its wall clock is ahead
}

// smallDiskBytes is the size of the last node's disk, which can be filled up. Ten times less is used.
const smallDiskBytes = 512 << 20

// A disk that others are busy with is none that hangs; one in memory is nobody else's.
const (
	diskTimeout      = "30s"
	smallDiskTimeout = "2s"
)

// tight are settings with which a short run has many snapshots, segments and collected files.
var tight = []string{"--snapshot-log-bytes", "2MiB", "--segment-size", "1MiB", "--collect-records", "200", "--index-memory-messages", "1000",
	"--memory", "512MiB", "--min-disk-free", "16MiB", "--loopback-users", "none"}

// newCluster plans a cluster in a folder.
func newCluster(executable, dir string, loopback bool) (*cluster, error) {
	net, err := network.Open(size, loopback)
	if err != nil {
		return nil, err
	}
	c := &cluster{net: net}
	c.web = &http.Client{Timeout: askWithin, Transport: &http.Transport{DisableKeepAlives: true, DialContext: net.Dial}}
	var join []string
	for i := range size {
		join = append(join, net.Reach(i).Gossip)
	}
	for i := range size {
		listen, reach := net.Listen(i), net.Reach(i)
		id := fmt.Sprintf("n%d", i+1)
		n := &node{id: id, data: filepath.Join(dir, id, "data")}
		if err := os.MkdirAll(filepath.Dir(n.data), 0o755); err != nil {
			return nil, errors.Join(err, net.Close())
		}
		n.Process = localcluster.Process{Name: "node " + id, Dir: filepath.Dir(n.data)}
		n.conditions = conditions.File(filepath.Join(n.Dir, "conditions"))
		timeout := diskTimeout
		if i == size-1 {
			if n.disk, err = newSmallDisk(smallDiskBytes); err == nil { // else nobody's disk gets full
				n.data, timeout = n.disk.path()+"/data", smallDiskTimeout
			}
		}
		args := append([]string{"serve-badly", "--conditions", string(n.conditions), "--disk-timeout", timeout, "--node-id", id, "--data-dir", n.data, "--bootstrap-expect", fmt.Sprint(size), "--join", strings.Join(join, ","),
			"--native-addr", listen.Native, "--amqp-addr", listen.AMQP, "--http-addr", listen.HTTP, "--raft-addr", listen.Raft, "--gossip-addr", listen.Gossip,
			"--advertise-native", reach.Native, "--advertise-amqp", reach.AMQP, "--advertise-http", reach.HTTP, "--advertise-raft", reach.Raft,
			"--advertise-gossip", reach.Gossip}, tight...)
		n.Path, n.Args = net.Command(i, executable, args)
		c.nodes = append(c.nodes, n)
	}
	return c, nil
}

// servers returns the native addresses, urls those of AMQP.
func (c *cluster) servers() (all []string) {
	for i := range c.nodes {
		all = append(all, c.net.Reach(i).Native)
	}
	return all
}

func (c *cluster) urls() (all []string) {
	for i := range c.nodes {
		all = append(all, "amqp://guest:guest@"+c.net.Reach(i).AMQP+"/")
	}
	return all
}

func (c *cluster) start(i int) error {
	if err := c.net.Up(i); err != nil {
		return err
	}
	return c.nodes[i].Start()
}

// kill ends a node as kill -9 does.
func (c *cluster) kill(i int) error {
	c.net.Down(i)
	c.nodes[i].paused = false
	return c.nodes[i].Kill()
}

// stop ends a node in order.
func (c *cluster) stop(i int) error {
	n := c.nodes[i]
	if n.Ended() {
		return c.kill(i) // which says so
	}
	if err := n.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	return c.stopped(i)
}

// stopAll ends all nodes in order, at the same time.
func (c *cluster) stopAll() (err error) {
	var told []int
	for i, n := range c.nodes {
		if n.Ended() {
			err = errors.Join(err, c.kill(i))
		} else if e := n.Signal(syscall.SIGTERM); e != nil {
			err = errors.Join(err, e)
		} else {
			told = append(told, i)
		}
	}
	for _, i := range told {
		err = errors.Join(err, c.stopped(i))
	}
	return err
}

// stopped waits for the end of a node that was told to stop.
func (c *cluster) stopped(i int) error {
	n := c.nodes[i]
	status, err := n.Await(stopWithin)
	c.net.Down(i)
	if err == nil && status != 0 {
		err = fmt.Errorf("%s stopped with status %d", n.Name, status)
	}
	return err
}

// pause stops a node where it is, resume lets it go on.
func (c *cluster) pause(i int) error {
	c.nodes[i].paused = true
	return c.nodes[i].Signal(localcluster.PauseSignal)
}

func (c *cluster) resume(i int) error {
	c.nodes[i].paused = false
	return c.nodes[i].Signal(localcluster.ResumeSignal)
}

// close ends what still runs and takes the network down. With keep all data is then in the nodes' folders.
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

// get asks a node over HTTP.
func (c *cluster) get(ctx context.Context, i int, path string) ([]byte, error) {
	return c.ask(ctx, i, http.MethodGet, path)
}

func (c *cluster) ask(ctx context.Context, i int, method, path string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+c.net.Reach(i).HTTP+path, nil)
	if err != nil {
		return nil, err
	}
	request.SetBasicAuth("guest", "guest")
	r, err := c.web.Do(request)
	if err != nil {
		return nil, err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err == nil && r.StatusCode/100 != 2 {
		err = fmt.Errorf("%s answers %s: %.200s", c.nodes[i].id, r.Status, body)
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
	body, err := c.get(ctx, 0, "/api/queues?columns=name")
	if err != nil {
		return nil, err
	}
	var rows []struct{ Name string }
	err = json.Unmarshal(body, &rows)
	for _, row := range rows {
		names = append(names, row.Name)
	}
	return names, err
}

// leader returns who says of itself that it leads, or -1.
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

// whole waits until every node is ready and a leader tells that all are voters, and returns what it tells.
func (c *cluster) whole(ctx context.Context, within time.Duration) (s native.ClusterStatus, err error) {
	err = await(ctx, within, "all nodes are well", func(ctx context.Context) error {
		leader := c.leader(ctx)
		if leader < 0 {
			return errors.New("nobody leads")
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

// await waits for a condition and returns its last error when it does not come true in time.
func await(ctx context.Context, within time.Duration, what string, condition func(context.Context) error) error {
	limit, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	var last error
	for {
		err := condition(limit)
		if err == nil {
			return nil
		}
		if limit.Err() == nil || last == nil {
			last = err
		}
		if !pause(limit, lookEvery) {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return fmt.Errorf("not within %v: %s: %w", within, what, last)
		}
	}
}

// pause lets time go by; false when the context ended first.
func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}
