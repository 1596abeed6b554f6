package faults

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/protocol/native"
)

// inEachStorage runs a test on a single node for each kind of file that can hold a body.
func inEachStorage(t *testing.T, test func(f *flipFixture, file string)) {
	for _, c := range []struct {
		name, file    string
		size, records int
	}{
		{"shared file", "/shared-", 100, 0},
		{"own file", "/0000", 100, 4},
		{"linked segment", "/segment-", 16 << 10, 0},
		{"large bodies", "", 1100 << 10, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				test(newFlipFixture(t, 1, c.size, withoutCache, func(s *server.Config) { s.CollectRecords = c.records }), c.file)
			})
		})
	}
}

func TestFlippedBitAffectsOnlyItsMessage(t *testing.T) {
	for _, c := range []struct {
		name            string
		queue, consumer map[string]any
	}{
		{name: "plain"},
		{name: "priorities", queue: map[string]any{"x-max-priority": 5}},
		{name: "limited", queue: map[string]any{"x-max-length": 100}},
		{name: "limited priorities", queue: map[string]any{"x-max-length": 100, "x-max-priority": 5}},
		{name: "groups", queue: map[string]any{"x-group-key": "g"}},
		{"stream", map[string]any{"x-queue-type": "stream"}, map[string]any{"x-stream-offset": "first"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			inEachStorage(t, func(f *flipFixture, file string) {
				f.declare("q", c.queue)
				f.publish("all", "", 1, 4, client.Message{Priority: 3})
				f.publish("all", "", 5, 6, client.Message{})
				if got := f.flip(2, 3, 6); !strings.Contains(got, file) {
					f.Fatalf("the body is in %s", got)
				}
				consumer := f.consume("q", 1, c.consumer)
				f.receive(consumer, 1, 4, 5)
				f.move(corruptOf("q"), 3)
				f.awaitHealthy()
				f.publish("all", "", 7, 8, client.Message{})
				f.receive(consumer, 7, 8)
			})
		})
	}
}

func TestFlippedBitDoesNotStopGetPeekMoveOrShovel(t *testing.T) {
	inEachStorage(t, func(f *flipFixture, _ string) {
		f.declare("a", nil)
		f.declare("b", nil)
		f.declare("c", nil)
		f.publish("all", "", 1, 3, client.Message{})
		f.flip(2)
		f.restart()
		var peeked []uint64
		f.check(f.conn.Peek(f.Context(), "a", client.Peek{}, func(p *client.Peeked) error {
			peeked = append(peeked, p.Sequence)
			return nil
		}))
		if !slices.Equal(peeked, []uint64{1, 3}) {
			f.Errorf("peeked at %v", peeked)
		}
		for _, n := range []int{1, 3} {
			if d, err := f.ch.Get(f.Context(), "a", true); err != nil || d == nil || !bytes.Equal(d.Body, f.body(n)) {
				f.Fatalf("did not get body %d: %v", n, err)
			}
		}
		if tally := f.move(client.Move{Queue: "b", To: "a"}, 2); tally.Kept != 1 || !strings.Contains(tally.Reason, "corrupt") {
			f.Errorf("the move does not report the corrupt message: %+v", tally)
		}
		f.move(client.Move{Queue: "a", Target: native.MoveToNowhere, Filter: client.Filter{Key: "other"}}, 0)
		f.move(client.Move{Queue: "a", Target: native.MoveToNowhere, Limit: 1}, 1)
		f.request("PUT", "/api/parameters/shovel/%2F/s",
			`{"value":{"src-uri":"amqp://","src-queue":"c","dest-uri":"amqp://","dest-queue":"a"}}`)
		f.receive(f.consume("a", 10, nil), 1, 3, 1, 3)
		f.move(corruptOf("a"), 0)
		f.move(corruptOf(""), 2)
	})
}

func TestFlippedBitIsReported(t *testing.T) {
	inEachStorage(t, func(f *flipFixture, _ string) {
		f.declare("a", nil)
		f.declare("b", nil)
		f.publish("all", "", 1, 3, client.Message{})
		f.flip(2)
		backup := f.get("/api/backup")
		f.await("/v1/problems", `message 2 of queue \"a\"`, `message 2 of queue \"b\"`, "delete messages --corrupt")
		f.await("/metrics", "\nwarren_corrupt_messages 2\n")
		if !strings.Contains(backup, `message 2 of queue "a"`) || !strings.Contains(backup, "delete messages --corrupt") {
			f.Errorf("the backup ends in %q", backup[max(0, len(backup)-400):])
		}
		f.move(client.Move{Target: native.MoveCorruptToNowhere, DryRun: true}, 2)
		f.move(client.Move{Target: native.MoveCorruptToNowhere, Limit: 1}, 1)
		_, err := f.ch.Purge(f.Context(), "b")
		f.check(err)
		f.await("/v1/problems", `trashed message 2 of queue \"b\"`, "delete messages --corrupt")
		f.move(corruptOf(""), 1)
		f.awaitHealthy()
		f.await("/metrics", "\nwarren_trash_messages 2\n")
		f.restart()
		f.receive(f.consume("a", 10, nil), 1, 3)
	})
}

