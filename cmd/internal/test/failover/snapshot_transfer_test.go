//go:build processes

package failover

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// A follower that is killed while it receives a snapshot receives it again, no faster than
// --snapshot-rate. Meanwhile the leader keeps confirming and there is no election. A busy machine
// causes elections, so their absence is checked only with -long; package cluster checks it in
// virtual time.
func TestLeaderServesDuringSnapshotTransfer(t *testing.T) {
	overlap(t)
	const size = 8 << 10
	messages, rate := 1500, int64(4<<20)
	if *long {
		messages, rate = 50_000, 32<<20
	}
	messages = messagesOr(messages)
	c := startCluster(t, 3, "--snapshot-log-bytes", "2MiB", "--segment-size", "1MiB", "--snapshot-rate", fmt.Sprint(rate))
	c.Declare("backlog", "load")
	lagging := c.Followers()[0]
	lagging.Kill()
	c.publishNumbered("backlog", messages, size)
	leader := c.Leader()
	c.forceSnapshots(leader, 3) // truncates the log past the follower's last entry
	term := leader.Metric("warren_raft_term")

	l := c.startLoad("", "load", 1, 500, 1)
	l.AwaitConfirms(100, 10*time.Second)
	began := time.Now()
	lagging.Start()
	broken := lagging.awaitIncomingSnapshot(rate/4, "")
	lagging.Kill()
	lagging.Start()
	again := time.Now()
	lagging.awaitIncomingSnapshot(rate/4, broken)
	if _, err := os.Stat(broken); err == nil {
		t.Errorf("the partial snapshot %s was not deleted", broken)
	}
	lagging.wait(time.Minute, "the complete snapshot", func() error {
		if now := lagging.incomingSnapshot(); now != "" {
			return errors.New("still receiving")
		}
		return nil
	})
	lagging.Ready() // an election may have restarted the stream
	took, minDuration := time.Since(again), time.Duration(float64(messages*size)/float64(rate)*0.9*float64(time.Second))
	gap := l.Gap(began)
	published := l.Stop()
	if *long && gap > 500*time.Millisecond {
		t.Errorf("no confirm for %v, want at most 500ms", gap)
	}
	if took < minDuration {
		t.Errorf("received %d MiB in %v, faster than the limit of %d MiB/s", messages*size>>20, took, rate>>20)
	}
	if now := leader.Metric("warren_raft_term"); *long && now != term {
		t.Errorf("there was an election: the term changed from %v to %v", term, now)
	}
	c.AwaitConverged()
	t.Logf("received %d MiB in %v at a limit of %d MiB/s; longest gap between confirms %v, %d messages confirmed meanwhile",
		messages*size>>20, took.Round(10*time.Millisecond), rate>>20, gap.Round(time.Millisecond), len(published))
	c.ExpectKept("load", published)
}

// incomingSnapshot returns the path of the snapshot that the node is receiving, or "".
func (n *node) incomingSnapshot() string {
	found, _ := filepath.Glob(filepath.Join(n.dir, "snapshots", "*.tmp", "stream"))
	if len(found) == 0 || n.receivedBytes() == 0 {
		return ""
	}
	return found[0]
}

// receivedBytes returns the size of the files of the snapshot that the node is receiving.
func (n *node) receivedBytes() (total int64) {
	found, _ := filepath.Glob(filepath.Join(n.dir, "snapshots", "receiving.tmp", "*", "*"))
	for _, f := range found {
		if info, err := os.Stat(f); err == nil {
			total += info.Size()
		}
	}
	return total
}

// awaitIncomingSnapshot waits until the node has received the given number of bytes of a snapshot,
// and returns the snapshot's path. It ignores the snapshot whose path is passed as before.
func (n *node) awaitIncomingSnapshot(bytes int64, before string) (name string) {
	n.t.Helper()
	n.wait(time.Minute, "an incoming snapshot", func() error {
		name = n.incomingSnapshot()
		if name == "" || n.receivedBytes() < bytes || name == before {
			return fmt.Errorf("fewer than %d bytes received", bytes)
		}
		return nil
	})
	return name
}
