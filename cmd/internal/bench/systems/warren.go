package systems

import (
	"context"
	"net/url"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/bench"
	"github.com/warrenmq/warren/cmd/internal/localcluster"
)

// Warren returns a Warren cluster of size nodes, driven over the native protocol or AMQP. flags are
// appended to each node's serve command.
func Warren(executable string, size int, amqp bool, flags []string) System {
	name := "warren"
	if amqp {
		name = "warren-amqp"
	}
	return System{name, func(ctx context.Context) (*Cluster, error) {
		c, err := newCluster(name)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, startTimeout)
		defer cancel()
		if err := startWarren(ctx, c, executable, size, amqp, flags); err != nil {
			c.Stop()
			return nil, err
		}
		return c, nil
	}}
}

func startWarren(ctx context.Context, c *Cluster, executable string, size int, amqp bool, flags []string) error {
	all, err := localcluster.New(executable, c.dir, size, flags...)
	if err != nil {
		return err
	}
	c.nodes = all.Processes()
	dial := func(ctx context.Context, o ...client.Option) (*client.Connection, error) {
		return client.Dial(ctx, all.Servers(), o...)
	}
	c.Protocol = bench.Native{Dial: dial}
	if amqp {
		protocol := &bench.AMQP{Quorum: true}
		for _, address := range all.AMQP() {
			protocol.URLs = append(protocol.URLs, (&url.URL{Scheme: "amqp", User: url.UserPassword("guest", "guest"), Host: address, Path: "/"}).String())
		}
		c.Protocol = protocol
	}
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
	return all.Form(ctx)
}
