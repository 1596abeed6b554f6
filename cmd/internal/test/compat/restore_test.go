package compat

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cmd/internal/remote/archive"
	"github.com/warrenmq/warren/cmd/internal/remote/objstore"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/fsm"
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

// TestCopiesCanBeRestored restores the backup and the archive of each fixture into a new node. After a
// restart, that node must behave like the upgraded data directory.
func TestCopiesCanBeRestored(t *testing.T) {
	const levelBackups, levelArchives = 4, 19
	for _, name := range fixtureNames(t) {
		level := 0 // of the first release
		_, _ = fmt.Sscanf(name, "level-%d", &level)
		for kind, c := range map[string]struct {
			since int
			read  func(t *testing.T, root string) []byte
		}{"backup": {levelBackups, readBackup}, "archive": {levelArchives, replayArchive}} {
			if level >= c.since {
				t.Run(name+"/"+kind, func(t *testing.T) {
					t.Parallel()
					root, r := readFixture(t, name, copies)
					backup := c.read(t, root)
					synctest.Test(t, func(t *testing.T) { testRestore(t, backup, r, uint16(level)) })
				})
			}
		}
	}
}

func readBackup(t *testing.T, root string) []byte {
	backup, err := os.ReadFile(filepath.Join(root, backupFile))
	check(t, err)
	return backup
}

// replayArchive verifies an archive, and returns a backup of its newest point.
func replayArchive(t *testing.T, root string) []byte {
	r := archive.Reader{Store: objstore.Dir(filepath.Join(root, archiveDir)), WorkDir: t.TempDir()}
	chains, err := archive.List(t.Context(), r.Store, "")
	check(t, err)
	report, err := r.Verify(t.Context(), chains)
	check(t, errors.Join(err, report.Failure))
	if len(report.Problems) > 0 || report.LogObjects == 0 || report.Hashes == 0 {
		t.Fatalf("got %+v, want log objects and matching hashes without problems", report)
	}
	state, err := r.Restore(t.Context(), archive.Target{})
	check(t, err)
	defer state.Close()
	var backup bytes.Buffer
	check(t, state.WriteBackup(&backup, nil))
	return backup.Bytes()
}

func testRestore(t *testing.T, backup []byte, r record, level uint16) {
	v := variants[0]
	time.Sleep(time.Until(r.Written.Add(time.Minute)))
	dir := t.TempDir()
	n := open(t, dir, v)
	n.serve()
	await(t, "a leader", func() bool { return n.Broker().Where().Serving })
	n.restore(t, bytes.NewReader(backup))
	n.stop()

	time.Sleep(time.Until(r.Written.Add(50 * time.Minute)))
	n = open(t, dir, v)
	n.serve()
	r.Objects.omitHeldExpiry()
	observe(t, n.endpoint).expect(t, "after a restore", r.Objects)
	n.inEachVhost(t, func(s *session) { checkContents(s, level) })
	n.inEachVhost(t, checkRouting, checkDeliveries, checkLimits, checkDeduplication, checkPendingDeadLetter, checkTimersPending)
	checkAnnotations(t, n, level)
	checkRequeues(t, n, level)
	checkUnseen(t, n, level)
	checkTrash(t, n, level)
	checkAutomaticTrash(t, n, level)
	checkStreamProtocol(t, n, level)
	checkPendingRetained(t, n, level)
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

// restore loads a backup, and releases its links.
func (n *node) restore(t *testing.T, file io.Reader) {
	transport := &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return n.endpoint.dial(ctx, address) }}
	client, api := &http.Client{Transport: transport}, "http://guest:guest@"+n.HTTPAddr()+"/api/"
	response, err := client.Post(api+"restore", "application/octet-stream", file)
	check(t, err)
	defer response.Body.Close()
	if body, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
		t.Fatalf("restore: %s: %s", response.Status, body)
	}
	if n.Machine().LinksHeld() {
		_, _, err := proctest.Request(client, "DELETE", api+"link-hold", "")
		check(t, err)
	}
}
