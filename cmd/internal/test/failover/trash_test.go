//go:build processes

package failover

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
)

// A purge is undone although a leader is killed before the restore, and others during it. The command
// counts every message once.
func TestLeaderIsKilledDuringRestoreFromTheTrash(t *testing.T) {
	overlap(t)
	c := startCluster(t, 3)
	c.Declare("orders")
	c.publishNumbered("orders", moveCount, 4000)
	run := c.Shell(warren)
	run.Run("purge", "orders", "--yes")
	killLeader := func() {
		leader := c.Leader()
		leader.Kill()
		leader.Start()
		c.Ready()
	}
	killLeader()

	var restoring sync.WaitGroup
	var out string
	var err error
	defer restoring.Wait()
	restoring.Go(func() { out, err = run.Try("", "trash", "restore", "orders") })
	for _, restored := range []uint64{1, moveCount / 2} {
		await(t, time.Minute, "the restore to advance", func() error {
			if n := c.Depth("orders"); n < restored {
				return fmt.Errorf("the queue has %d messages", n)
			}
			return nil
		})
		t.Logf("killing the leader after about %d messages", c.Depth("orders"))
		killLeader()
	}
	restoring.Wait()
	if want := fmt.Sprintf("restored %d messages to queue orders\n", moveCount); err != nil || !strings.HasSuffix(out, want) {
		t.Fatalf("the restore printed %q: %v", out, err)
	}
	c.expectEachOnce("orders")
	if list := run.Run("trash", "list"); strings.Contains(list, "orders") {
		t.Errorf("the trash still has:\n%s", list)
	}
	c.AwaitConverged()
}
