//go:build processes

package failover

import (
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cluster/loopback"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/fsm"
)

var (
	released      = flag.String("released", "", "binary of an earlier release, for the upgrade tests")
	releasedLevel = flag.Uint("released-level", 0, "highest feature level of that release")
)

// raisesLevel reports whether a feature level has been added since the release.
func raisesLevel() bool { return fsm.MaxFeatureLevel() > uint16(*releasedLevel) }

// upgrade is a cluster that was started on the released binary and is under load from confirming
// publishers.
type upgrade struct {
	*cluster
	flags   []string // common to both releases
	load    *load
	counter *counter
	mixed   *checkedQueue // a backlog that lasts until verify
}

// mixedSizes is the number of body sizes in upgrade.mixed. They double from 256 bytes to 1 MiB.
const mixedSizes = 13

func startReleased(t *testing.T, flags ...string) *upgrade {
	if *released == "" {
		t.Skip("needs -released; .ci/upgrade builds that binary from git and runs this test")
	}
	overlap(t)
	c := newCluster(t, 3, append(flags, "--snapshot-log-bytes", "1MiB", "--segment-size", "1MiB")...)
	ports, err := loopback.Addresses(len(c.nodes))
	c.check(err)
	for i, n := range c.nodes {
		n.binary = *released
		if releaseHasMQTT() {
			n.mqtt = ports[i]
		}
	}
	c.Start(c.nodes...)
	c.Ready()
	c.awaitLevel(uint16(*releasedLevel))
	c.declareFanout()
	mixed := &checkedQueue{name: "mixed", size: func(number int) int { return 256 << (number % mixedSizes) }}
	c.Declare("filler", mixed.name)
	c.publishChecked(mixed, mixedSizes)
	return &upgrade{c, c.nodes[0].args, c.startLoad("all", "", 2, 300, 2), c.startCounter("live"), mixed}
}

// stop stops a node once its health check reports that the cluster keeps a quorum without it.
func (u *upgrade) stop(n *node) {
	u.t.Helper()
	n.wait(minTimeout, "the quorum check", func() error {
		_, _, err := proctest.Request(httpClient, http.MethodGet,
			"http://guest:guest@"+n.addr.http+"/api/health/checks/node-is-quorum-critical", "")
		return err
	})
	n.Stop()
}

// restart runs a node on the given binary and waits until it is ready and the publishers have
// received more confirms.
func (u *upgrade) restart(n *node, binary string, flags ...string) {
	u.t.Helper()
	if n.Running() {
		u.stop(n)
	}
	n.binary, n.args = binary, slices.Concat(u.flags, flags)
	n.Start()
	n.Ready()
	u.load.AwaitConfirms(100, minTimeout)
}

// electUpgraded restarts leaders that run the released binary until an upgraded node leads.
func (u *upgrade) electUpgraded() {
	u.t.Helper()
	for leader := u.Leader(); leader.binary == *released; leader = u.Leader() {
		u.restart(leader, *released)
	}
}

// leaveBehind stops a node and publishes until its peers have truncated the log entries that it
// needs.
func (u *upgrade) leaveBehind(n *node) {
	u.t.Helper()
	u.stop(n)
	ch := u.Channel()
	// The log is kept back to the older of two snapshots, and while it is smaller than a snapshot.
	for range 8 {
		_, err := ch.Publish(u.t.Context(), "", "unroutable", client.Message{AllowUnroutable: true, Body: make([]byte, 1<<20)})
		u.check(err)
	}
	for range 4 {
		applied := u.Leader().Metric("warren_raft_applied_index")
		await(u.t, minTimeout, "a snapshot on the other nodes", func() error {
			_, err := ch.Publish(u.t.Context(), "", "filler", client.Message{Body: make([]byte, 128<<10)})
			u.check(err)
			for _, other := range u.running() {
				if other.Metric("warren_snapshot_index") <= applied {
					return errors.New("none on " + other.id)
				}
			}
			return nil
		})
		_, err := ch.Purge(u.t.Context(), "filler")
		u.check(err)
	}
}

// restartFromSnapshot restarts a node that has to install a snapshot from the leader.
func (u *upgrade) restartFromSnapshot(n *node, binary string) {
	u.t.Helper()
	u.leaveBehind(n)
	u.restart(n, binary, "--log-level", "debug")
	n.AwaitLog("installed remote snapshot")
}

// growBacklogAndCrash adds bodies that reach a snapshot, and some that are too few to cause
// another. It then kills and restarts all nodes.
func (u *upgrade) growBacklogAndCrash() {
	u.t.Helper()
	applied := u.Leader().Metric("warren_raft_applied_index")
	u.publishChecked(u.mixed, mixedSizes)
	for _, n := range u.nodes {
		n.wait(minTimeout, "a snapshot", func() error {
			if index := n.Metric("warren_snapshot_index"); index <= applied {
				return fmt.Errorf("the last has index %.0f", index)
			}
			return nil
		})
	}
	u.publishChecked(u.mixed, mixedSizes-2)
	u.killAndRestart()
}

// awaitStatus waits until `cluster status` of the given binary prints want.
func (u *upgrade) awaitStatus(binary, want string) {
	u.t.Helper()
	await(u.t, minTimeout, "cluster status with "+want, func() error {
		out, err := exec.Command(binary, "cluster", "status", "--servers", strings.Join(u.Servers(), ",")).CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) {
			return fmt.Errorf("error %v, output:\n%s", err, out)
		}
		return nil
	})
}

