package server_test

import (
	"context"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
)

// Even if clients use up the whole graceful stop timeout, the Raft node must get enough time to
// close cleanly.
func TestSlowClientsLeaveTheNodeTimeToStop(t *testing.T) {
	s, err := server.New(server.Config{Cluster: cluster.Config{DataDir: t.TempDir(), DiskTimeout: time.Minute, RaftAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0"},
		NativeAddr: "127.0.0.1:0", CloseWithin: time.Nanosecond})
	succeed(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	succeed(t, s.Run(ctx))
}
