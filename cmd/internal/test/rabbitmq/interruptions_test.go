//go:build rabbitmq

package rabbitmq

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// proxy forwards connections to a broker's AMQP port.
type proxy struct {
	address  string
	dropping atomic.Bool  // the broker's data is discarded
	dropped  atomic.Int64 // bytes

	mu    sync.Mutex
	conns []net.Conn
}

func newProxy(t *testing.T, to *broker) *proxy {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	p := &proxy{address: listener.Addr().String()}
	var accepting, copying sync.WaitGroup
	accepting.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", to.amqp)
			if err != nil {
				client.Close()
				continue
			}
			p.mu.Lock()
			p.conns = append(p.conns, client, server)
			p.mu.Unlock()
			copying.Go(func() { _, _ = io.Copy(server, client); server.Close() })
			copying.Go(func() { _, _ = io.Copy(lossyWriter{client, p}, server); client.Close() })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		accepting.Wait()
		p.cut()
		copying.Wait()
	})
	return p
}

type lossyWriter struct {
	to    io.Writer
	proxy *proxy
}

func (w lossyWriter) Write(b []byte) (int, error) {
	if w.proxy.dropping.Load() {
		w.proxy.dropped.Add(int64(len(b)))
		return len(b), nil
	}
	return w.to.Write(b)
}

// cut closes all connections. Later ones work.
func (p *proxy) cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		c.Close()
	}
	p.conns = nil
	p.dropping.Store(false)
}

// collect consumes a queue until it has seen the message IDs below count. It returns the duplicates.
func collect(t *testing.T, b *broker, vhost, queue string, count int) (duplicates int) {
	t.Helper()
	ch := b.channel(t, "guest", "guest", vhost)
	defer ch.Close()
	deliveries, err := ch.Consume(queue, "", true, false, false, false, nil)
	must(t, err)
	seen := map[string]bool{}
	for n := range count {
		for !seen[strconv.Itoa(n)] {
			select {
			case d := <-deliveries:
				if seen[d.MessageId] {
					duplicates++
				}
				seen[d.MessageId] = true
			case <-time.After(time.Minute):
				t.Fatalf("%s received %d of %d messages", queue, len(seen), count)
			}
		}
	}
	return duplicates
}

// linkedPair is a vhost of RabbitMQ, and its downstream with the queue "out" on the exchange "fed".
type linkedPair struct {
	up, down *site
	warren   *warren
	proxy    *proxy
}

func newLinkedPair(t *testing.T, rabbit *broker, vhost string) linkedPair {
	w, p := startWarren(t, 1), newProxy(t, rabbit)
	w.awaitFederation(t)
	rabbit.put(t, `{}`, "vhosts", vhost)
	up := &site{&broker{p.address, rabbit.http, rabbit.api}, t, vhost, rabbit.channel(t, "guest", "guest", vhost)}
	down := newSite(t, w.broker, vhost)
	must(t, down.ch.ExchangeDeclare("fed", "fanout", true, false, false, false, nil))
	down.put(t, `{"durable": true}`, "queues", vhost, "out")
	must(t, down.ch.QueueBind("out", "", "fed", false, nil))
	return linkedPair{up, down, w, p}
}

// pass publishes messages on the upstream, and waits until they are in "out".
func (l linkedPair) pass(t *testing.T, first, end int) {
	t.Helper()
	appendNumbered(t, l.up.ch, "fed", "", first, end)
	await(t, fmt.Sprint(end, " messages"), func() bool { return l.warren.length(t, l.down.vhost, "out") >= end })
}

func (w *warren) awaitProblem(t *testing.T, text string, present bool) {
	t.Helper()
	await(t, fmt.Sprint("problem ", text, ": ", present), func() bool {
		var problems json.RawMessage
		must(t, w.api.Get(t.Context(), "/v1/problems", &problems))
		return strings.Contains(string(problems), text) == present
	})
}

