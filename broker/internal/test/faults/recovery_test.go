package faults

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
)

// recover stops the cluster, and recovers the leader's directory.
func (f *flipFixture) recover() {
	f.node = f.cluster.Leader()
	drop(f.conn)
	f.check(f.cluster.Stop())
	survivor, err := server.OpenSurvivor(f.node.Config.Cluster.DataDir)
	f.check(err)
	_, err = survivor.Recover()
	f.check(err)
	f.check(survivor.Close())
}

func TestRecoveryHoldsLinksWhichThenEvictNothing(t *testing.T) {
	root := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		f := newFlipFixture(t, 3, 100, nodetest.OnDisk(root))
		f.declare("in", nil)
		f.declare("out", map[string]any{"x-max-length": 2})
		f.request("PUT", "/api/parameters/shovel/%2F/s",
			`{"value": {"src-uri": "amqp://", "src-queue": "in", "dest-uri": "amqp://", "dest-queue": "out"}}`)
		f.await("/api/shovels", `"running"`)
		f.recover()
		f.restart()
		f.publish("", "in", 1, 5, client.Message{})
		f.await("/api/shovels", "warren links release")
		f.await("/api/queues/%2F/in", `"messages_ready":5`)

		f.request("DELETE", "/api/link-hold", "")
		f.await("/api/queues/%2F/out", `"messages_ready":5`)
		f.restart()
		f.await("/api/shovels", `"running"`)
	})
}

func TestConsumingOneMessageKeepsTheRestOfAHeldQueue(t *testing.T) {
	root := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		f := newFlipFixture(t, 3, 100, nodetest.OnDisk(root))
		_, err := f.ch.DeclareQueue(t.Context(), client.Queue{Name: "q", Durable: true, AutoDelete: true})
		f.check(err)
		f.publish("", "q", 1, 100, client.Message{})
		f.recover()
		f.restart()
		first := <-f.consume("q", 10, nil).Deliveries()
		f.check(first.Ack(t.Context()))
		f.check(f.conn.Close(t.Context()))
		f.await("/api/queues/%2F/q", `"consumers":0`, `"messages_ready":99`)
	})
}

func TestRecoveryHoldsUnusedQueuesOnce(t *testing.T) {
	root := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		f := newFlipFixture(t, 3, 100, nodetest.OnDisk(root))
		f.declare("q", map[string]any{"x-expires": 20_000})
		f.publish("all", "", 1, 3, client.Message{})
		f.recover()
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
