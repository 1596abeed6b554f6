//go:build processes

package nodetls

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/host/pki"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

const testTimeout = time.Minute

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// node is a server that can be restarted with the same addresses and data.
type node struct {
	*server.Server
	config server.Config
	stop   func()

	mu     sync.Mutex // guards logged
	logged strings.Builder
}

// newCluster configures three nodes with a copy of their files from a new authority.
func newCluster(t *testing.T) ([]*node, *pki.Authority) {
	a, err := pki.Init(t.TempDir(), []pki.Node{{Name: "n1"}, {Name: "n2"}, {Name: "n3"}}, pki.Options{})
	must(t, err)
	addresses, err := loopback.Addresses(12)
	must(t, err)
	var nodes []*node
	for i := range 3 {
		n := &node{}
		n.config = server.Config{NativeAddr: addresses[3+i], AMQPAddr: addresses[6+i], CloseWithin: testTimeout,
			Logger: slog.New(slog.NewTextHandler(n, nil)), NodeTLS: server.NodeTLS{Dir: t.TempDir()},
			Cluster: cluster.Config{NodeID: fmt.Sprint("n", i+1), DataDir: t.TempDir(), RaftAddr: addresses[9+i],
				GossipAddr: addresses[i], Join: addresses[:3], BootstrapExpect: 3, SegmentBytes: 4 << 20,
				DiskTimeout: testTimeout}}
		n.install(t, a)
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(n.log())
			}
		})
		nodes = append(nodes, n)
	}
	return nodes, a
}

// install copies the node's files to its --tls-dir, and reports which ones changed.
func (n *node) install(t *testing.T, a *pki.Authority) (changed []string) {
	from := a.NodeDir(n.config.Cluster.NodeID)
	entries, err := os.ReadDir(from)
	must(t, err)
	for _, e := range entries {
		data, err := os.ReadFile(filepath.Join(from, e.Name()))
		must(t, err)
		to := filepath.Join(n.config.NodeTLS.Dir, e.Name())
		if old, _ := os.ReadFile(to); string(old) != string(data) {
			must(t, os.WriteFile(to, data, 0o600))
			changed = append(changed, e.Name())
		}
	}
	return changed
}

func (n *node) start(t *testing.T, mode cluster.TLSMode) {
	n.config.NodeTLS.Mode = mode
	s, err := server.New(n.config)
	must(t, err)
	n.Server, n.stop = s, proctest.Serve(t, s.Run)
}

func (n *node) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.logged.Write(p)
}

func (n *node) log() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.logged.String()
}

// awaitHealthy waits until every node is ready and can open connections to all others, and reports
// each one's mode.
func awaitHealthy(t *testing.T, nodes []*node) {
	t.Helper()
	eventually(t, "a healthy cluster", func() bool {
		for _, n := range nodes {
			status, err := n.Broker().Status(t.Context())
			if err != nil || len(status.Members) != len(nodes) || n.Node().Ready(t.Context()) != nil {
				return false
			}
			for i, m := range status.Members {
				if m.ClusterTLS != string(nodes[i].config.NodeTLS.Mode) {
					return false
				}
			}
		}
		return true
	})
}

var eventually = proctest.Poller{Timeout: testTimeout, Interval: 10 * time.Millisecond}.Await

var must = proctest.Must
