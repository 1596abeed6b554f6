package faults

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
)

func TestRecoveryHoldsUnusedQueuesOnce(t *testing.T) {
	root := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		f := newFlipFixture(t, 3, 100, nodetest.OnDisk(root))
		f.declare("q", map[string]any{"x-expires": 20_000})
		f.publish("all", "", 1, 3, client.Message{})
		f.node = f.cluster.Leader()
		drop(f.conn)
		f.check(f.cluster.Stop())
		survivor, err := server.OpenSurvivor(f.node.Config.Cluster.DataDir)
		f.check(err)
		_, err = survivor.Recover()
		f.check(err)
		f.check(survivor.Close())
		for _, step := range []struct {
			downtime time.Duration
			want     uint64
		}{{time.Hour, 3}, {23 * time.Hour, 3}, {time.Hour, 0}} {
			time.Sleep(step.downtime)
			f.restart()
			time.Sleep(40 * time.Second)
			if got := f.node.Machine().Totals().Messages; got != step.want {
				t.Fatalf("after a further %v: got %d messages, want %d", step.downtime, got, step.want)
			}
			drop(f.conn)
			f.check(f.cluster.Stop())
		}
	})
}
