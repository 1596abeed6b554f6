package compat

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/clustertest"
	"github.com/warrenmq/warren/fsm"
)

var (
	binaryFlag = flag.String("binary", "", "absolute `path` of a Warren binary with which to add a fixture")
	nameFlag   = flag.String("name", "", "`name` of the fixture to add")
)

func TestFixturesOpenWithAllState(t *testing.T) {
	if *binaryFlag != "" || *nameFlag != "" {
		addFixture(t, *binaryFlag, *nameFlag)
	}
	for i, name := range fixtureNames(t) {
		selected := scaled(variants[:1], variants)
		if name == *nameFlag || i == 0 {
			selected = variants
		}
		for _, v := range selected {
			t.Run(name+"/"+v.name, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { testFixture(t, name, v) })
			})
		}
	}
}

// fixtureNames begins with the first release.
func fixtureNames(t *testing.T) (names []string) {
	entries, err := os.ReadDir("testdata")
	check(t, err)
	for _, entry := range entries {
		if entry.IsDir() {
			names = append(names, entry.Name())
		}
	}
	return names
}

// readFixture unpacks a fixture into a temporary directory.
func readFixture(t *testing.T, name string, v variant) (root string, r record) {
	archive, err := os.ReadFile(v.path(name))
	check(t, err)
	root = unpack(t, archive)
	encoded, err := os.ReadFile(filepath.Join(root, recordFile))
	check(t, err)
	check(t, json.Unmarshal(encoded, &r))
	return root, r
}

func testFixture(t *testing.T, name string, v variant) {
	root, r := readFixture(t, name, v)

	// Virtual time starts in 2000, so the fixture has the given age whatever the real date is.
	openAt := func(age time.Duration) *node {
		time.Sleep(time.Until(r.Written.Add(age)))
		return open(t, filepath.Join(root, dataDir), v)
	}

	n := openAt(time.Minute)
	checkReplay(t, n, r)
	level := n.Machine().FeatureLevel() // the level at which the fixture was written, as the state hashes confirm
	checkStateAtCrash(t, n.Machine())
	checkResumableAtCrash(t, n.Machine())
	checkClientsAtCrash(t, n.Machine())
	checkLimitScale(t, n.Machine(), level)
	n.serve()
	await(t, "the newest feature level", func() bool { return n.Machine().FeatureLevel() == fsm.MaxFeatureLevel() })
	observe(t, n.endpoint).expect(t, "after opening", r.Objects)
	if records := n.Machine().SessionRecords(); len(records) > 0 {
		t.Errorf("session records outlived a cold start: %+v", records)
	}
	n.inEachVhost(t, func(s *session) { checkContents(s, level) })
	checkAccess(t, n, level)
	check(t, n.Node().Snapshot())
	n.stop()

	n = openAt(50 * time.Minute)
	if index, end := n.Node().Stats().SnapshotIndex, r.Checkpoints[len(r.Checkpoints)-1].Index; index <= end {
		t.Fatalf("restarted from snapshot %d, want one after index %d", index, end)
	}
	n.serve()
	observe(t, n.endpoint).expect(t, "after a new snapshot and a restart", r.Objects)
	n.inEachVhost(t, checkRouting, checkDeliveries, checkLimits, checkDeduplication, checkPendingDeadLetter, checkTimersPending)
	checkAccess(t, n, level)
	n.inEachVhost(t, checkNewUser)
	n.inEachVhost(t, func(s *session) { checkProducerScope(n.Machine(), s, level >= fsm.LevelScopedProducers) })
	n.inEachImported(t, level, func(s *session) { checkImported(n.Machine(), s) })
	if level >= fsm.LevelCopyOrigins {
		n.inEachVhost(t, func(s *session) { checkCopyOrigin(n.Machine(), s) })
	}
	if level >= levelShovelTies {
		n.inEachVhost(t, func(s *session) { checkShovelTies(n.Machine(), s) })
	}
	if level >= levelExchangeShovels {
		n.inEachVhost(t, checkExchangeShovel)
		n.inEachVhost(t, checkCountingShovel)
	}
	if level >= fsm.LevelFederation {
		n.inEachVhost(t, func(s *session) { checkFederation(n.Machine(), s) })
	}
	if level >= fsm.LevelDeferral {
		n.inEachVhost(t, checkDeferred)
	}
	n.inEachWithStreams(t, level, func(s *session) { checkStreams(n.Machine(), s) })
	if level >= levelStreamPolicies {
		n.inEachVhost(t, checkStreamPolicy)
	}
	if level >= levelLargePolicies {
		n.inEachVhost(t, checkLargePolicies)
	}
	if level >= levelLinkedSegments {
		n.inEachVhost(t, checkLinkedSegments)
	}
	n.inEachVhost(t, checkVhostLimits)
	checkAnnotations(t, n, level)
	checkRequeues(t, n, level)
	checkUnseen(t, n, level)
	checkHeld(t, n, level)
	checkEarlierTTL(t, n, level)
	checkDefaultDeliveryLimit(t, n, level)
	checkCombinedPolicies(t, n.Machine(), level)
	checkVhostSetup(t, n.Machine(), level)
	checkPolicyBatch(t, n.Machine(), level)
	checkWorkQueues(t, n, level)
	checkScheduled(t, n, level)
	checkTrash(t, n, level)
	checkAutomaticTrash(t, n, level)
	checkStreamProtocol(t, n, level)
	checkPendingRetained(t, n, level)
	checkRestoredBodies(t, n, level)
	if level >= levelRandomExchange {
		n.inEachVhost(t, checkRandom)
	}
	if level >= fsm.LevelMQTT {
		n.inEachVhost(t, func(s *session) { checkMQTT(s, false) })
	}
	if level >= fsm.LevelMQTTQueues {
		n.inEachVhost(t, checkQoS0)
	}
	n.stop()

	n = openAt(61 * time.Minute)
	n.serve()
	n.inEachVhost(t, checkTimersFired, checkAbandoned)
	n.inEachImported(t, level, checkImportedDelays)
	checkScheduledArrived(t, n, level)
	checkScheduledJobsArrived(t, n, level)
	n.inEachWithStreams(t, level, checkStreamsAged)
	if level >= fsm.LevelMQTT {
		n.inEachVhost(t, checkMQTTTimersFired)
	}
}

