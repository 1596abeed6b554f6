package systems

import (
	"context"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/bench"
	"github.com/warrenmq/warren/cmd/internal/localcluster"
)

// WarrenOptions describes a Warren cluster and its clients.
type WarrenOptions struct {
	Executable  string
	Size        int      // number of nodes
	AMQP        bool     // clients use AMQP instead of the native protocol
	TLS         bool     // clients and nodes use TLS
	Permissions bool     // clients log in as a stored user with restricted permissions
	Flags       []string // appended to each node's serve command
}

// Warren returns a Warren cluster.
func Warren(o WarrenOptions) System {
	name := "warren"
	if o.AMQP {
		name = "warren-amqp"
	}
	return System{name, func(ctx context.Context) (*Cluster, error) {
		c, err := newCluster(name)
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
	if o.TLS {
		if err := all.EnableTLS(); err != nil {
			return err
		}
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
	return nil
}
