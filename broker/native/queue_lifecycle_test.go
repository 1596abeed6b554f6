package native_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/client"
)

func exists(t testing.TB, ch *client.Channel, queue string) bool {
	t.Helper()
	_, err := ch.DeclareQueue(testContext(t), client.Queue{Name: queue, Passive: true})
	if err != nil && !errors.Is(err, client.ErrNotFound) && !errors.Is(err, client.ErrResourceLocked) {
		t.Fatal(err)
	}
	return !errors.Is(err, client.ErrNotFound)
}

func TestAutoDeleteQueueIsDeletedWithLastConsumer(t *testing.T) {
	node := start(t)
	_, ch := dial(t, node)
	_, watcher := dial(t, node)
	declare(t, ch, client.Queue{Name: "q", AutoDelete: true})
	one := must[*client.Consumer](t)(ch.Consume(testContext(t), "q", client.ConsumeOptions{}))
	two := must[*client.Consumer](t)(ch.Consume(testContext(t), "q", client.ConsumeOptions{}))
	ok(t, one.Cancel(testContext(t)))
	if !exists(t, watcher, "q") {
		t.Fatal("the queue was deleted while it still had a consumer")
	}
	ok(t, two.Cancel(testContext(t)))
	nodetest.Await(t, "the queue to be deleted", func() bool { return !exists(t, watcher, "q") })
}

func TestRule12AbandonedAutoDeleteQueueIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := startInMemory(t)
		conn, ch := dial(t, node)
		_, watcher := dial(t, node)
		declare(t, ch, client.Queue{Name: "left", AutoDelete: true})
		declare(t, watcher, client.Queue{Name: "kept", AutoDelete: true})
		declare(t, watcher, client.Queue{Name: "never used", AutoDelete: true})
		must[*client.Consumer](t)(ch.Consume(testContext(t), "left", client.ConsumeOptions{}))
		must[*client.Consumer](t)(watcher.Consume(testContext(t), "kept", client.ConsumeOptions{}))
		node.lead(false)
		_ = conn.Close(t.Context()) // without a leader, the close is not recorded
		node.lead(true)
		nodetest.Await(t, "the queue to be deleted", func() bool { return !exists(t, watcher, "left") })
		if !exists(t, watcher, "kept") || !exists(t, watcher, "never used") {
			t.Fatal("a queue was deleted although its consumer reconnected or it never had one")
		}
	})
}

// Clients cannot use a queue while there is no leader, so its expiry period restarts with each new
// leader.
func TestQueuesDoNotExpireWithoutLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := startInMemory(t)
		conn, ch := dial(t, node)
		declare(t, ch, client.Queue{Name: "q", Durable: true, Arguments: map[string]any{"x-expires": 10_000}})
		declare(t, ch, client.Queue{Name: "auto", AutoDelete: true})
		must[*client.Consumer](t)(ch.Consume(testContext(t), "auto", client.ConsumeOptions{}))
		node.lead(false)
		_ = conn.Close(t.Context())
		node.lead(true) // now neither queue has a consumer
		time.Sleep(5 * time.Second)
		node.lead(false)
		time.Sleep(time.Minute)
		node.lead(true)
		there := func(queue string) bool {
			_, found := node.machine.Queue(1, queue)
			return found
		}
		time.Sleep(8 * time.Second)
		if !there("q") || !there("auto") {
			t.Error("a queue was deleted before clients had time to use it")
		}
		time.Sleep(time.Minute)
		if there("q") || there("auto") {
			t.Error("an unused queue was not deleted")
		}
	})
}

func TestRule12LeaderChangeDeletesExclusiveQueues(t *testing.T) {
	node := start(t)
	conn, ch := dial(t, node)
	_, watcher := dial(t, node)
	declare(t, ch, client.Queue{Name: "mine", Exclusive: true})
	node.lead(false)
	_ = conn.Close(t.Context())
	node.lead(true)
	// Until the broker notices the leader change, it may still answer existing clients as if the
	// queue existed. New clients are served only after the exclusive queue is deleted.
	_, later := dial(t, node)
	nodetest.Await(t, "the queue to be deleted", func() bool { return !exists(t, later, "mine") && !exists(t, watcher, "mine") })
}

func TestRule13TransientStateIsDroppedOnlyOnColdStart(t *testing.T) {
	node := start(t)
	_, ch := dial(t, node)
	declare(t, ch, client.Queue{Name: "transient", Transient: true})
	declare(t, ch, client.Queue{Name: "durable", Durable: true})
	must[client.Confirmation](t)(ch.Publish(testContext(t), "", "durable", client.Message{Body: []byte("kept")}))
	must[client.Confirmation](t)(ch.Publish(testContext(t), "", "durable", client.Message{Body: []byte("dropped"), Transient: true}))
	_, watcher := dial(t, node)
	node.lead(true) // the node is re-elected in a new term without restarting
	if !exists(t, watcher, "transient") {
		t.Fatal("a leader change deleted a transient queue")
	}
	node.lead(false)
	node.boot++ // a new boot ID simulates a restart of the whole cluster
	node.lead(true)
	_, later := dial(t, node)
	nodetest.Await(t, "the transient message to be dropped", func() bool {
		q, err := later.DeclareQueue(testContext(t), client.Queue{Name: "durable", Passive: true})
		return err == nil && q.Messages == 1
	})
	if d := must[*client.Delivery](t)(later.Get(testContext(t), "durable", true)); d == nil || string(d.Body) != "kept" {
		t.Fatalf("got %v after a cold start, want the persistent message", d)
	}
}