func testCutLink(t *testing.T, rabbit *broker) {
	l := newLinkedPair(t, rabbit, "cut-link")
	l.down.federate(l.up, `"queue-type": "quorum"`)
	l.pass(t, 0, 50)
	l.proxy.dropping.Store(true)
	appendNumbered(t, l.up.ch, "fed", "", 50, 500)
	await(t, "lost deliveries", func() bool { return l.proxy.dropped.Load() > 1000 })
	l.proxy.cut()
	collect(t, l.down.broker, l.down.vhost, "out", 500)
}

func testLinkWithFullQueue(t *testing.T, rabbit *broker) {
	for _, kind := range []string{"classic", "quorum"} {
		l := newLinkedPair(t, rabbit, "full-link-"+kind)
		w, vhost := l.warren, l.down.vhost
		w.put(t, smallQueue, "queues", vhost, "audit")
		must(t, l.down.ch.QueueBind("audit", "", "fed", false, nil))
		l.down.federate(l.up, `"prefetch-count": 50, "queue-type": "`+kind+`"`)
		l.pass(t, 0, 300)
		w.awaitProblem(t, "audit", true)
		l.proxy.cut()
		l.pass(t, 300, 400)
		w.run(t, 0, "federation", "restart", "--vhost", vhost, l.down.awaitLink("running", `queue "audit" is full`))
		l.pass(t, 400, 500)
		for _, queue := range []string{"audit", "out"} {
			if n := collect(t, w.broker, vhost, queue, 500); n > 0 {
				t.Errorf("%s: %s has %d duplicates", kind, queue, n)
			}
		}
		w.awaitProblem(t, "audit", false)
		must(t, w.api.Do(t.Context(), http.MethodDelete, adminapi.Path("policies", vhost, "f"), nil, nil))
		l.up.awaitCount(0, "queues", vhost) // only an empty queue is deleted
	}
}

// testReleasedLinkQueue begins with the queue that release 0.3.0 declares.
func testReleasedLinkQueue(t *testing.T, rabbit *broker) {
	const queue, warning = "federation: fed -> warren", "x-delivery-limit -1"
	l := newLinkedPair(t, rabbit, "released-link")
	_, err := l.up.ch.QueueDeclare(queue, true, false, false, false,
		amqp.Table{"x-internal-purpose": "federation", "x-queue-type": "quorum", "x-delivery-limit": int64(-1)})
	must(t, err)
	l.down.federate(l.up, `"queue-type": "quorum"`)
	l.pass(t, 0, 50)
	warned := func() string {
		var links []struct{ Warning string }
		must(t, l.warren.api.Get(t.Context(), adminapi.Path("federation-links"), &links))
		return links[0].Warning
	}
	if rabbit.isRabbitMQ3(t) {
		if !strings.Contains(warned(), warning) {
			t.Fatalf("got the warning %q", warned())
		}
		l.warren.awaitProblem(t, warning, true)
		l.down.setUpstream("guest:guest", l.up, `"queue-type": "quorum", "expires": 3600000`)
		l.down.awaitLink("running", "may have "+warning)
		_, err := l.up.ch.QueueDelete(queue, false, false, false)
		must(t, err)
		await(t, "a new queue", func() bool { return warned() == "" })
		l.down.awaitLink("running", "")
		l.pass(t, 50, 100)
	}
	l.warren.awaitProblem(t, warning, false)
	if warned() != "" {
		t.Errorf("got the warning %q", warned())
	}
}

const unlimitedQuorum = `{"x-queue-type": "quorum", "x-delivery-limit": -1}`

