package server

import (
	"context"
	"net"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/bridge/federation"
	"github.com/warrenmq/warren/broker/internal/bridge/shovel"
	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
)

// shovels runs the node's shovels and federation links, which stop before the other components.
type shovels struct {
	runner *shovel.Runner
	links  *federation.Planner
	cancel context.CancelFunc // nil until start
	done   chan struct{}
}

func newShovels(b *broker.Broker, c *Config, unwritten func() uint64) *shovels {
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	if c.Cluster.Network != nil {
		dial = c.Cluster.Network.Dial
	}
	links := federation.NewPlanner(b.ClusterName, int64(c.Memory.InFlight), c.Logger)
	return &shovels{done: make(chan struct{}), links: links, runner: shovel.New(shovel.Config{Broker: b, Dial: dial,
		Logger: c.Logger, Version: c.Cluster.Version, MaxMessage: c.AMQP.MaxMessage, Memory: int(c.Memory.InFlight),
		Unwritten: unwritten, MaxUnwritten: c.Memory.Unwritten, Disabled: c.NoLinks,
		Managed: links.Plan, Spool: newSpool(c, "shovel-spool")})}
}

func (s *shovels) start() {
	var ctx context.Context
	ctx, s.cancel = context.WithCancel(context.Background())
	go func() {
		defer close(s.done)
		s.runner.Run(ctx)
	}()
}

// stop tells the shovels to stop. If graceful is set, it waits for them until ctx ends.
func (s *shovels) stop(ctx context.Context, graceful bool) {
	if s.cancel == nil {
		return
	}
	s.cancel()
	if graceful {
		select {
		case <-s.done:
		case <-ctx.Done():
		}
	}
}

func (s *shovels) problems() []nodeinfo.Problem {
	return append(shovel.Problems(s.runner), s.links.Problems(s.runner)...)
}

func (s *shovels) wait() {
	if s.cancel != nil {
		<-s.done
	}
}
