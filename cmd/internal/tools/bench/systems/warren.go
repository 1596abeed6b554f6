package systems

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/host/localcluster"
	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
	"github.com/warrenmq/warren/cmd/internal/tools/bench"
)

// WarrenOptions describes a Warren cluster and its clients.
type WarrenOptions struct {
	Executable  string
	Size        int      // number of nodes
	AMQP        bool     // clients use AMQP instead of the native protocol
	MQTT        bool     // the nodes also have an MQTT port
	STOMP       bool     // the nodes also have a STOMP port
	TLS         bool     // clients and nodes use TLS
	Permissions bool     // clients log in as a stored user with restricted permissions
	Lasting     bool     // the nodes run with lastingFlags
	Flags       []string // appended to each node's serve command
}

// lastingFlags make a short run cost what a lasting backlog does. No snapshot waits for a burst to be
// consumed, as by default once a backlog keeps growing, and one follows soon after the last message.
var lastingFlags = []string{"--snapshot-log-bytes=64MiB", "--snapshot-age=3s"}

// Warren returns a Warren cluster.
func Warren(o WarrenOptions) System {
	name := "warren"
	if o.AMQP {
		name = "warren-amqp"
	}
	if o.Lasting {
		o.Flags = slices.Concat(lastingFlags, o.Flags)
	}
	return System{Name: name, start: func(ctx context.Context, delays Delays) (*Cluster, error) {
		c, err := newCluster(name, delays)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, startTimeout)
		defer cancel()
		if err := startWarren(ctx, c, o); err != nil {
			c.Stop()
			return nil, err
		}
		return c, nil
	}}
}

func startWarren(ctx context.Context, c *Cluster, o WarrenOptions) error {
	all, err := localcluster.New(o.Executable, c.dir, o.Size, o.Flags...)
	if err != nil {
		return err
	}
	c.nodes = all.Processes()
	for _, p := range c.nodes {
		c.delayFsyncs(p)
	}
	if err := c.delayLinks(all.Raft()); err != nil {
		return err
	}
	if o.TLS {
		if err := all.EnableTLS(); err != nil {
			return err
		}
	}
	if o.MQTT {
		if err := all.EnableMQTT(); err != nil {
			return err
		}
		c.MQTT = all.MQTT()
	}
	if o.STOMP {
		if err := all.EnableSTOMP(); err != nil {
			return err
		}
		c.STOMP = all.STOMP()
	}
	if o.Permissions {
		all.EnablePermissions()
	}
	if err := all.Form(ctx); err != nil {
		return err
	}
	access := all.Access()
	dial := func(ctx context.Context, o ...client.Option) (*client.Connection, error) {
		return client.Dial(ctx, all.Servers(), append(access.Options(), o...)...)
	}
	c.Protocol = bench.Native{Dial: dial}
	if o.AMQP {
		protocol := &bench.AMQP{Quorum: true, TLS: access.TLS}
		for _, address := range all.AMQP() {
			protocol.URLs = append(protocol.URLs, access.AMQPURL(address))
		}
		c.Protocol, c.AMQP = protocol, protocol.URLs
	}
	c.HTTP = all.HTTP()
	c.whole = func(ctx context.Context, _ string) error {
		control, err := dial(ctx)
		if err != nil {
			return err
		}
		defer control.Close(ctx)
		_, err = all.AwaitHealthy(ctx, control)
		return err
	}
	c.caughtUp = func(ctx context.Context, node int, _ string) error { return c.awaitInstall(ctx, node) }
	c.leader = func(ctx context.Context, _ string) (*localcluster.Process, error) {
		control, err := dial(ctx)
		if err != nil {
			return nil, err
		}
		defer control.Close(ctx)
		status, err := control.ClusterStatus(ctx)
		if err != nil {
			return nil, err
		}
		return c.find(status.Leader)
	}
	return nil
}

// Transfer makes a node the leader of a Warren cluster that has neither TLS nor permissions.
func (c *Cluster) Transfer(ctx context.Context, node int) error {
	_, err := c.request(ctx, node, http.MethodPost, "/v1/cluster/transfer-leader", fmt.Sprintf(`{"node": %q}`, c.nodes[node].Name))
	return err
}

// Allocations returns the number of heap objects that the nodes of such a cluster have allocated,
// or 0 for another broker.
func (c *Cluster) Allocations(ctx context.Context) (sum float64, err error) {
	for node := range c.HTTP {
		n, err := c.Metric(ctx, node, "go_memstats_mallocs_total")
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

// AwaitSnapshots implements bench.Cluster. For another broker it returns at once.
func (c *Cluster) AwaitSnapshots(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	var applied float64
	for node := range c.HTTP {
		index, err := c.Metric(ctx, node, "warren_raft_applied_index")
		if err != nil {
			return err
		}
		applied = max(applied, index)
	}
	for node := 0; node < len(c.HTTP); {
		switch index, err := c.Metric(ctx, node, "warren_snapshot_index"); {
		case err != nil:
			return fmt.Errorf("wait for a snapshot of index %.0f: %w", applied, err)
		case index >= applied:
			node++
		default:
			time.Sleep(250 * time.Millisecond) // each request adds to the measured CPU time
		}
	}
	return nil
}

// Metric returns the value of a series without labels on a node of such a cluster.
func (c *Cluster) Metric(ctx context.Context, node int, series string) (n float64, err error) {
	page, err := c.request(ctx, node, http.MethodGet, "/metrics", "")
	if err != nil {
		return 0, err
	}
	_, value, _ := strings.Cut(page, "\n"+series+" ")
	if _, err := fmt.Sscan(value, &n); err != nil {
		return 0, fmt.Errorf("read %s: %w", series, err)
	}
	return n, nil
}

func (c *Cluster) request(ctx context.Context, node int, method, path, body string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://"+c.HTTP[node]+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/json")
	request.SetBasicAuth("guest", "guest")
	response, err := adminapi.Direct(request, nil)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK && response.StatusCode != http.StatusNoContent {
		err = fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	}
	return string(text), err
}
