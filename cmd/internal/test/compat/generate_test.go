package compat

import (
	"context"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// variant is one of the data directories of a fixture.
type variant struct {
	name, logStore string
	snapshots      bool
}

var variants = []variant{
	{"segments", "segments", true},
	{"bolt", "bolt", true},
	{"log-only", "segments", false},
}

func (v variant) path(fixture string) string {
	return filepath.Join("testdata", fixture, v.name+".tar.gz")
}

// addFixture uses a Warren binary to write all parts of a new fixture. It never replaces an
// existing fixture.
func addFixture(t *testing.T, binary, name string) {
	if !filepath.IsAbs(binary) || name != filepath.Base(name) {
		t.Fatal("adding a fixture needs -binary with an absolute path and -name with a directory name")
	}
	dir := filepath.Join("testdata", name)
	if _, err := os.Stat(dir); err == nil {
		t.Fatalf("%s already exists", dir)
	}
	archives := map[variant][]byte{}
	for _, v := range append(slices.Clone(variants), copies) {
		archives[v] = generate(t, binary, v)
	}
	check(t, os.MkdirAll(dir, 0o755))
	for v, archive := range archives {
		check(t, os.WriteFile(v.path(name), archive, 0o644))
	}
}

// generate runs the scenario on a single node, kills the node and returns the fixture's archive.
func generate(t *testing.T, binary string, v variant) []byte {
	w := startWriter(t, binary, v)
	defer w.nodes.StopAll()
	var r record

	writeRestore(t, binary, w)
	writeRecovery(t, w, v)
	writeLogins(t, w, v)
	writeTrash(t, w)
	writeAutomaticTrash(t, w)
	writeEarlierTTL(t, w)
	writeDefaultDeliveryLimit(t, w)
	writeVhostSetup(t, w, v)
	writePolicyBatch(t, w, v)
	writeCombinedPolicies(t, w)
	writeScheduled(t, w)
	writeWorkQueues(t, w, v)
	writeAnnotations(t, w, v)
	writeStreamProtocol(t, w, v)
	writePendingRetained(t, w, v)
	writeRequeues(t, w, v)
	writeClients(t, w, v)
	writeResumable(t, binary, w, "n2")
	early := w.connect(earlyVhost)
	for _, step := range scenario {
		step.write(early)
	}
	if v.snapshots {
		w.snapshot(early)
	}
	amend(early, "e")
	if v.snapshots {
		r.SnapshotIndex = w.snapshot(early)
	}
	w.kill()

	check(t, w.nodes.StartAll()) // logs the commands that follow a restart of the whole cluster
	writeResumable(t, binary, w, "n3")
	early = w.connect(earlyVhost)
	early.consume("auto-delete")
	amend(early, "f")
	r.Checkpoints = append(r.Checkpoints, takeCheckpoint(early, "restart"))
	fixture, finishCopies := t.TempDir(), func() {}
	if v == copies {
		finishCopies = startCopies(t, binary, w.endpoint, fixture)
	}
	late := w.connect(lateVhost)
	for _, step := range scenario {
		step.write(late)
		r.Checkpoints = append(r.Checkpoints, takeCheckpoint(late, step.name))
	}
	amend(late, "e")
	amend(late, "f")
	idle := takeCheckpoint(late, "amendments")
	r.Checkpoints = append(r.Checkpoints, idle)
	// A node that restarts with linked segments takes a snapshot before its first audit.
	if !v.snapshots {
		await(t, "an audit entry", func() bool { return takeCheckpoint(late, "").Index > idle.Index })
		r.Checkpoints = append(r.Checkpoints, takeCheckpoint(late, "audit"))
	}
	if v == copies { // a copy of a busy queue has more redelivered messages than the record
		last, since := idle.Index, time.Now()
		await(t, "an idle second", func() bool {
			if index := takeCheckpoint(late, "").Index; index != last {
				last, since = index, time.Now()
			}
			return time.Since(since) > time.Second
		})
	}
	// A node remembers the hashes of only its last 1,024 entries.
	r.Checkpoints = slices.DeleteFunc(r.Checkpoints, func(c checkpoint) bool { return c.Index+1000 < idle.Index })
	status, err := late.conn.ClusterStatus(late.ctx)
	check(t, err)
	finishCopies()
	w.kill()
	r.ClusterID, r.Written = status.ClusterID, time.Now().UTC()
	if w.snapshotIndex() != r.SnapshotIndex {
		t.Fatal("the scenario triggered a snapshot; raise --snapshot-log-bytes in startWriter")
	}

	if v.snapshots {
		w.expectFiles("shared-*.messages", "0*.messages", "segment-*.bodies")
	}

	if v != copies {
		check(t, os.Rename(unpack(t, pack(t, w.dir)), filepath.Join(fixture, dataDir)))
	}
	check(t, w.nodes.StartAll())
	r.Objects = observe(t, w.endpoint)
	encoded, err := json.MarshalIndent(r, "", "\t")
	check(t, err)
	check(t, os.WriteFile(filepath.Join(fixture, recordFile), encoded, 0o644))
	return pack(t, fixture)
}

func takeCheckpoint(s *session, step string) checkpoint {
	status, err := s.conn.ClusterStatus(s.ctx)
	check(s.t, err)
	return checkpoint{step, status.Members[0].StateHashIndex, status.Members[0].StateHash}
}

// writer is the process that writes a data directory.
type writer struct {
	t        *testing.T
	nodes    proctest.Cluster
	dir      string
	endpoint endpoint
	sessions []*session
}

func startWriter(t *testing.T, binary string, v variant) *writer {
	snapshotBytes := "64MiB"
	if v.snapshots {
		snapshotBytes = "3MiB" // more than one run of the scenario writes
	}
	n := proctest.New(t, binary, 1, "--log-store", v.logStore, "--snapshot-log-bytes", snapshotBytes,
		"--segment-size", "1MiB", "--min-disk-free", "0", "--disk-timeout", "1m", "--memory", "5GiB")
	check(t, n.EnableMQTT())
	check(t, n.StartAll())
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	return &writer{t: t, nodes: n, dir: filepath.Join(n.Dir(), "n1", "data"),
		endpoint: endpoint{n.Servers()[0], n.AMQP()[0], n.HTTP()[0], n.MQTT()[0], dial}}
}

// connect creates a virtual host and returns a session that stays open until the node is killed.
func (w *writer) connect(vhost string) *session {
	admin := w.endpoint.connect(w.t, "/")
	defer admin.close()
	check(w.t, admin.conn.PutVhost(admin.ctx, vhost))
	// Once the default user is stored, it needs a permission for each new virtual host.
	check(w.t, admin.conn.PutPermission(admin.ctx,
		client.Permission{Vhost: vhost, User: "guest", Configure: ".*", Write: ".*", Read: ".*"}))
	s := w.endpoint.connect(w.t, vhost)
	w.sessions = append(w.sessions, s)
	return s
}

// kill ends the node before its clients, so that their state stays in the data directory.
func (w *writer) kill() {
	check(w.t, w.nodes.Kill("n1"))
	for _, s := range w.sessions {
		s.close()
	}
	w.sessions = nil
}

// snapshot fills the log with unroutable messages until the node has taken a snapshot of
// everything before them, and returns the snapshot's index.
func (w *writer) snapshot(s *session) uint64 {
	index := takeCheckpoint(s, "").Index
	await(w.t, "a snapshot", func() bool {
		s.publish("", "unroutable", client.Message{AllowUnroutable: true, Body: make([]byte, 128<<10)})
		<-time.After(300 * time.Millisecond) // publish slowly, so that few filler messages follow the snapshot
		return w.snapshotIndex() >= index
	})
	return w.snapshotIndex()
}

// expectFiles checks that the snapshots link a file for each pattern.
func (w *writer) expectFiles(patterns ...string) {
	for _, pattern := range patterns {
		if names, _ := filepath.Glob(filepath.Join(w.dir, "snapshots", "*", "files", pattern)); len(names) == 0 {
			w.t.Fatalf("no snapshot has a file named %s", pattern)
		}
	}
}

func (w *writer) snapshotIndex() (newest uint64) {
	entries, err := os.ReadDir(filepath.Join(w.dir, "snapshots"))
	check(w.t, err)
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), ".tmp") {
			newest = max(newest, snapshotstore.IndexOf(entry.Name()))
		}
	}
	return newest
}
