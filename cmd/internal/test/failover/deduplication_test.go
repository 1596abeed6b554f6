//go:build processes

package failover

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

// sendCount is how often each message is published, not counting resends after a lost connection.
const sendCount = 3

// Each message is enqueued exactly once although it is published three times while leaders are
// killed. The test covers deduplication by header over AMQP, on an exchange and on a queue, and by
// producer and sequence over the native protocol.
func TestDeduplicationWhileLeadersAreKilled(t *testing.T) {
	overlap(t)
	kills := scaled(1, 2)
	if *long {
		kills = 10
	}
	c := startCluster(t, 3)
	c.Declare("exchange", "native")
	ch := c.Channel()
	once := map[string]any{"x-deduplication-header": "id"}
	c.check(ch.DeclareExchange(t.Context(), client.Exchange{Name: "once", Kind: "fanout", Durable: true, Arguments: once}))
	c.check(ch.Bind(t.Context(), "once", "exchange", "", nil))
	_, err := ch.DeclareQueue(t.Context(), client.Queue{Name: "queue", Durable: true, Arguments: once})
	c.check(err)
	loads := map[string]*load{
		"exchange": c.startDuplicateAMQPLoad("once", "", 0, 300),
		"queue":    c.startDuplicateAMQPLoad("", "queue", 1, 300),
		"native":   c.startDuplicateNativeLoad("native", 2, 300),
	}
	all := func(more int) {
		t.Helper()
		for _, l := range loads {
			l.AwaitConfirms(more, 30*time.Second)
		}
	}
	all(300)
	for range kills {
		leader := c.Leader()
		leader.Kill()
		all(600)
		leader.Start()
		leader.Ready()
	}
	published := map[string]map[message]bool{}
	for queue, l := range loads {
		published[queue] = l.Stop()
	}
	duplicates := 0.0
	for _, name := range []string{"warren_cluster_deduplicated_total", "warren_cluster_duplicates_total"} {
		n, err := c.Leader().metric(name)
		c.check(err)
		t.Logf("%s %v", name, n)
		duplicates += n
	}
	total := 0
	for queue, messages := range published {
		c.ExpectKept(queue, messages)
		total += len(messages)
	}
	t.Logf("%d kills, %d messages in three queues, each published at least %d times; %v duplicates discarded", kills, total, sendCount, duplicates)
	if duplicates < float64(total*(sendCount-1))*0.9 {
		t.Errorf("the metrics count only %v duplicates for %d messages", duplicates, total)
	}
	c.AwaitConverged()
}

// startDuplicateAMQPLoad is like startAMQPLoad, but publishes each message sendCount times with its
// identity in the header "id".
func (c *cluster) startDuplicateAMQPLoad(exchange, key string, publisher uint32, perSecond float64) *load {
	c.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	l := &load{t: c.t, cancel: cancel, published: map[message]bool{}}
	p := &amqpPublisher{load: l, cluster: c, exchange: exchange, number: publisher, perSecond: perSecond, began: time.Now(), copies: sendCount}
	p.sendFunc = func(ch *amqp.Channel, m message) error {
		return ch.Publish(exchange, key, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: m.body(bodyBytes),
			Headers: amqp.Table{"id": fmt.Sprint(m.publisher, ".", m.number)}})
	}
	l.wg.Go(func() { p.run(ctx) })
	c.t.Cleanup(func() { l.Abandon() })
	return l
}

// nativePublisher publishes over the native protocol in batches. It sends each message of a batch
// sendCount times and then reads all confirms.
type nativePublisher struct {
	*load
	cluster   *cluster
	queue     string
	number    uint32
	perSecond float64
	began     time.Time
	next      uint32    // number of the next new message
	waiting   []message // unconfirmed messages, in publish order
}

// nativeBatch is the largest number of messages published before their confirms are read.
const nativeBatch = 100

