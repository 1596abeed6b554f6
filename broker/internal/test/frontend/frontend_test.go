package frontend_test

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/frontend"
	"github.com/warrenmq/warren/broker/internal/frontend/holder"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
)

const linePort = ":7000"

// lineCluster is three nodes that serve the line protocol.
type lineCluster struct {
	*nodetest.Cluster
	t       *testing.T
	servers map[*nodetest.Node]*frontend.Server
	memory  atomic.Uint64                        // raises the alarm above 1000
	script  atomic.Pointer[func(*frontend.Conn)] // if set, serves the next connection instead

	reportDelay atomic.Int64 // the time.Duration that a leader's own holder takes for its report
}

func withLineCluster(t *testing.T, test func(t *testing.T, c *lineCluster)) {
	withProtocol(t, serveLines, test)
}

func withProtocol(t *testing.T, protocol func(*frontend.Conn), test func(t *testing.T, c *lineCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &lineCluster{t: t, servers: map[*nodetest.Node]*frontend.Server{}}
		c.Cluster = nodetest.Start(t, 3, func(config *server.Config) {
			config.Broker.Watermarks = broker.Watermarks{MaxMemory: 1000, MemoryUsed: c.memory.Load}
			nodetest.WithHTTP(config)
		})
		for _, n := range c.Nodes {
			c.serve(n, protocol)
		}
		c.AwaitFeatureLevel()
		test(t, c)
	})
}

// serve opens a node's port. The node's own holder is private, so another one replaces it before the
// first election.
func (c *lineCluster) serve(n *nodetest.Node, protocol func(*frontend.Conn)) {
	h := holder.New(holder.Options{Node: n.Node(), Replica: n.Machine()})
	n.Broker().SetHolder(slowHolder{h, &c.reportDelay})
	l, err := c.Net.Machine(n.ID).Listen(n.ID + linePort)
	if err != nil {
		c.t.Fatal(err)
	}
	s := frontend.NewServer(frontend.Options{Broker: n.Broker(), Logger: slog.New(slog.DiscardHandler),
		Protocol: protocols.Unknown, HandshakeTimeout: 10 * time.Second}, func(conn *frontend.Conn) {
		if script := c.script.Swap(nil); script != nil {
			(*script)(conn)
		} else {
			protocol(conn)
		}
	})
	c.servers[n] = s
	var work sync.WaitGroup
	work.Go(func() { h.Run(c.t.Context()) })
	work.Go(func() { s.Serve(l, h) })
	c.t.Cleanup(func() {
		_ = l.Close()
		s.Close(context.Background())
		work.Wait()
	})
}

type lineClient struct {
	net.Conn
	t     *testing.T
	lines *bufio.Reader
}

func (c *lineCluster) connect(n *nodetest.Node) *lineClient {
	conn := c.Dial(n.ID + linePort)
	return &lineClient{conn, c.t, bufio.NewReader(conn)}
}

// open returns a client that has logged in and declared the queue q.
func (c *lineCluster) open(n *nodetest.Node) *lineClient {
	client := c.connect(n)
	client.send("guest guest\ndeclare q")
	client.expect("ok")
	client.expect("ok")
	return client
}

func (c *lineClient) send(words ...any) {
	c.t.Helper()
	if _, err := fmt.Fprintln(c, words...); err != nil {
		c.t.Fatal(err)
	}
}

func (c *lineClient) expect(words ...any) {
	c.t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(nodetest.Timeout))
	got, err := c.lines.ReadString('\n')
	if want := fmt.Sprintln(words...); got != want {
		c.t.Fatalf("got %.200q and error %v, want %.200q", got, err, want)
	}
}

func TestLineProtocolSurvivesLeaderChange(t *testing.T) {
	// The leader dies before, while and after it commits the second third of the messages.
	for delay := range time.Duration(8) {
		withLineCluster(t, func(t *testing.T, c *lineCluster) {
			const count = 90
			leader, followers := c.Roles()
			publisher, consumer := c.open(followers[0]), c.open(followers[1])
			consumer.send("consume q")
			consumer.expect("ok")
			for i := 1; i <= count; i++ {
				publisher.send("publish q", i, "body", i)
				switch i {
				case count / 3:
					consumer.expect("message 1 body 1") // is acknowledged under the next leader
				case 2 * count / 3:
					time.Sleep(delay * nodetest.Latency)
					leader.Kill()
				}
			}
			for i := 1; i <= count; i++ {
				publisher.expect("confirmed", i)
				if i > 1 {
					consumer.expect("message", i, "body", i)
				}
				consumer.send("ack", i)
			}
			consumer.send("quit")
			consumer.expect("bye")
			if totals := c.Leader().Machine().Totals(); totals.MessageBytes != 0 {
				t.Errorf("messages remain: %+v", totals)
			}
		})
	}
}

func TestLargeBodyKeepsItsPlace(t *testing.T) {
	withLineCluster(t, func(t *testing.T, c *lineCluster) {
		client := c.open(c.Followers()[0])
		bodies := []string{"before", strings.Repeat("0123456", 3*fsm.MaxInlineBody/7), "after"}
		for i, body := range bodies {
			client.send("publish q", i+1, body)
		}
		for i := range bodies {
			client.expect("confirmed", i+1)
		}
		client.send("consume q")
		client.expect("ok")
		for i, body := range bodies {
			client.expect("message", i+1, body)
		}
	})
}

func TestAlarmBlocksPublishesButNotAcknowledgements(t *testing.T) {
	withLineCluster(t, func(t *testing.T, c *lineCluster) {
		client := c.open(c.Followers()[0])
		client.send("publish q 1 a")
		client.expect("confirmed 1")
		client.send("consume q")
		client.expect("ok")
		client.expect("message 1 a")
		c.memory.Store(2000)
		time.Sleep(5 * time.Second)
		client.send("publish nowhere 2 b\nack 1")
		client.expect("blocked")
		c.Await("the acknowledgement", func() bool { return c.Leader().Machine().Totals().MessageBytes == 0 })
		c.memory.Store(0)
		client.expect("unblocked")
		client.expect("confirmed 2")
	})
}

func TestDisconnectKeepsPublishesAndRequeuesDeliveries(t *testing.T) {
	withLineCluster(t, func(t *testing.T, c *lineCluster) {
		n := c.Followers()[0]
		client := c.open(n)
		client.send("consume q\npublish q 0 a")
		client.expect("ok")
		client.expect("message 1 a")
		client.send("publish q 0 b")
		_ = client.Close()
		c.Await("the socket to be released", func() bool { used, _ := n.Broker().Sockets(); return used == 0 })
		client = c.open(n)
		client.send("consume q")
		client.expect("ok")
		client.expect("message 1 a")
		client.expect("message 2 b")
	})
}

func TestClientIsToldWhyItsConnectionEnds(t *testing.T) {
	withLineCluster(t, func(t *testing.T, c *lineCluster) {
		followers := c.Followers()
		client := c.connect(followers[0])
		client.send("guest wrong")
		client.expect("error login refused")

		c.connect(followers[0]).expect("error", os.ErrDeadlineExceeded)

		client = c.open(followers[0])
		client.send("consume nosuch\nquit")
		client.expect("error NOT_FOUND - no queue 'nosuch' in vhost '/'")

		client = c.open(followers[0])
		c.servers[followers[0]].Close(t.Context())
		client.expect("error CONNECTION_FORCED - broker forced connection closure with reason 'shutdown'")

		client = c.open(followers[1])
		c.Partition(followers[1])
		client.expect("error CONNECTION_FORCED - this node has had no contact with a leader for too long; connect again")
	})
}