// Below its feature level, DeleteCorrupt is not needed for a ready message.
func TestFlippedBitDeletedFromOneQueueIsReportedForTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFlipFixture(t, 1, 16<<10, withoutCache, func(c *server.Config) { c.Cluster.MaxFeatureLevel = new(uint16(13)) })
		f.declare("a", nil)
		f.declare("b", map[string]any{"x-queue-type": "stream"})
		f.publish("all", "", 1, 3, client.Message{})
		f.flip(2)
		f.move(corruptOf("a"), 1)
		f.await("/v1/problems", `message 2 of queue \"b\"`)
		if _, err := f.conn.Move(f.Context(), corruptOf("b"), nil); err == nil || !strings.Contains(err.Error(), "feature level") {
			t.Errorf("got error %v", err)
		}
	})
}

func TestFlippedBitDoesNotStopDeadLetters(t *testing.T) {
	inEachStorage(t, func(f *flipFixture, _ string) {
		f.declare("dead", nil)
		_, err := f.ch.DeclareQueue(f.Context(), client.Queue{Name: "q", Durable: true,
			Arguments: map[string]any{"x-message-ttl": 5000, "x-dead-letter-exchange": "all"}})
		f.check(err)
		f.publish("", "q", 1, 4, client.Message{})
		f.flip(2, 3)
		consumer := f.consume("dead", 10, nil)
		f.receive(consumer, 1, 4)
		f.move(client.Move{Queue: "q", Target: native.MoveCorruptToNowhere, Limit: 1}, 1)
		f.publish("", "q", 5, 5, client.Message{})
		f.receive(consumer, 5)
		_, err = f.ch.DeleteQueue(f.Context(), "q", false, false)
		f.check(err)
		f.move(corruptOf(""), 1) // a dead letter outlives its queue
		f.awaitHealthy()
	})
}

func TestFlippedBitDoesNotStopDelayedMessages(t *testing.T) {
	inEachStorage(t, func(f *flipFixture, _ string) {
		f.declare("q", nil)
		f.check(f.ch.DeclareExchange(f.Context(), client.Exchange{Name: "later", Kind: "x-delayed-message", Durable: true,
			Arguments: map[string]any{"x-delayed-type": "fanout"}}))
		f.check(f.ch.Bind(f.Context(), "later", "q", "", nil))
		f.publish("later", "", 1, 4, client.Message{Headers: map[string]any{"x-delay": 5000}})
		f.flip(2)
		f.receive(f.consume("q", 10, nil), 1, 3, 4)
		f.await("/v1/problems", `exchange \"later\"`)
		f.move(corruptOf(""), 1)
		f.awaitHealthy()
	})
}

func TestFlippedBitDoesNotStopCompaction(t *testing.T) {
	inEachStorage(t, func(f *flipFixture, _ string) {
		f.declare("q", nil)
		f.publish("all", "", 1, 8, client.Message{})
		file := f.flip(7)
		f.move(client.Move{Queue: "q", Target: native.MoveToNowhere, Limit: 5}, 5)
		snapshots := func() {
			for range 4 {
				f.check(f.node.Node().Snapshot())
			}
		}
		snapshots()
		f.move(corruptOf("q"), 1)
		f.receive(f.consume("q", 10, nil), 6, 8)
		snapshots()
		if _, err := f.node.Config.Cluster.Files.Stat(file); err == nil {
			f.Errorf("%s remains", file)
		}
		f.awaitHealthy()
	})
}

func TestFlippedBitThatFlipsBackIsDelivered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFlipFixture(t, 1, 100, withoutCache)
		f.declare("q", nil)
		f.publish("all", "", 1, 3, client.Message{})
		f.flip(2)
		consumer := f.consume("q", 10, nil)
		f.receive(consumer, 1, 3)
		f.flipIn(f.node, "messages", 2)
		f.receive(consumer, 2)
		f.awaitHealthy()
	})
}

func TestFlippedBitIsRepairedFromMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFlipFixture(t, 1, 100)
		f.declare("q", nil)
		f.publish("all", "", 1, 3, client.Message{})
		f.flip(2)
		f.get("/api/backup") // finds the corruption
		f.move(corruptOf("q"), 0)
		f.awaitHealthy()
		f.restart()
		f.receive(f.consume("q", 10, nil), 1, 2, 3)
	})
}

