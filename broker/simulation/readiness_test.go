package simulation

import (
	"context"
	"io"
	"net"
	"net/http"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
)

const (
	readyPath  = "/healthz/ready"
	quorumPath = "/api/health/checks/node-is-quorum-critical"
)

func limitSnapshotRate(c *Cluster) {
	c.Configure = func(config *server.Config) {
		config.Cluster.SnapshotRate = 1 << 20
	}
}

// probe sends a GET request to node i and reports whether the status was 200.
func (c *Cluster) probe(t *testing.T, i int, path string) (ok bool, body string) {
	t.Helper()
	web := http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return c.Net.Attach("probe").Dial(ctx, address)
		}}}
	r, err := web.Get("http://guest:guest@" + c.Names()[i] + ":15672" + path)
	noError(t, err)
	defer r.Body.Close()
	b, err := io.ReadAll(r.Body)
	noError(t, err)
	return r.StatusCode == http.StatusOK, string(b)
}

func (c *Cluster) awaitOK(t *testing.T, i int, path string) {
	t.Helper()
	var body string
	if !await(time.Minute, func() (ok bool) { ok, body = c.probe(t, i, path); return ok }) {
		t.Fatalf("%s of %s: %s", path, c.Names()[i], body)
	}
}

func TestQuarantinedNodeDoesNotCountAsReady(t *testing.T) {
	withCluster(t, limitSnapshotRate, func(t *testing.T, c *Cluster) {
		leader := c.Leader()
		corrupt := (leader + 1) % Nodes
		c.awaitOK(t, corrupt, readyPath)
		c.Crash(corrupt, 0)
		noError(t, c.Disk(corrupt).RemoveAll(path.Join(dataDir, "log")))
		c.mustStart(t, corrupt)
		if node := c.Server(corrupt).Node(); !await(time.Minute, node.CaughtUp) || !node.Quarantined() {
			t.Fatal("the node should have caught up and still be quarantined")
		}
		for path, i := range map[string]int{readyPath: corrupt, quorumPath: leader} {
			if ok, body := c.probe(t, i, path); ok || !strings.Contains(body, "quarantined") {
				t.Errorf("%s: got %s, want a failure that names the quarantine", path, body)
			}
		}
		if _, body := c.probe(t, leader, "/v1/cluster"); !strings.Contains(body, `"state": "quarantined"`) {
			t.Errorf("the status does not show the quarantine: %s", body)
		}
		c.awaitOK(t, corrupt, readyPath)
		c.awaitOK(t, leader, quorumPath)
		c.Crash(leader, 0)
		if !await(10*time.Second, c.serving) {
			t.Error("both checks passed, but no node took over")
		}
	})
}

func TestChecksWaitForAFollowerThatNeedsASnapshot(t *testing.T) {
	for _, tc := range []struct {
		name, path string
		wipe       bool
	}{{"ready", readyPath, false}, {"quorum", quorumPath, false}, {"ready after replacement", readyPath, true}} {
		t.Run(tc.name, func(t *testing.T) {
			withCluster(t, limitSnapshotRate, func(t *testing.T, c *Cluster) {
				leader := c.Leader()
				behind := (leader + 1) % Nodes
				c.awaitOK(t, behind, readyPath)
				c.Crash(behind, 0)
				if tc.wipe {
					c.Wipe(behind)
				}
				time.Sleep(time.Second) // the leader starts dialling the crashed node to send the current commit index
				synctest.Wait()
				const count = 40
				c.publishLarge(t, count)
				c.mustStart(t, behind)

				c.awaitOK(t, map[string]int{readyPath: behind, quorumPath: leader}[tc.path], tc.path)
				if q, _ := c.Server(behind).Machine().Queue(1, "q"); q.Messages != count {
					t.Errorf("the check passed with %d of %d messages on the follower", q.Messages, count)
				}
				c.Crash(leader, 0)
				if !await(10*time.Second, c.serving) {
					t.Error("the check passed, but no node took over")
				}
			})
		})
	}
}

// publishLarge publishes messages to the queue q slowly enough for snapshots to truncate the log.
func (c *Cluster) publishLarge(t *testing.T, count int) {
	t.Helper()
	ctx := t.Context()
	conn, err := client.Dial(ctx, c.Addresses(), client.WithDialer(c.Net.Attach("c1").Dial), client.WithLogger(c.Log))
	noError(t, err)
	defer conn.Close(ctx)
	ch, err := conn.Channel(ctx)
	if err == nil {
		_, err = ch.DeclareQueue(ctx, client.Queue{Name: "q", Durable: true})
	}
	for i := 0; i < count && err == nil; i++ {
		_, err = ch.Publish(ctx, "", "q", client.Message{Body: make([]byte, 100<<10)})
		time.Sleep(50 * time.Millisecond)
	}
	noError(t, err)
}
