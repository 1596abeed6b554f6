package simulation

import (
	"bytes"
	"fmt"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// exportWithTimers returns a minute-old export of queues that each have three messages and a
// consumer.
func exportWithTimers(t *testing.T) *bytes.Buffer {
	source, stop := startBackupSite(t)
	ch := source.connect()
	ch.Qos(1, false)
	for name, arguments := range map[string]amqp091.Map{"expires": {"x-expires": 20_000}, "auto": nil,
		"stream": {"x-queue-type": "stream", "x-max-age": "20s"}, "full": {"x-max-length": 2},
		"ttl": {"x-message-ttl": 30_000}} {
		ch.Declare(&amqp091.QueueDeclare{Queue: name, Durable: true, AutoDelete: name == "auto",
			Arguments: amqptest.Table(t, arguments)})
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: name})
		publisher := source.connect()
		for _, body := range []string{"0", "1", "2"} {
			publisher.PutWith("", name, body, amqp091.Properties{DeliveryMode: amqp091.Persistent})
		}
		publisher.Look(name)
		ch.ExpectBodies("0")
	}
	var export bytes.Buffer
	_, err := source.Server(source.awaitServing(t)).Machine().Export(&export)
	stop()
	source.check(err)
	time.Sleep(time.Minute)
	return &export
}

func (s backupSite) restore(export *bytes.Buffer, o broker.RestoreOptions) broker.Restored {
	b := s.Server(s.awaitServing(s.t)).Broker()
	as, err := b.InspectAs(s.t.Context(), auth.Embedded(""))
	s.check(err)
	restored, err := b.RestoreWith(s.t.Context(), as, broker.Client{}, export, o)
	s.check(err)
	return restored
}

// expectDepths compares the number of messages in each queue, on every node.
func (s backupSite) expectDepths(when string, want map[string]uint64) {
	s.t.Helper()
	for i := range Nodes {
		m, got := s.Server(i).Machine(), map[string]uint64{}
		for _, number := range m.QueueNumbers() {
			q, _ := m.QueueByNumber(number)
			got[q.Name] = q.Messages
		}
		if !maps.Equal(got, want) {
			s.t.Fatalf("%s, node %d has %v, want %v", when, i, got, want)
		}
	}
}

func TestRestoredMessagesWaitADayForTheirConsumers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		export := exportWithTimers(t)
		target, stop := startBackupSite(t)
		defer stop()
		if got := target.restore(export, broker.RestoreOptions{}).Expired; got != 3 {
			t.Errorf("got %d expired messages, want 3", got)
		}
		end := time.Now().Add(24 * time.Hour)
		held := map[string]uint64{"expires": 3, "auto": 3, "stream": 3, "full": 3, "ttl": 0}
		time.Sleep(40 * time.Second)
		target.expectDepths("after the restore", held)
		target.read("stream", amqp091.Map{"x-stream-offset": "first"}, 0, 1, 2).Close()

		target.snapshot()
		stop()
		time.Sleep(time.Until(end) - time.Minute)
		target.mustStartAll(t)
		time.Sleep(50 * time.Second)
		target.expectDepths("after a restart", held)
		time.Sleep(time.Minute)
		target.expectDepths("after the hold", map[string]uint64{"stream": 0, "full": 3, "ttl": 0})
		target.connect().ConsumeWith(&amqp091.BasicConsume{Queue: "full"})
		time.Sleep(time.Second)
		target.expectDepths("with a consumer", map[string]uint64{"stream": 0, "full": 3, "ttl": 0})
	})
}

func TestRestoreReplacesAClusterInUseAndContinuesTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		export := exportWithTimers(t)
		time.Sleep(7 * 24 * time.Hour)
		target, stop := startBackupSite(t)
		defer stop()
		ch := target.connect()
		ch.Declare(&amqp091.QueueDeclare{Queue: "early", AutoDelete: true})
		ch.Fill("early", "consumed")
		target.snapshot()
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: "early", NoAck: true})
		ch.ExpectBodies("consumed")
		time.Sleep(time.Second)

		got := target.restore(export, broker.RestoreOptions{Replace: true, ContinueClock: true})
		const want = "[{queue / auto 3} {queue / expires 3} {stream / stream 3}]"
		if got.Expired != 0 || fmt.Sprint(got.Removals) != want {
			t.Errorf("got %d expired messages and the removals %v, want 0 and %s", got.Expired, got.Removals, want)
		}
		if left := time.Until(time.UnixMilli(got.RemovalTime)).Round(time.Minute); left != 24*time.Hour {
			t.Errorf("the hold ends in %v, want 24h", left)
		}
		time.Sleep(time.Second)
		target.snapshot()
		target.cutPower(t)
		time.Sleep(10 * time.Second)
		depths := map[string]uint64{"expires": 3, "auto": 3, "stream": 3, "full": 3, "ttl": 3}
		target.expectDepths("within the TTL", depths)
		time.Sleep(20 * time.Second)
		depths["ttl"] = 0
		target.expectDepths("after the TTL", depths)
		target.connect().Fill("stream", "3")
		target.read("stream", amqp091.Map{"x-stream-offset": time.Now().Add(-time.Hour)}, 3)
	})
}