// verify checks that every confirmed message arrived, in order, and that no state ever diverged.
func (u *upgrade) verify() {
	u.t.Helper()
	published := u.load.Stop()
	u.counter.Expect(published, minTimeout)
	u.counter.Stop()
	hash := u.AwaitConverged().Members[0].StateHash
	u.ExpectKept("kept", published)
	u.expectChecked(u.mixed, 1)
	for _, n := range u.nodes {
		log, err := os.ReadFile(n.process.Log())
		u.check(err)
		// A kill can interrupt a write, which the node cannot tell from a corrupt one.
		text := strings.ReplaceAll(strings.ToLower(string(log)), "which a crash interrupted or the disk corrupted", "")
		if n.Logged("state", "differ") || n.Logged("damaged") || strings.Contains(text, "corrupt") {
			u.t.Errorf("%s reported a diverged or corrupt state", n.id)
		}
	}
	u.t.Logf("%d confirmed messages, none lost; state hash %s on all nodes", len(published), hash)
}

func TestUpgradeUnderAnOldLeader(t *testing.T) {
	u := startReleased(t)
	leader := u.Leader()
	followers := slices.DeleteFunc(u.running(), func(n *node) bool { return n == leader })
	sessions, verifyJobs := u.startMQTT(followers[0]), u.startJobs()
	verifyBacklogs := u.startBacklogs()
	u.restartFromSnapshot(followers[0], warren) // the snapshot comes from the released binary
	u.restart(followers[1], warren)
	sessions.resumeOn(followers[1])
	u.awaitLevel(uint16(*releasedLevel))
	u.awaitStatus(warren, fmt.Sprint("feature level ", *releasedLevel))
	u.restart(leader, warren)
	u.awaitLevel(fsm.MaxFeatureLevel())
	u.awaitStatus(*released, "leads in term")
	sessions.verifyOn(leader)
	verifyBacklogs()
	u.expectAMQPToSurviveATransfer()
	u.growBacklogAndCrash()
	verifyJobs()
	u.verify()
}

func TestUpgradeUnderANewLeader(t *testing.T) {
	u := startReleased(t)
	sessions, verifyJobs := u.startMQTT(u.nodes[0]), u.startJobs()
	u.restart(u.nodes[0], warren)
	u.electUpgraded()
	u.restart(u.nodes[1], warren)
	sessions.resumeOn(u.nodes[1])
	u.restartFromSnapshot(u.nodes[2], *released) // the snapshot comes from the new binary
	u.awaitLevel(uint16(*releasedLevel))
	u.restart(u.nodes[2], warren)
	u.awaitLevel(fsm.MaxFeatureLevel())
	sessions.verifyOn(u.nodes[2])
	u.expectAMQPToSurviveATransfer()
	u.growBacklogAndCrash()
	verifyJobs()
	u.verify()
}

func TestUpgradeIsRolledBackWhileTheLevelIsHeld(t *testing.T) {
	u := startReleased(t)
	u.restart(u.nodes[0], warren, "--max-feature-level", fmt.Sprint(*releasedLevel))
	u.restart(u.nodes[1], warren)
	u.restart(u.nodes[2], warren)
	if raisesLevel() {
		u.awaitStatus(warren, "n1 has --max-feature-level set")
	}
	u.publishChecked(u.mixed, mixedSizes)
	u.leaveBehind(u.nodes[2]) // the released binary has to open snapshots written by the new one
	for _, n := range slices.Backward(u.nodes) {
		u.restart(n, *released)
	}
	u.restart(u.nodes[0], warren) // the final hashes then compare the two releases
	u.awaitLevel(uint16(*releasedLevel))
	u.verify()
}

func TestUpgradedClusterRefusesTheOldRelease(t *testing.T) {
	u := startReleased(t)
	for _, n := range u.nodes {
		u.restart(n, warren)
	}
	u.awaitLevel(fsm.MaxFeatureLevel())

	n := u.nodes[2]
	if !raisesLevel() { // then the cluster must accept the release
		u.restart(n, *released)
		u.verify()
		return
	}
	u.stop(n)
	before := n.checksums()
	n.binary = *released
	n.Start()
	if *releasedLevel == 0 {
		// The version is that of the newest snapshot, which may precede the last rise of the level.
		n.AwaitLog("its format is version", "this release reads version 2")
	} else {
		n.AwaitLog("is at feature level", fmt.Sprint("this release supports up to ", *releasedLevel))
	}
	<-n.process.Done()
	n.Kill()
	if after := n.checksums(); len(before) == 0 || !maps.Equal(before, after) {
		t.Errorf("the released binary changed the stored data:\nbefore: %v\nafter: %v", before, after)
	}
	u.restart(n, warren)

	joiner := newNode(t, "n4", u.flags)
	joiner.addr, joiner.join, joiner.binary = freshAddresses(t), n.join, *released
	joiner.Start()
	defer joiner.Kill()
	await(t, minTimeout, "a refusal of n4", func() error {
		if !u.Leader().Logged("refused", "n4", "feature level") {
			return errors.New("the leader has logged none")
		}
		return nil
	})
	u.verify() // the cluster still has three members
}

// checksums returns the CRC of each file in a stopped node's log, stable store and snapshots.
func (n *node) checksums() map[string]uint32 {
	sums, data := map[string]uint32{}, os.DirFS(n.dir)
	for _, dir := range []string{"log", "stable", "snapshots"} {
		err := fs.WalkDir(data, dir, func(name string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			b, err := fs.ReadFile(data, name)
			sums[name] = crc32.ChecksumIEEE(b)
			return err
		})
		proctest.Must(n.t, err)
	}
	return sums
}