func TestFlippedBitIsRepairedFromMemoryBeforeAStop(t *testing.T) {
	for name, corrupt := range map[string]func(*flipFixture){
		"found in a message file": func(f *flipFixture) { f.flip(2); f.get("/api/backup") },
		"unnoticed in the log":    func(f *flipFixture) { f.flipIn(f.node, "log", 2) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFlipFixture(t, 1, 100)
				f.declare("q", nil)
				f.publish("all", "", 1, 3, client.Message{})
				corrupt(f)
				f.restart()
				f.receive(f.consume("q", 10, nil), 1, 2, 3)
			})
		})
	}
}

func TestStopFailsIfNoSnapshotReplacesACorruptLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		f := newFlipFixture(t, 1, 100, func(c *server.Config) {
			c.Cluster.Files = vfs.Hook(c.Cluster.Files, func(op vfs.Op, name string, size int, call func(int) error) error {
				if full.Load() && op == vfs.OpWrite && strings.Contains(name, "snapshots") {
					return syscall.ENOSPC
				}
				return call(size)
			})
		})
		f.declare("q", nil)
		f.publish("all", "", 1, 3, client.Message{})
		f.flipIn(f.node, "log", 2)
		drop(f.conn)
		full.Store(true)
		if err := f.cluster.Stop(); err == nil || !strings.Contains(err.Error(), "warren recover") {
			t.Errorf("stopping returned %v, want an error with the remedy", err)
		}
	})
}

func TestFlippedBitIsLoggedBeforeItsMessageIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log nodetest.Log
		f := newFlipFixture(t, 1, 100, withoutCache, log.Capture)
		f.declare("q", nil)
		f.publish("all", "", 1, 3, client.Message{})
		file := f.flip(2)
		f.move(corruptOf("q"), 1)
		if log.Count("message files are corrupt", file) != 1 {
			t.Errorf("the log does not name %s once:\n%s", file, &log)
		}
	})
}

func TestFlippedBitInADeferredMessageBelongsToItsQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFlipFixture(t, 1, 100, withoutCache)
		f.declare("full", map[string]any{"x-max-length": 1, "x-overflow": "reject-publish"})
		f.declare("other", nil)
		_, err := f.ch.DeclareQueue(f.Context(), client.Queue{Name: "source", Durable: true})
		f.check(err)
		f.publish("", "source", 1, 4, client.Message{})
		f.request("PUT", "/api/parameters/shovel/%2F/s",
			`{"value": {"src-uri": "amqp://", "src-queue": "source", "dest-uri": "amqp://", "dest-exchange": "all"}}`)
		f.receive(f.consume("other", 10, nil), 1, 2, 3, 4)
		f.flip(3)
		f.receive(f.consume("full", 10, nil), 1, 2, 4)
		f.await("/v1/problems", `deferred message 2 of queue \"full\"`)
		f.move(corruptOf("full"), 1)
		f.awaitHealthy()
	})
}

func TestFlippedBitFoundInTheLogAllowsARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFlipFixture(t, 1, 16<<10, withoutCache)
		f.declare("q", nil)
		f.publish("all", "", 1, 3, client.Message{})
		f.flipIn(f.node, "log", 2)
		f.move(corruptOf("q"), 1)
		f.receive(f.consume("q", 10, nil), 1, 3)
		f.restart()
		f.awaitHealthy()
	})
}

func TestFlippedBitsInTheLogOfAStoppedNodeAreCorrectedByARecovery(t *testing.T) {
	root := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		f := newFlipFixture(t, 1, 16<<10, nodetest.OnDisk(root))
		f.declare("q", nil)
		for n := 1; n <= 4; n++ {
			f.publish("all", "", n, n, client.Message{})
		}
		drop(f.conn)
		f.check(f.cluster.Stop())
		f.flipIn(f.node, "log", 2)
		f.flipIn(f.node, "log", 4)
		survivor, err := server.OpenSurvivor(f.node.Config.Cluster.DataDir)
		f.check(err)
		_, err = survivor.Recover()
		f.check(err)
		f.check(survivor.Close())
		f.restart()
		f.receive(f.consume("q", 10, nil), 1, 2, 3, 4)
		f.awaitHealthy()
	})
}

func TestFlippedBitInTheLastWriteBeforeACrashLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log nodetest.Log
		f := newFlipFixture(t, 1, 16<<10, log.Capture)
		f.declare("q", nil)
		f.publish("all", "", 1, 3, client.Message{})
		disk := f.node.Config.Cluster.Files.(*vfs.Mem).Clone()
		disk.Crash(nil)
		f.node.Kill()
		f.node.Config.Cluster.Files = disk
		f.flipIn(f.node, "log", 3)
		f.restart()
		f.receive(f.consume("q", 10, nil), 1, 2, 3)
		if log.Count("corrected a flipped bit") != 1 {
			t.Errorf("the correction was not logged once:\n%s", &log)
		}
	})
}

