package server_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

func TestSnapshotPausesUnlessSomethingWaitsForIt(t *testing.T) {
	const writeTime, logBytes = 10 * time.Millisecond, 4 << 20
	bodies := make([]string, logBytes/800)
	for i := range bodies {
		bodies[i] = strings.Repeat("x", 900) // too small to stay in the log
	}
	for name, c := range map[string]struct {
		meanwhile func(testCluster, *nodetest.Node)
		pauses    bool
	}{
		"nothing waits":   {func(testCluster, *nodetest.Node) {}, true},
		"the next is due": {func(c testCluster, n *nodetest.Node) { c.dial(n).Fill("later", bodies...) }, false},
		"a caller waits":  {func(c testCluster, n *nodetest.Node) { go n.Node().Snapshot() }, false},
		"the node stops":  {func(_ testCluster, n *nodetest.Node) { n.BeginStop() }, false},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				var writes, first, last atomic.Int64
				nodes := testCluster{nodetest.Start(t, 1, func(c *server.Config) {
					c.Cluster.SnapshotBytes = logBytes
					c.Cluster.Files = vfs.Hook(c.Cluster.Files, func(op vfs.Op, name string, size int, call func(int) error) error {
						if op == vfs.OpWrite && strings.HasSuffix(name, ".messages") && writes.Add(1) <= 12 {
							first.CompareAndSwap(0, time.Now().UnixNano())
							<-time.After(writeTime)
							last.Store(time.Now().UnixNano())
						}
						return call(size)
					})
				}), t}
				n := nodes.Leader()
				client := nodes.dial(n)
				client.Channel(1).Queue("q")
				client.Channel(2).Queue("later")
				client.Fill("q", bodies...)
				client.Close()
				for writes.Load() == 0 {
					<-time.After(time.Millisecond)
				}
				c.meanwhile(nodes, n)
				nodes.Await("the snapshot", func() bool { return writes.Load() > 12 })
				took := time.Duration(last.Load() - first.Load())
				if pauses := took > 3*12*writeTime; pauses != c.pauses {
					t.Errorf("12 writes of %v took %v; want pauses: %v", writeTime, took, c.pauses)
				}
			})
		})
	}
}
