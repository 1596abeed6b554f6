//go:build processes

package failover

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/fsm"
)

// backlogs checks that the released binary's waiting dead letters, trash and shovels outlast an upgrade.
type backlogs struct {
	*upgrade
	ch *client.Channel

	mu   sync.Mutex
	sent map[string]int // by the queue in which the messages must end up; their bodies count from 0
}

// startBacklogs creates them, and keeps publishing to a shovel's queue. The function that it returns
// checks them after the upgrade, which must not kill a node.
func (u *upgrade) startBacklogs() (verify func()) {
	if *releasedLevel < fsm.LevelTrash {
		return func() {}
	}
	b, ctx := &backlogs{upgrade: u, ch: u.Channel(), sent: map[string]int{}}, u.t.Context()
	u.Declare("dead", "purged", "shovel-source", "from-queue", "from-exchange")
	_, err := b.ch.DeclareQueue(ctx, client.Queue{Name: "dying", Durable: true, Arguments: map[string]any{"x-queue-type": "quorum",
		"x-message-ttl": 1, "x-dead-letter-exchange": "declared-later", "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"}})
	u.check(err)
	const local = `"src-uri":"amqp://","dest-uri":"amqp://"`
	b.request(http.MethodPut, "parameters/shovel/%2F/queue", `{"value":{`+local+`,"src-queue":"shovel-source","dest-queue":"from-queue"}}`)
	b.request(http.MethodPut, "parameters/shovel/%2F/exchange",
		`{"value":{`+local+`,"src-exchange":"amq.direct","src-exchange-key":"shovel","dest-queue":"from-exchange"}}`)
	b.awaitShovelBinding()
	for range 20 {
		u.check(b.send("", "dying", "dead"))
		u.check(b.send("", "purged", "purged"))
		u.check(b.send("amq.direct", "shovel", "from-exchange"))
	}
	_, err = b.ch.Purge(ctx, "purged")
	u.check(err)
	b.expectEachOnce("from-exchange") // the release loses this shovel's backlog when its leader stops

	var publisher sync.WaitGroup
	u.t.Cleanup(publisher.Wait)
	publishing, stop := context.WithCancel(ctx)
	publisher.Go(func() { b.feedShovel(publishing) })
	return func() {
		stop()
		publisher.Wait()
		b.verify()
	}
}

func (b *backlogs) request(method, path, body string) {
	b.t.Helper()
	_, _, err := proctest.Request(httpClient, method, "http://guest:guest@"+b.Leader().addr.http+"/api/"+path, body)
	b.check(err)
}

// awaitShovelBinding waits until the shovel from the exchange has bound its queue.
func (b *backlogs) awaitShovelBinding() {
	conn := b.Dial()
	await(b.t, minTimeout, "the shovel's binding", func() error {
		bindings, err := conn.Bindings(b.t.Context(), "amq.direct")
		if err == nil && len(bindings) == 0 {
			err = fmt.Errorf("amq.direct has none")
		}
		return err
	})
}

// send publishes the next message that must end up in a queue.
func (b *backlogs) send(exchange, key, queue string) error {
	b.mu.Lock()
	body := fmt.Sprint(b.sent[queue])
	b.sent[queue]++
	b.mu.Unlock()
	_, err := b.ch.Publish(b.t.Context(), exchange, key, client.Message{Body: []byte(body)})
	return err
}

func (b *backlogs) feedShovel(ctx context.Context) {
	for tick := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-tick {
		if err := b.send("", "shovel-source", "from-queue"); err != nil && ctx.Err() == nil {
			b.t.Errorf("publish to the shovel's queue: %v", err)
			return
		}
	}
}

func (b *backlogs) verify() {
	b.t.Helper()
	ctx := b.t.Context()
	b.check(b.ch.DeclareExchange(ctx, client.Exchange{Name: "declared-later", Kind: "direct"}))
	b.check(b.ch.Bind(ctx, "declared-later", "dead", "dying", nil))
	b.Shell(warren).Run("trash", "restore", "purged")
	b.awaitShovelBinding()
	for range 20 {
		b.check(b.send("amq.direct", "shovel", "from-exchange"))
	}
	for queue := range b.sent {
		b.expectEachOnce(queue)
	}
}

func (b *backlogs) expectEachOnce(queue string) {
	b.t.Helper()
	conn, copies := b.Dial(), map[string]int{}
	await(b.t, minTimeout, "the messages of "+queue, func() error {
		clear(copies)
		err := conn.Peek(b.t.Context(), queue, client.Peek{Truncate: 16}, func(m *client.Peeked) error {
			copies[string(m.Body)]++
			return nil
		})
		if err == nil && len(copies) < b.sent[queue] {
			err = fmt.Errorf("it has %d of %d", len(copies), b.sent[queue])
		}
		return err
	})
	for body, n := range copies {
		if n > 1 {
			b.t.Errorf("queue %s has %d copies of message %s", queue, n, body)
		}
	}
}