func TestFlippedBitIsDeletedOnlyWithReadPermission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFlipFixture(t, 1, 100, withoutCache)
		f.declare("mine", nil)
		f.declare("other", nil)
		f.publish("all", "", 1, 1, client.Message{})
		f.flip(1)
		f.request("PUT", "/api/permissions/%2F/guest", `{"configure":"","write":"","read":"^mine$"}`)
		f.move(corruptOf(""), 1)
		if _, err := f.conn.Move(f.Context(), corruptOf("other"), nil); err == nil || !strings.Contains(err.Error(), "ACCESS_REFUSED") {
			t.Errorf("got error %v", err)
		}
	})
}

// A message that an absent node may have is neither skipped nor deleted.
func TestFlippedBitWaitsForAnAbsentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFlipFixture(t, 3, 16<<10, withoutCache)
		f.declare("q", nil)
		f.publish("all", "", 1, 3, client.Message{})
		f.cluster.AwaitConvergence()
		others := f.cluster.Others(f.node)
		others[0].Stop()
		f.check(others[1].Node().Snapshot())
		f.flipIn(others[1], "messages", 1)
		f.flip(1)
		consumer := f.consume("q", 10, nil)
		f.receive(consumer)
		if tally, err := f.conn.Move(f.Context(), corruptOf("q"), nil); err == nil {
			t.Fatalf("got %+v", tally)
		}
		others[0].Restart()
		f.await("/metrics", "\nwarren_repairs_total 1\n")
		f.receive(consumer, 1, 2, 3)
	})
}

// publishBeyondTheLog fills the queue "q", so that a new node needs a snapshot.
func (f *flipFixture) publishBeyondTheLog() {
	f.declare("q", nil)
	f.publish("all", "", 1, 3, client.Message{})
	for range 3 {
		f.check(f.node.Node().Snapshot())
		f.publish("", "nowhere", 100, 180, client.Message{AllowUnroutable: true})
	}
}

func shortLog(c *server.Config) { c.Cluster.SnapshotBytes = 256 << 10 }

// expectNoLogStream checks that a node which lacks messages does not put its hash into an archive.
func (f *flipFixture) expectNoLogStream(n *nodetest.Node) {
	ctx, cancel := context.WithTimeout(auth.NewContext(f.Context(), auth.Embedded("archiver")), time.Second)
	defer cancel()
	var stream bytes.Buffer
	if err := n.Broker().StreamLog(ctx, broker.Client{}, 0, &stream); stream.Len() > 0 || broker.AsError(err).Code != broker.Overloaded {
		_, own := n.Machine().Hash()
		_, intact := f.node.Machine().Hash()
		f.Errorf("%s sent %d bytes and ended with %v; its hash is %x, and the leader's %x", n.ID, stream.Len(), err, own, intact)
	}
}

func TestFlippedBitOnASurvivorNeedsOnlyItsDeletion(t *testing.T) {
	root := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		f := newFlipFixture(t, 3, 16<<10, withoutCache, shortLog, nodetest.OnDisk(root))
		f.publishBeyondTheLog()
		f.flip(2)
		drop(f.conn)
		f.check(f.cluster.Stop())
		survivor, err := server.OpenSurvivor(f.node.Config.Cluster.DataDir)
		f.check(err)
		_, err = survivor.Recover()
		f.check(err)
		f.check(survivor.Close())
		f.restart()
		added := []*nodetest.Node{f.cluster.Add(), f.cluster.Add()}
		for _, n := range added {
			f.cluster.Await("the corrupt snapshot", func() bool { return n.Machine().Incomplete() != nil })
			f.expectNoLogStream(n)
		}
		f.move(corruptOf("q"), 1)
		for _, n := range added {
			f.cluster.Await("the end of the quarantine", func() bool { return !n.Node().Quarantined() })
		}
		f.cluster.AwaitConvergence()
		f.receive(f.consume("q", 10, nil), 1, 3)
	})
}

func TestFlippedBitIsRepairedByItsSender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFlipFixture(t, 3, 16<<10, withoutCache, shortLog)
		f.publishBeyondTheLog()
		file := f.flip(2)
		if !strings.Contains(file, "/segment-") {
			t.Fatalf("the body is in %s", file)
		}
		f.cluster.Add()
		f.cluster.Await("the sender's repair", func() bool {
			_, err := f.node.Config.Cluster.Files.Stat(file)
			return err != nil
		})
		f.await("/metrics", "\nwarren_repairs_total 1\n")
		q, _ := f.node.Machine().Queue(1, "q")
		if m, _, err := f.node.Machine().Get(q.Number, 2); err != nil || !bytes.Equal(m.Body, f.body(2)) {
			t.Errorf("the sender has %.20q, error %v", m.Body, err)
		}
	})
}
