//go:build processes

package failover

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// Killing the leader loses no confirmed message when publishers use RabbitMQ's Go client with a
// typical reconnect loop. One publisher starts on each node, so two of them reach the leader
// through a follower.
func TestLeaderIsKilledUnderAMQP(t *testing.T) {
	overlap(t)
	kills := scaled(1, 2)
	if *long {
		kills = 10
	}
	c := startCluster(t, 3)
	c.declareFanout()
	live := c.startAMQPCounter("live")
	var loads []*load
	for p := range c.nodes {
		loads = append(loads, c.startAMQPLoad("all", uint32(p), 2000/float64(len(c.nodes))))
	}
	all := func(more int) {
		t.Helper()
		for _, l := range loads {
			l.AwaitConfirms(more, 20*time.Second)
		}
	}
	all(300)
	var first, slowest []time.Duration // per kill: the gap until any client, and until every client, gets a confirm
	for range kills {
		leader := c.Leader()
		killed := time.Now()
		leader.Kill()
		all(500)
		first, slowest = append(first, gapOf(killed, loads...)), append(slowest, 0)
		for _, l := range loads {
			slowest[len(slowest)-1] = max(slowest[len(slowest)-1], l.Gap(killed))
		}
		leader.Start()
		leader.Ready()
		t.Logf("killed leader %s at %s: no confirm for %v, slowest client %v", leader.id, killed.Format("05.000"),
			first[len(first)-1].Round(time.Millisecond), slowest[len(slowest)-1].Round(time.Millisecond))
	}
	published := map[message]bool{}
	for _, l := range loads {
		for m, confirmed := range l.Stop() {
			published[m] = confirmed
		}
	}
	t.Logf("%d kills, %d messages: no confirm for %s; slowest client %s", kills, len(published), summarize(first), summarize(slowest))
	live.Expect(published, 30*time.Second)
	live.Stop()
	kept := c.startAMQPCounter("kept")
	kept.Expect(published, 30*time.Second)
	kept.Stop()
	c.AwaitConverged()
}

// summarize formats the minimum, median and maximum of d. It sorts d.
func summarize(d []time.Duration) string {
	slices.Sort(d)
	return fmt.Sprintf("%d / %d / %d ms (min, median, max)", d[0].Milliseconds(), d[len(d)/2].Milliseconds(), d[len(d)-1].Milliseconds())
}

// openAMQP makes one attempt to connect to a node.
func (c *cluster) openAMQP(n *node, config amqp.Config) (*amqp.Connection, error) {
	address := n.addr.amqp
	if c.access.TLS != nil {
		address, config.TLSClientConfig = n.addr.amqps, c.access.TLS.Clone() // the library modifies it
	}
	return amqp.DialConfig(c.access.AMQPURL(address), config)
}

// dialAMQP tries the nodes in turn, starting at the given index, until one accepts the connection.
// It returns nil if ctx is done first.
func (c *cluster) dialAMQP(ctx context.Context, node int) (*amqp.Connection, *amqp.Channel) {
	for try := 0; ctx.Err() == nil; try++ {
		conn, err := c.openAMQP(c.nodes[(node+try)%len(c.nodes)], amqp.Config{Dial: amqp.DefaultDial(5 * time.Second)})
		if err == nil {
			ch, err := conn.Channel()
			if err == nil {
				return conn, ch
			}
			conn.Close()
		}
		if try%len(c.nodes) == len(c.nodes)-1 {
			select {
			case <-ctx.Done():
			case <-time.After(20 * time.Millisecond):
			}
		}
	}
	return nil, nil
}

// maxUnconfirmed limits the number of publishes that an AMQP publisher has in flight.
const maxUnconfirmed = 16_384

// startAMQPLoad starts one AMQP publisher, which first connects to the node with the publisher's
// number. After a reconnect it resends its unconfirmed messages.
func (c *cluster) startAMQPLoad(exchange string, publisher uint32, perSecond float64) *load {
	c.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	l := &load{t: c.t, cancel: cancel, published: map[message]bool{}}
	p := &amqpPublisher{load: l, cluster: c, exchange: exchange, number: publisher, perSecond: perSecond, began: time.Now()}
	l.wg.Go(func() { p.run(ctx) })
	c.t.Cleanup(func() { l.Abandon() })
	return l
}

