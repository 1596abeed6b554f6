package management_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

const erasedBody = "erased-body"

// publishAndErase leaves one message in the queue "kept". Before that, it erases messages that were
// only in the log, in a message file, and in a linked segment.
func (w *world) publishAndErase() {
	publish := func(queue, body string) {
		w.root.Must("POST", "/api/exchanges/%2F/amq.default/publish", fmt.Sprintf(
			`{"routing_key":%q,"payload":%q,"payload_encoding":"string","properties":{"delivery_mode":2}}`, queue, body))
	}
	w.root.Must("PUT", "/api/queues/%2F/kept", `{"durable":true}`)
	w.root.Must("PUT", "/api/queues/%2F/erased", `{"durable":false}`) // the trash does not take its messages
	publish("erased", erasedBody)
	for range 8 {
		publish("erased", strings.Repeat(erasedBody, 2000))
	}
	w.AwaitConvergence()
	for _, n := range w.Nodes {
		w.check(n.Node().Snapshot())
	}
	publish("erased", erasedBody)
	w.root.Must("DELETE", "/api/queues/%2F/erased/contents", "")
	publish("kept", "kept")
	w.AwaitConvergence()
}

// restartAfter stops all nodes for a time.
func (w *world) restartAfter(pause time.Duration) {
	w.check(w.Stop())
	time.Sleep(pause)
	for _, n := range w.Nodes {
		n.Restart()
	}
	w.Leader()
}

// awaitExpiry passes the first check for expired entries after a start, and the snapshots that follow.
func awaitExpiry() {
	time.Sleep(2 * time.Minute)
	synctest.Wait()
}

func (w *world) expectErased(root string) {
	w.t.Helper()
	for _, n := range w.Nodes {
		w.expectLogStatus(n, http.StatusGone)
		if got := n.Machine().Totals().Messages; got != 1 {
			w.t.Errorf("%s has %d messages, want 1", n.ID, got)
		}
	}
	files := os.DirFS(root)
	w.check(fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if entry.Name() == "log.db" {
			return err // a bolt log keeps deleted entries in its free pages
		}
		if content, _ := fs.ReadFile(files, name); bytes.Contains(content, []byte(erasedBody)) {
			w.t.Errorf("%s has the body of an erased message", name)
		}
		return err
	}))
}

// expectLogStatus asks for the log from its first entry, without reading the endless response.
func (w *world) expectLogStatus(n *nodetest.Node, want int) {
	w.t.Helper()
	response := w.get(n, webtest.Root, "/api/log?from=1")
	w.check(response.Body.Close())
	if response.StatusCode != want {
		w.t.Errorf("the log of %s has status %d, want %d", n.ID, response.StatusCode, want)
	}
}

func TestErasedMessageLeavesTheLogAfterADay(t *testing.T) {
	for _, store := range []string{"segments", "bolt"} {
		t.Run(store, func(t *testing.T) {
			root := t.TempDir()
			inWorld(t, func(t *testing.T, w *world) {
				w.publishAndErase()
				w.restartAfter(26 * time.Hour)
				awaitExpiry()
				w.expectErased(root)
				w.restartAfter(0)
				w.expectErased(root)
			}, nodetest.OnDisk(root), func(c *server.Config) { c.Cluster.LogStore = store })
		})
	}
}

// The times are scaled down, because a running cluster is slow to simulate.
func TestErasedMessageLeavesTheLogOfAQuietCluster(t *testing.T) {
	const day, scale = 24 * time.Hour, 400
	root := t.TempDir()
	inWorld(t, func(t *testing.T, w *world) {
		w.publishAndErase()
		archiver := w.replicate(w.followers[0], webtest.Root)
		for end := time.Now().Add(2 * day / scale); time.Now().Before(end); {
			w.check(archiver.catchUp())
		}
		w.expectErased(root)
	}, nodetest.OnDisk(root), func(c *server.Config) {
		c.Cluster.LogAge, c.Cluster.SnapshotAge, c.Broker.AuditEvery = day/scale, time.Hour/scale, 10*time.Second/scale
	})
}

func TestLogIsKept(t *testing.T) {
	for name, c := range map[string]struct {
		age       time.Duration
		retention int64
	}{
		"for a day":           {age: 23 * time.Hour},
		"by a retention size": {age: 26 * time.Hour, retention: 1 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.publishAndErase()
				w.restartAfter(c.age)
				for _, n := range w.Nodes {
					w.check(n.Node().Snapshot())
				}
				awaitExpiry()
				for _, n := range w.Nodes {
					w.expectLogStatus(n, http.StatusOK)
				}
			}, func(s *server.Config) { s.Cluster.TrailingBytes = c.retention })
		})
	}
}
