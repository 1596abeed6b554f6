package compat

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/backupfile"
)

// writeRestore uses the commands of feature levels 4, 18 and 21: it restores a backup of another
// node, which has queues in the virtual host "/", into the new node w, and releases its links.
func writeRestore(t *testing.T, binary string, w *writer) {
	source := startWriter(t, binary, variant{logStore: "segments"})
	defer source.nodes.StopAll()
	s := source.endpoint.connect(t, "/")
	s.queue("restored", nil, "a", "b")
	large := message("large", nil)
	large.Body = make([]byte, 600<<10) // takes several commands
	s.publish("", "restored", large)
	writeLinkedSegments(s)
	const upstream = "parameters/federation-upstream/%2F/held"
	s.request("PUT", upstream, `{"value": {"uri": "amqp://"}}`)
	writeHeld(s)
	backup := s.request("GET", "backup", "")
	s.close()

	s = w.endpoint.connect(t, "/")
	defer s.close()
	s.request("PUT", "queues/%2F/replaced", "{}")
	s.request("POST", "restore?hold-links=true&replace=true&continue-clock=true", backup)
	s.request("DELETE", "link-hold", "")
	s.request("DELETE", upstream, "")
}

const levelSharedBodies = 18

// checkRestoredBodies reads the shared bodies of writeRestore.
func checkRestoredBodies(t *testing.T, n *node, level uint16) {
	if level >= levelSharedBodies {
		s := n.endpoint.connect(t, "/")
		defer s.close()
		checkLinkedSegments(s)
	}
}

// TestFixturesCanBeRestored backs up each fixture at its own feature level and restores it into a new
// node. After a restart, that node must behave like the upgraded fixture.
func TestFixturesCanBeRestored(t *testing.T) {
	fixtures, err := os.ReadDir("testdata")
	check(t, err)
	for _, fixture := range fixtures {
		if fixture.IsDir() {
			t.Run(fixture.Name(), func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { testRestore(t, fixture.Name(), variants[0]) })
			})
		}
	}
}

func testRestore(t *testing.T, name string, v variant) {
	root, r := readFixture(t, name, v)
	time.Sleep(time.Until(r.Written.Add(time.Minute)))
	n := open(t, filepath.Join(root, dataDir), v)
	checkReplay(t, n, r)
	level := n.Machine().FeatureLevel()
	var export, file bytes.Buffer
	var index uint64
	check(t, n.Machine().ExportIntact(func(h fsm.ExportHead) (io.Writer, error) {
		index = h.Index
		return &export, nil
	}))
	n.stop()
	w, err := backupfile.NewWriter(&file, backupfile.Header{Index: index, FeatureLevel: level, ExportBytes: uint64(export.Len())})
	check(t, err)
	_, err = export.WriteTo(w)
	check(t, err)
	check(t, w.Close())

	dir := t.TempDir()
	n = open(t, dir, v)
	n.serve()
	await(t, "a leader", func() bool { return n.Broker().Where().Serving })
	n.restore(t, &file)
	n.stop()

	time.Sleep(time.Until(r.Written.Add(50 * time.Minute)))
	n = open(t, dir, v)
	n.serve()
	for name, fields := range r.Objects {
		if strings.Contains(name, "/aging ") || strings.Contains(name, "/held-stream ") { // the hold postpones their end
			delete(fields, "expires")
		}
	}
	observe(t, n.endpoint).expect(t, "after a restore", r.Objects)
	n.inEachVhost(t, func(s *session) { checkContents(s, level) })
	n.inEachVhost(t, checkRouting, checkDeliveries, checkLimits, checkDeduplication, checkPendingDeadLetter, checkTimersPending)
	checkAnnotations(t, n, level)
	checkRequeues(t, n, level)
	checkUnseen(t, n, level)
	checkTrash(t, n, level)
	checkStreamProtocol(t, n, level)
	checkRestoredBodies(t, n, level)
	if level >= levelRandomExchange {
		n.inEachVhost(t, checkRandom)
	}
	if level >= fsm.LevelMQTT {
		n.inEachVhost(t, func(s *session) { checkMQTT(s, true) })
	}
	if level >= fsm.LevelMQTTQueues {
		n.inEachVhost(t, checkQoS0)
	}
	if level >= usersLevel {
		n.inEachVhost(t, checkLogins)
	}
	n.inEachImported(t, level, func(s *session) { checkImported(n.Machine(), s) })
	n.inEachWithStreams(t, level, func(s *session) { checkStreams(n.Machine(), s) })
	n.stop()

	time.Sleep(time.Until(r.Written.Add(61 * time.Minute)))
	n = open(t, dir, v)
	n.serve()
	n.inEachVhost(t, checkTimersFired)
	n.inEachImported(t, level, checkImportedDelays)
	n.inEachWithStreams(t, level, func(s *session) { s.expectIDs("aging", "0 1") })
	n.stop()

	time.Sleep(time.Until(r.Written.Add(25 * time.Hour))) // the restore's hold has ended
	n = open(t, dir, v)
	n.serve()
	n.inEachVhost(t, checkAbandoned)
	n.inEachWithStreams(t, level, checkStreamsAged)
	if level >= fsm.LevelMQTT {
		n.inEachVhost(t, checkMQTTTimersFired)
	}
}

func (n *node) restore(t *testing.T, file io.Reader) {
	transport := &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return n.endpoint.dial(ctx, address) }}
	response, err := (&http.Client{Transport: transport}).Post("http://guest:guest@"+n.HTTPAddr()+"/api/restore",
		"application/octet-stream", file)
	check(t, err)
	defer response.Body.Close()
	if body, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
		t.Fatalf("restore: %s: %s", response.Status, body)
	}
}
