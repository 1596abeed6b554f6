package server_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm/store/vfs/vfstest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	diskSize = 64 << 20 // bytes
	diskFree = 16 << 20 // Config.MinDiskFree
)

// When the disk of a single node or, with BlockOnAnyFullDisk, of a follower fills up, publishers
// must be blocked and notified, consumers must continue even with no space left, and publishing must
// resume once space is freed. cmd/internal/test/failover runs the same scenario on real file systems.
func TestFullDisk(t *testing.T) {
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) { inVirtualTime(t, func(t *testing.T) { fullDisk(t, size) }) })
	}
}

func fullDisk(t *testing.T, size int) {
	nodes := startNodes(t, size, func(c *server.Config) {
		dir := t.TempDir()
		c.Cluster.DataDir, c.Cluster.Files, c.Cluster.Stable = dir, vfstest.NewSmall(dir, diskSize), nil
		c.BlockOnAnyFullDisk = size > 1
	})
	leader, followers := nodes.Roles()
	small := leader
	if size > 1 {
		small = followers[0]
	}
	self, _ := small.Broker().Self()
	disk := small.Config.Cluster.Files.(*vfstest.Small)
	reserve := filepath.Join(disk.Dir(), "reserve")
	nodes.Await("the reserve file", func() bool { _, err := os.Stat(reserve); return err == nil })

	c := nodes.dial(small)
	ch := c.Channel(1)
	q := ch.Queue("q")
	ch.Confirm()
	const messages = 100
	for range messages {
		ch.PutWith("", q, strings.Repeat("x", 64<<10), amqp091.Properties{DeliveryMode: 2})
	}
	ch.Settled(1, messages)

	disk.Take(int64(free(t, disk)) - diskFree/2) // drop below the alarm threshold
	nodes.Await("the disk alarm on the leader", func() bool {
		reason, _ := leader.Broker().Flow()
		return strings.Contains(reason, "node '"+self.NodeID+"': the disk has less than 16 MiB free")
	})
	// The client's node accepts publishes until it has heard of the alarm. The leader sends the
	// alarm over the link, which takes 1 ms of virtual time.
	<-time.After(100 * time.Millisecond)
	ch.Put("", q, "waits")
	if m := c.Expect(0, amqp091.ConnectionBlockedID).Method.(*amqp091.ConnectionBlocked); m.Reason != "low on disk" {
		t.Errorf("the reason is %q", m.Reason)
	}
	for _, n := range nodes.Nodes { // every node reports the alarms of all members
		status, err := n.Broker().Status(t.Context())
		succeed(t, err)
		for _, m := range status.Members {
			if (m.Alarm != "") != (m.ID == self.NodeID) || m.MinDiskFree != diskFree {
				t.Errorf("member %s: unexpected alarm %q or MinDiskFree %d", m.ID, m.Alarm, m.MinDiskFree)
			}
		}
	}

	disk.Take(diskSize) // fill the disk completely
	consumer := nodes.dial(small).Channel(1)
	consumer.Qos(10, false)
	consumer.Consume(q, "t")
	for range messages {
		consumer.Ack(consumer.Deliver().Tag, false)
	}
	consumer.Quiet()
	consumer.Call(&amqp091.BasicCancel{ConsumerTag: "t"})
	consumer.ExpectDepth(q, 0)
	select {
	case <-small.Node().Failed():
		t.Fatalf("the node failed: %v", small.Node().Err())
	default:
	}

	disk.Take(0)
	c.Expect(0, amqp091.ConnectionUnblockedID)
	ch.Settled(messages+1, messages+1)
	consumer.ExpectDepth(q, 1)
	nodes.Await("the reserve to be refilled", func() bool {
		info, err := os.Stat(reserve)
		return err == nil && info.Size() == diskFree/4
	})
}

func free(t *testing.T, disk *vfstest.Small) uint64 {
	t.Helper()
	n, err := disk.Free("")
	succeed(t, err)
	return n
}
