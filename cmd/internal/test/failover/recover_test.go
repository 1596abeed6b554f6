//go:build processes

package failover

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/warrenmq/warren/client"
)

// Recover runs warren recover on a stopped node.
func (n *node) Recover() {
	n.t.Helper()
	out, err := command(warren, "", "recover", "--data-dir", n.dir, "--yes")
	if err != nil || !strings.Contains(out, "recovered as cluster") {
		n.t.Fatalf("error %v, output:\n%s", err, out)
	}
}

// awaitAdvice waits until the advice in this node's status contains the given text.
func (n *node) awaitAdvice(want string) {
	n.t.Helper()
	n.wait(minTimeout, "the advice", func() error {
		s, err := n.Status()
		if err == nil && !strings.Contains(s.Advice(), want) {
			err = fmt.Errorf("got %q, want %q", s.Advice(), want)
		}
		return err
	})
}

// Two of three data directories are destroyed under TLS. The empty nodes start at once, while the
// survivor still runs, and a client stays open throughout.
func TestRecoveryAfterTwoOfThreeDirectoriesAreDestroyed(t *testing.T) {
	overlap(t)
	c, a := newCluster(t, 3, append([]string{"--snapshot-age", "1s"}, adminFlags...)...), newAuthority(t)
	c.startWithUsers(&a)
	c.Declare("q", "later")
	waiting := c.Channel()
	load := c.startLoad("", "q", 1, 500, 1)
	load.AwaitConfirms(800, minTimeout)
	published := load.Stop()
	c.AwaitConverged()

	survivor, lost := c.Leader(), c.Followers()
	for _, n := range lost {
		n.Kill()
		c.check(os.RemoveAll(n.dir))
	}
	c.Start(lost...)
	survivor.awaitAdvice("warren recover")
	survivor.Stop()
	survivor.Recover()
	survivor.Start()
	c.Ready()
	c.ExpectOneCluster()

	survivor.Kill() // the new nodes have all messages and users
	c.ExpectKept("q", published)
	ctx, cancel := context.WithTimeout(t.Context(), minTimeout)
	defer cancel()
	_, err := waiting.Publish(ctx, "", "later", client.Message{Body: []byte("after the recovery")})
	c.check(err)
}

// expectFormerMembersToStop recovers from one node while the others, which run the given binary,
// are down. They then return with their data and form a majority before the survivor starts.
func expectFormerMembersToStop(t *testing.T, binary string, logged ...string) {
	c := newCluster(t, 3, "--log-store", "bolt")
	for _, n := range c.nodes {
		n.binary = binary
	}
	c.Start(c.nodes...)
	c.Ready()
	c.Declare("q")
	load := c.startLoad("", "q", 1, 500, 1)
	load.AwaitConfirms(50, minTimeout)
	published := load.Stop()
	c.AwaitConverged()
	survivor, former := c.nodes[2], c.nodes[:2]
	for _, n := range c.nodes {
		n.Kill()
	}
	survivor.Recover()
	c.Start(former...)
	c.Ready()

	survivor.binary = ""
	survivor.Start()
	survivor.Ready()
	survivor.AwaitLog("found former members", "n1 n2")
	for _, n := range former {
		n.AwaitLog(logged...)
		n.wait(minTimeout, "the node to stop serving", func() error {
			s, err := n.Status()
			if _, unready := n.get("/healthz/ready"); err == nil && (s.Leader != "" || unready == nil) {
				err = fmt.Errorf("the leader is %q, and the readiness check returned %v", s.Leader, unready)
			}
			return err
		})
		if binary == "" {
			n.awaitAdvice("is a former member")
		}
	}
	for _, n := range former {
		n.Kill()
		n.Wipe()
		n.binary = ""
		n.Start()
	}
	c.Ready()
	c.ExpectOneCluster()
	c.ExpectKept("q", published)
}

func TestFormerMembersCannotServeAfterRecovery(t *testing.T) {
	overlap(t)
	expectFormerMembersToStop(t, "", "is a former member", "move its data directory aside")
}

func TestUpgradeByRecoveryStopsFormerMembersOfTheReleasedVersion(t *testing.T) {
	if *released == "" {
		t.Skip("needs -released; .ci/upgrade builds that binary from git and runs this test")
	}
	overlap(t)
	logged := "is a former member"
	if *releasedLevel == 0 { // the first release does not know of recoveries
		logged = "old copy"
	}
	expectFormerMembersToStop(t, *released, logged)
}

// A node returns from a copy while the only other node that could notice is down.
func TestVolumeSnapshotErasesNoMessage(t *testing.T) {
	overlap(t)
	c := startCluster(t, 3)
	c.Declare("q")
	c.AwaitConverged()
	good, others := c.Leader(), c.Followers()
	copied := others[0]
	others[1].Stop()
	copied.Stop()
	c.check(os.CopyFS(copied.dir+".copy", os.DirFS(copied.dir)))
	copied.Start()
	c.Ready()
	load := c.startLoad("", "q", 1, 500, 1)
	load.AwaitConfirms(600, minTimeout)
	published := load.Stop()
	good.Ready() // it has applied the messages
	term := good.Metric("warren_raft_term")
	good.Kill()
	copied.Kill()
	c.check(errors.Join(os.RemoveAll(copied.dir), os.Rename(copied.dir+".copy", copied.dir)))
	c.Start(others...)
	c.Ready()
	for c.Leader().Metric("warren_raft_term") <= term { // otherwise the good node may lead, and the others stop
		leader := c.Leader()
		leader.Stop()
		leader.Start()
		c.Ready()
	}

	good.Start()
	if status, err := good.process.Await(minTimeout); status != 78 || !good.Logged("warren recover") {
		t.Fatalf("got exit status %d (%v), want 78 and the advice to recover", status, err)
	}
	for _, n := range others {
		n.Kill()
		c.check(os.RemoveAll(n.dir))
	}
	good.Recover()
	c.Start(c.nodes...)
	c.Ready()
	c.ExpectKept("q", published)
}