// amqpPublisher is the state of one publishing goroutine.
type amqpPublisher struct {
	*load
	cluster   *cluster
	exchange  string
	number    uint32
	perSecond float64
	began     time.Time

	copies   int                                // how often each message is sent; 0 means once
	sendFunc func(*amqp.Channel, message) error // if nil, publish to exchange without a routing key

	next        uint32
	unconfirmed []message // in publish order
}

// run publishes until ctx is done. It then waits for the outstanding confirms, unless Abandon was
// called.
func (p *amqpPublisher) run(ctx context.Context) {
	within, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { // allow 30 s for the outstanding confirms
		select {
		case <-time.After(30 * time.Second):
			cancel()
		case <-within.Done():
		}
	})()
	for node := int(p.number); ; node++ {
		if conn, ch := p.cluster.dialAMQP(within, node); conn != nil {
			p.publish(ctx, within, ch)
			_ = conn.CloseDeadline(time.Now().Add(time.Second))
		}
		switch {
		case ctx.Err() != nil && (len(p.unconfirmed) == 0 || p.isAbandoned()):
			return
		case within.Err() != nil:
			p.t.Errorf("publisher %d: %d messages were never confirmed", p.number, len(p.unconfirmed))
			return
		}
	}
}

// isAbandoned reports whether Abandon has been called.
func (l *load) isAbandoned() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.abandoned
}

// publish publishes on ch until the channel closes, or until ctx is done and all messages are
// confirmed.
func (p *amqpPublisher) publish(ctx, within context.Context, ch *amqp.Channel) {
	if ch.Confirm(false) != nil {
		return
	}
	confirms := ch.NotifyPublish(make(chan amqp.Confirmation, maxUnconfirmed))
	for _, m := range p.unconfirmed {
		if p.send(ch, m) != nil {
			return
		}
	}
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for ctx.Err() == nil || len(p.unconfirmed) > 0 {
		select {
		case confirm, ok := <-confirms:
			if !ok {
				return
			}
			if !confirm.Ack {
				p.t.Errorf("message %v was nacked", p.unconfirmed[0])
			}
			m := p.unconfirmed[0]
			p.unconfirmed = p.unconfirmed[1:]
			if len(p.unconfirmed) == 0 || p.unconfirmed[0] != m {
				p.confirmed(m)
			}
		case <-tick.C:
			if ctx.Err() != nil {
				if p.isAbandoned() {
					return
				}
				continue
			}
			for due := time.Since(p.began).Seconds() * p.perSecond; float64(p.next) < due && len(p.unconfirmed) < maxUnconfirmed; {
				m := message{p.number, p.next}
				p.next++
				p.mu.Lock()
				p.published[m] = false
				p.mu.Unlock()
				for range max(p.copies, 1) {
					p.unconfirmed = append(p.unconfirmed, m)
				}
				for range max(p.copies, 1) {
					if p.send(ch, m) != nil {
						return
					}
				}
			}
		case <-within.Done():
			return
		}
	}
}

func (p *amqpPublisher) send(ch *amqp.Channel, m message) error {
	if p.sendFunc != nil {
		return p.sendFunc(ch, m)
	}
	return ch.Publish(p.exchange, "", false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: m.body(bodyBytes)})
}

func (l *load) confirmed(m message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.published[m] = true
	l.confirms = append(l.confirms, time.Now())
}

// startAMQPCounter starts a counter that consumes over AMQP, reconnecting as needed. It allows
// unflagged duplicates and any order, because AMQP publishers resend.
func (c *cluster) startAMQPCounter(queue string) *counter {
	c.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	k := &counter{t: c.t, cancel: cancel, deliveries: map[message]int{}}
	k.wg.Go(func() {
		for node := 0; ctx.Err() == nil; node++ {
			if conn, ch := c.dialAMQP(ctx, node); conn != nil {
				k.countAMQP(ctx, ch, queue)
				_ = conn.CloseDeadline(time.Now().Add(time.Second))
			}
		}
	})
	c.t.Cleanup(k.Stop)
	return k
}

func (k *counter) countAMQP(ctx context.Context, ch *amqp.Channel, queue string) {
	if ch.Qos(1000, 0, false) != nil {
		return
	}
	deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
	if err != nil {
		return // the leader is gone; the caller reconnects
	}
	for {
		select {
		case d, ok := <-deliveries:
			if !ok {
				return
			}
			m, err := messageOf(d.Body)
			if err != nil {
				k.t.Error(err)
				return
			}
			k.mu.Lock()
			k.deliveries[m]++
			k.mu.Unlock()
			_ = d.Ack(false) // the message is redelivered if this fails
		case <-ctx.Done():
			return
		}
	}
}
