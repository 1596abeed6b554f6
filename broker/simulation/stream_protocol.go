package simulation

import (
	"context"
	"net"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/broker/internal/test/streamcheck"
)

const (
	streamPort = ":5552"
	streamPace = 500 * time.Millisecond
)

// streamReport holds the figures of the clients of the stream protocol.
type streamReport struct {
	streamcheck.Counts
	Survived int // sum over all connections of the leader changes that they outlived
}

// startStreamProtocol starts the clients. It returns nil after recording a violation if that fails.
func startStreamProtocol(c *Cluster, h *history.History, seed uint64) *streamcheck.Workload {
	w, err := streamcheck.Start(context.Background(), streamcheck.Config{Nodes: Nodes, User: "guest", Password: "guest",
		Seed: seed, History: h, Pace: streamPace, Patience: amqpPatience,
		Dial: func(ctx context.Context, client string, i int) (net.Conn, error) {
			return c.Net.Attach(client).Dial(ctx, c.machines[i].name+streamPort)
		}})
	if err != nil {
		h.Violation("%v", err)
	}
	return w
}