// checkLimitScale checks the scale that follows from the --memory in startWriter.
func checkLimitScale(t *testing.T, m *fsm.Machine, level uint16) {
	const levelScaledLimits = 26
	want := uint16(100)
	if level >= levelScaledLimits {
		want = 125
	}
	if got := m.LimitScale(); got != want {
		t.Errorf("the limits are scaled to %d%%, want %d%%", got, want)
	}
}

// checkReplay compares the state hashes with those that the fixture's binary reported.
func checkReplay(t *testing.T, n *node, r record) {
	if got := n.Node().Stats().SnapshotIndex; got != r.SnapshotIndex {
		t.Fatalf("restored snapshot %d, want %d", got, r.SnapshotIndex)
	}
	for _, c := range r.Checkpoints {
		await(t, "the log to be replayed", func() bool {
			check(t, n.Node().Err())
			index, _ := n.Machine().Applied()
			return index >= c.Index
		})
		if hash, known := n.Machine().HashAt(c.Index); fmt.Sprintf("%016x", hash) != c.Hash {
			t.Fatalf("after step %q (index %d) the state hash is %016x (known: %t), want %s", c.Step, c.Index, hash, known, c.Hash)
		}
	}
	if got := n.Node().ClusterID(); got != r.ClusterID {
		t.Errorf("the cluster id is %q, want %q", got, r.ClusterID)
	}
}

// node is this version of Warren on real files and an in-memory network. Until serve is called it
// replays its log and proposes no commands.
type node struct {
	*server.Server
	endpoint    endpoint
	serve, stop func()
}

func open(t *testing.T, dir string, v variant, configure ...func(*server.Config)) *node {
	network := clustertest.NewNetwork()
	config := server.Config{
		NativeAddr: "n1:5670",
		HTTPAddr:   "n1:15672",
		MQTT:       server.MQTT{Addr: "n1:1883"},
		Logger:     slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})),
		Broker:     broker.Config{LoopbackUsers: []string{}, Anonymous: "any", StatusOpen: true},
		Cluster: cluster.Config{DataDir: dir, LogStore: v.logStore, SegmentBytes: 1 << 20, BootstrapExpect: 1,
			RaftAddr: "n1:5680", Network: network.Machine("n1"), Discovery: clustertest.NewDirectory().Join},
	}
	for _, change := range configure {
		change(&config)
	}
	s, err := server.New(config)
	check(t, err)
	n := &node{Server: s, endpoint: endpoint{native: s.NativeAddr(), mqtt: s.MQTTAddr(), dial: network.Machine("client").Dial}}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	n.serve = sync.OnceFunc(func() {
		running.Go(func() {
			if err := s.Run(ctx); err != nil {
				t.Errorf("the node failed: %v", err)
			}
		})
	})
	n.stop = func() {
		cancel()
		n.serve() // a server can be closed only by running it
		running.Wait()
	}
	t.Cleanup(n.stop)
	return n
}

func (n *node) inEachVhost(t *testing.T, checks ...func(*session)) {
	for _, vhost := range []string{earlyVhost, lateVhost} {
		s := n.endpoint.connect(t, vhost)
		for _, run := range checks {
			run(s)
		}
		s.close()
	}
}