// testCutQueueLink lets the link declare its queue with arguments that mean no limit in Warren.
func testCutQueueLink(t *testing.T, rabbit *broker) {
	l := newLinkedPair(t, rabbit, "cut-queue-link")
	must(t, l.down.ch.ExchangeDelete("fed", false, false))
	l.down.put(t, `{"durable": true, "arguments": `+unlimitedQuorum+`}`, "queues", l.down.vhost, "fed")
	l.down.federate(l.up, `"prefetch-count": 100`)
	deliveries := l.down.consume("fed")
	await(t, "the link's consumer", func() bool {
		q, err := l.up.ch.QueueDeclarePassive("fed", true, false, false, false, nil)
		must(t, err)
		return q.Consumers > 0
	})
	l.proxy.dropping.Store(true)
	l.up.publish("", "fed", 0, 100)
	await(t, "a lost delivery", func() bool { return l.proxy.dropped.Load() > 60 })
	l.proxy.cut()
	l.down.receive(deliveries, 0, 100)
}

// testCutShovels cuts a shovel in each direction while its destination is full.
func testCutShovels(t *testing.T, rabbit *broker) {
	const vhost = "cut-shovels"
	w, p := startWarren(t, 1), newProxy(t, rabbit)
	uris := map[*broker]string{rabbit: "amqp://" + p.address + "/" + vhost, w.broker: "amqp:///" + vhost}
	for b := range uris {
		b.put(t, `{}`, "vhosts", vhost)
		b.put(t, smallQueue, "queues", vhost, "out")
	}
	for name, way := range map[string]struct{ from, to *broker }{"pull": {rabbit, w.broker}, "push": {w.broker, rabbit}} {
		w.put(t, fmt.Sprintf(`{"value": {"src-uri": %q, "src-queue": "in", "src-queue-args": %s, "dest-uri": %q,
			"dest-queue": "out", "reconnect-delay": 0.1}}`, uris[way.from], unlimitedQuorum, uris[way.to]),
			"parameters", "shovel", vhost, name)
		awaitStatus := func(text string) {
			await(t, name+": "+text, func() bool {
				var status json.RawMessage
				must(t, w.api.Get(t.Context(), adminapi.Path("shovels", "vhost", vhost, name), &status))
				return strings.Contains(string(status), text)
			})
		}
		awaitStatus(`"state":"running"`)
		appendNumbered(t, way.from.channel(t, "guest", "guest", vhost), "", "in", 0, 800)
		awaitStatus(`"blocked_status":"flow"`)
		p.cut()
		collect(t, way.to, vhost, "out", 800)
	}
}

// testCutMigration cuts a migration while its destinations are full.
func testCutMigration(t *testing.T, rabbit *broker) {
	const vhost = "cut-migration"
	w, p := startWarren(t, 1), newProxy(t, rabbit)
	rabbit.put(t, `{}`, "vhosts", vhost)
	w.put(t, `{}`, "vhosts", vhost)
	queues := map[string]string{"classic": `{}`, "quorum": `{"x-queue-type": "quorum"}`, "negative": unlimitedQuorum}
	for name, arguments := range queues {
		rabbit.put(t, `{"durable": true, "arguments": `+arguments+`}`, "queues", vhost, name)
		appendNumbered(t, rabbit.channel(t, "guest", "guest", vhost), "", name, 0, 300)
		w.put(t, smallQueue, "queues", vhost, name)
	}
	command := w.command(t, "migrate", "--from", "http://guest:guest@"+rabbit.http, "--from-amqp", "amqp://"+p.address,
		"--only-vhost", vhost, "--follow", "--yes")
	must(t, command.Start())
	await(t, "full queues", func() bool {
		var shovels json.RawMessage
		must(t, w.api.Get(t.Context(), adminapi.Path("shovels"), &shovels))
		return strings.Count(string(shovels), `"blocked_status":"flow"`) == len(queues)
	})
	p.cut()
	for name := range queues {
		collect(t, w.broker, vhost, name, 300)
	}
	must(t, command.Signal(syscall.SIGINT))
	if !rabbit.isRabbitMQ3(t) {
		wantText(t, finish(t, command, 0), "the source has 0 left")
		return
	}
	// The source has dropped the message in flight. It has arrived, but the command cannot know that.
	wantText(t, finish(t, command, 1), "delivery limit of 0", `1 of queue "negative"`, "a failure lost their count")
}