func (c *cluster) startDuplicateNativeLoad(queue string, publisher uint32, perSecond float64) *load {
	c.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	l := &load{t: c.t, cancel: cancel, published: map[message]bool{}}
	p := &nativePublisher{load: l, cluster: c, queue: queue, number: publisher, perSecond: perSecond, began: time.Now()}
	l.wg.Go(func() { p.run(ctx) })
	c.t.Cleanup(func() { l.Abandon() })
	return l
}

func (p *nativePublisher) run(ctx context.Context) {
	last := time.Now()
	for node := 0; ctx.Err() == nil || len(p.waiting) > 0 && time.Since(last) < 30*time.Second && !p.isAbandoned(); node++ {
		conn, err := net.DialTimeout("tcp", p.cluster.nodes[node%len(p.cluster.nodes)].addr.native, 5*time.Second)
		if err == nil {
			if p.publish(ctx, conn) {
				last = time.Now()
			}
			_ = conn.Close()
		}
		if ctx.Err() == nil {
			last = time.Now()
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-p.cluster.t.Context().Done():
			return
		}
	}
	if len(p.waiting) > 0 && !p.isAbandoned() {
		p.t.Errorf("publisher %d: %d messages were never confirmed", p.number, len(p.waiting))
	}
}

// publish publishes on conn until it fails, or until ctx is done and all messages are confirmed. It
// reports whether any message was confirmed.
func (p *nativePublisher) publish(ctx context.Context, conn net.Conn) (progressed bool) {
	reader := native.NewReader(conn, 1<<20)
	_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
	out := native.Append(nil, &native.Hello{Head: native.Head{RID: 1}, Version: 1, ClientName: "thrice", Vhost: "/"})
	out = native.Append(out, &native.ChannelOpen{Head: native.Head{RID: 2, Channel: 1}})
	if _, err := conn.Write(out); err != nil || !p.readResponses(reader, 2, nil) {
		return false
	}
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	rid := uint64(2)
	for {
		<-tick.C
		due := time.Since(p.began).Seconds() * p.perSecond
		for ctx.Err() == nil && float64(p.next) < due && len(p.waiting) < nativeBatch {
			m := message{p.number, p.next}
			p.next++
			p.waiting = append(p.waiting, m)
			p.mu.Lock()
			p.published[m] = false
			p.mu.Unlock()
		}
		if len(p.waiting) == 0 {
			if ctx.Err() != nil {
				return progressed
			}
			continue
		}
		out = out[:0]
		for _, m := range p.waiting {
			for range sendCount {
				rid++
				out = native.Append(out, &native.Publish{Head: native.Head{RID: rid, Channel: 1}, RoutingKey: p.queue, Body: m.body(bodyBytes),
					Producer: []byte("thrice"), Sequence: uint64(m.number) + 1})
			}
		}
		_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
		routed := 0
		if _, err := conn.Write(out); err != nil || !p.readResponses(reader, sendCount*len(p.waiting), &routed) {
			return progressed
		}
		if routed != sendCount*len(p.waiting) {
			p.t.Errorf("%d publishes were routed to %d queues in total, want one each", sendCount*len(p.waiting), routed)
		}
		for _, m := range p.waiting {
			p.confirmed(m)
		}
		progressed, p.waiting = true, nil
	}
}

// readResponses reads n responses and reports whether all of them are OK. For each publish, it
// increases *routed by the number of queues that received the message.
func (p *nativePublisher) readResponses(reader *native.Reader, n int, routed *int) bool {
	for n > 0 {
		kind, payload, err := reader.Next()
		if err != nil {
			return false
		}
		if !kind.IsResponse() { // a request from the broker
			continue
		}
		var r native.Reply
		if native.DecodeReply(kind, payload, &r) != nil || r.Code != native.OK {
			return false
		}
		n--
		var ok native.PublishOK
		if kind == ok.FrameType() {
			if err := native.Decode(payload, &ok); err != nil {
				p.t.Error(err)
				return false
			}
			*routed += int(ok.Routed)
		}
	}
	return true
}
