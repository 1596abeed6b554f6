//go:build processes

package failover

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

var (
	budgetMiB     = flag.Int("budget-mib", 256, "--memory for TestLargeMessagesWithinBudget: 128 to 512")
	budgetClients = flag.Int("budget-clients", 6, "its number of concurrent clients")
)

// Messages of the largest size that a budget allows take every path through a cluster. No node's
// resident memory may exceed the budget.
func TestLargeMessagesWithinBudget(t *testing.T) {
	if !*long {
		t.Skip("needs -long and Linux")
	}
	budget, parallel := *budgetMiB<<20, *budgetClients
	c := startCluster(t, 3, fmt.Sprintf("--memory=%dMiB", *budgetMiB))
	leader, follower, ctx := c.Leader(), c.Followers()[0], t.Context()
	nodes := []*node{leader, follower, c.Followers()[1]}
	body := randomBytes(budget / 4)
	text := string(body)
	oversized := append(bytes.Clone(body), 0)
	ch, conn := amqptest.Dial(t, follower.addr.amqp).Channel(1), c.Dial()
	nativeCh, err := conn.Channel(ctx)
	c.check(err)
	c.Declare("probe", "q", "dead", "moved")
	_, err = nativeCh.DeclareQueue(ctx, client.Queue{Name: "dying", Durable: true,
		Arguments: map[string]any{"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}})
	c.check(err)
	c.check(nativeCh.DeclareExchange(ctx, client.Exchange{Name: "delays", Kind: "x-delayed-message",
		Arguments: map[string]any{"x-delayed-type": "fanout"}}))
	ch.Bind("moved", "delays", "", nil)
	probe := c.startProbe("probe")
	phase := func(name string, run func()) {
		began := time.Now()
		run()
		slowest := probe.Measure(name)
		var peaks []int64
		for _, n := range nodes {
			if peaks = append(peaks, n.takePeakRSS()); peaks[len(peaks)-1] > int64(budget) {
				t.Errorf("%s: %s exceeded the budget", name, n.id)
			}
		}
		t.Logf("%s: %v; peak MiB on the leader, the holder and the third node %v; slowest confirm %v",
			name, time.Since(began).Round(time.Millisecond), mebibytes(peaks), slowest.Round(time.Millisecond))
	}
	inParallel := func(run func(i int, ch *amqptest.Channel)) {
		var wg sync.WaitGroup
		for i := range parallel {
			ch := amqptest.Dial(t, nodes[i%2].addr.amqp).Channel(1)
			wg.Go(func() { run(i, ch) })
		}
		wg.Wait()
	}
	expectBody := func(got []byte) {
		if !bytes.Equal(got, body) {
			t.Error("a body changed")
		}
	}
	awaitDepth := func(queue string, want int) {
		await(t, 2*time.Minute, queue, func() error {
			if got := c.Depth(queue); got != uint64(want) {
				return fmt.Errorf("%d of %d messages", got, want)
			}
			return nil
		})
	}

	phase("refused", func() {
		if _, err := nativeCh.Publish(ctx, "", "q", client.Message{Body: oversized}); err == nil || !strings.Contains(err.Error(), "--memory") {
			t.Errorf("got error %v for one byte more", err)
		}
	})
	phase("native", func() {
		_, err := nativeCh.Publish(ctx, "", "q", client.Message{Body: body})
		c.check(err)
		d, err := nativeCh.Get(ctx, "q", true)
		c.check(err)
		expectBody(d.Body)
	})
	phase("returned", func() {
		ch.PutMandatory("", "missing", text)
		expectBody(ch.Expect(amqp091.BasicReturnID).Body)
	})
	phase("publishers", func() {
		inParallel(func(_ int, ch *amqptest.Channel) { ch.Confirm(); ch.Put("", "q", text); ch.Settled(1, 1) })
	})
	phase("slow consumers", func() {
		inParallel(func(_ int, ch *amqptest.Channel) {
			ch.Qos(1, false)
			ch.Send(&amqp091.BasicConsume{Queue: "q", NoWait: true})
			sleep(t, 3*time.Second)
			expectBody(ch.Deliver().Body)
		})
	})
	phase("dead letters", func() {
		inParallel(func(_ int, ch *amqptest.Channel) { ch.Put("", "dying", text) })
		awaitDepth("dead", parallel)
	})
	phase("move", func() {
		_, err := conn.Move(ctx, client.Move{Queue: "dead", Target: native.MoveToQueue, To: "moved"}, nil)
		c.check(err)
	})
	phase("delay", func() {
		for range 2 {
			_, err := nativeCh.Publish(ctx, "delays", "", client.Message{Body: body, Headers: map[string]any{"x-delay": 3000}})
			c.check(err)
		}
		awaitDepth("moved", parallel+2)
	})
	phase("shovel", func() {
		uri := "amqp://guest:guest@" + follower.addr.amqp
		leader.sendJSON("PUT", "/api/parameters/shovel/%2F/s", map[string]any{"value": map[string]any{
			"src-uri": uri, "src-queue": "moved", "dest-uri": "amqp://", "dest-queue": "dead"}})
		awaitDepth("dead", parallel+2)
	})
	phase("local shovels", func() {
		set := func(name, from, to string, count int) {
			leader.sendJSON("PUT", "/api/parameters/shovel/%2F/"+name, map[string]any{"value": map[string]any{
				"src-uri": "amqp://", "src-queue": from, "dest-uri": "amqp://", "dest-queue": to, "src-delete-after": count}})
		}
		c.Declare("between")
		for i := range parallel + 2 {
			set(fmt.Sprint("out", i), "dead", "between", 1)
		}
		awaitDepth("between", parallel+2)
		awaitDepth("dead", 0)
		set("back", "between", "dead", parallel+2)
		awaitDepth("dead", parallel+2)
	})
	phase("publishers and consumers", func() {
		inParallel(func(i int, ch *amqptest.Channel) {
			ch.PutMandatory("", "dead", text)
			expectBody(ch.Get("dead", true).Body)
		})
	})
	phase("transactions", func() {
		ch.Call(&amqp091.TxSelect{})
		for _, tx := range []struct{ total, each int }{{budget / 4, 512 << 10}, {budget / 17, 8 << 10}} {
			for range tx.total / tx.each {
				ch.Put("", "q", text[:tx.each])
			}
			ch.Call(&amqp091.TxCommit{})
		}
	})
	phase("HTTP", func() {
		inParallel(func(i int, _ *amqptest.Channel) {
			nodes[i%2].sendJSON("POST", "/api/exchanges/%2F/amq.default/publish", map[string]any{"properties": map[string]any{},
				"routing_key": "q", "payload_encoding": "string", "payload": strings.Repeat("x", min(budget/17, 19<<20))})
		})
	})
}

// sendJSON sends a request to the management API, and expects it to succeed.
func (n *node) sendJSON(method, path string, body map[string]any) {
	encoded, _ := json.Marshal(body)
	_, _, err := proctest.Request(http.DefaultClient, method, "http://guest:guest@"+n.addr.http+path, string(encoded))
	if err != nil {
		n.t.Error(err)
	}
}

// takePeakRSS returns the node's highest resident memory since the previous call, in bytes, as the
// kernel has recorded it.
func (n *node) takePeakRSS() int64 {
	peak, err := usage.Peak(n.process.PID())
	proctest.Must(n.t, errors.Join(err, usage.ResetPeak(n.process.PID())))
	return peak
}
