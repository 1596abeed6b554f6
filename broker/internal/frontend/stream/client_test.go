package stream_test

import (
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/frontend/stream/frame"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/internal/test/streamtest"
	"github.com/warrenmq/warren/broker/internal/test/webtest"
	"github.com/warrenmq/warren/broker/server"
)

const (
	memoryLimit = 1 << 30
	quietTime   = 200 * time.Millisecond // virtual; every answer of a healthy cluster is faster
)

var first, next = streamtest.First, streamtest.Next

// cluster is three nodes in virtual time, with the stream "s".
type cluster struct {
	*webtest.Cluster
	*testing.T
	log    nodetest.Log
	memory atomic.Uint64
}

func start(t *testing.T, configure ...func(*server.Config)) *cluster {
	c := &cluster{T: t}
	c.Cluster = webtest.Start(t, append(configure, nodetest.WithStream, c.log.Capture, func(config *server.Config) {
		config.AMQPAddr = config.Cluster.NodeID + ":5672"
		config.Broker.Watermarks.MaxMemory, config.Broker.Watermarks.MemoryUsed = memoryLimit, c.memory.Load
	})...)
	c.Net.Delay(nodetest.Latency)
	c.AwaitFeatureLevel()
	return c
}

// run gives the test a client on a follower.
func run(t *testing.T, test func(c *cluster, a *client), configure ...func(*server.Config)) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, configure...)
		a := c.connect(c.Followers()[0])
		c.ok(a.Create("s"))
		test(c, a)
		c.AwaitConvergence()
	})
}

// pass advances virtual time.
func pass(d time.Duration) { time.Sleep(d) }

func (c *cluster) api() webtest.Client { return c.Client("client", c.Leader()).As(webtest.Root) }

func (c *cluster) ok(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *cluster) refused(err error, want frame.Code) {
	c.Helper()
	equal[error](c, err, streamtest.Refusal(want))
}

func equal[T comparable](c *cluster, got, want T) {
	c.Helper()
	if got != want {
		c.Fatalf("\n got %.600v\nwant %.600v", fmt.Sprint(got), fmt.Sprint(want))
	}
}

type client struct {
	*streamtest.Conn
	c    *cluster
	node *nodetest.Node
}

func (c *cluster) dial(n *nodetest.Node) *client {
	conn := streamtest.New(c.Dial(n.StreamAddr()), time.Minute)
	c.Cleanup(conn.Abort)
	return &client{conn, c, n}
}

func (c *cluster) connect(n *nodetest.Node) *client { return c.connectAs(n, webtest.Root) }

func (c *cluster) connectAs(n *nodetest.Node, user string) *client {
	c.Helper()
	a := c.dial(n)
	_, err := a.Open(user, webtest.Password, "/")
	c.ok(err)
	return a
}

// entries numbers messages from an ID on. A body such as "red:a" has a filter value, and "a+b" is a
// sub-batch.
func entries(id uint64, bodies ...string) (list []streamtest.Entry) {
	for i, body := range bodies {
		e := streamtest.Entry{ID: id + uint64(i), Encoded: streamtest.Message(body)}
		if filter, _, found := strings.Cut(body, ":"); found {
			e.Filter = &filter
		}
		if parts := strings.Split(body, "+"); len(parts) > 1 {
			e.Encoded = streamtest.Batch(parts...)
		}
		list = append(list, e)
	}
	return list
}

// write publishes to a stream on a connection of its own, and waits for the confirms.
func (c *cluster) write(stream string, bodies ...string) {
	c.Helper()
	a := c.connect(c.Leader())
	c.ok(a.DeclarePublisher(0, "", stream))
	for i, e := range entries(0, bodies...) {
		a.Publish(0, e)
		equal(c, describe(a.next()), fmt.Sprintf("confirm 0 [%d]", i))
	}
	c.ok(a.Close())
}

func describe(e streamtest.Event) string {
	switch e.Key {
	case frame.PublishConfirm:
		return fmt.Sprint("confirm ", e.ID, " ", e.IDs)
	case frame.PublishError:
		return fmt.Sprint("error ", e.ID, " ", e.IDs, " ", e.Code)
	case frame.Deliver:
		return fmt.Sprintf("chunk %d at %d %.20s", e.ID, e.First, e.Messages)
	case frame.MetadataUpdate:
		return fmt.Sprint("dropped ", e.Stream, " ", e.Code)
	case frame.ConsumerUpdate:
		return fmt.Sprint("active ", e.ID, " ", e.Active)
	}
	return fmt.Sprint("credit ", e.ID, " ", e.Code)
}

func (a *client) next() streamtest.Event {
	a.c.Helper()
	select {
	case e, open := <-a.Events:
		if !open {
			a.c.Fatal(a.Err())
		}
		return e
	case <-time.After(nodetest.Timeout):
		a.c.Fatal("nothing has arrived")
		panic("not reached")
	}
}

// expect compares what arrives until the connection is quiet. The last entry may be a part of the error
// that has ended it.
func (a *client) expect(want ...string) {
	a.c.Helper()
	var got []string
	for quiet := false; !quiet; {
		select {
		case e, open := <-a.Events:
			text := describe(e)
			if quiet = !open; quiet {
				text = a.Err().Error()
				if len(want) > 0 && strings.Contains(text, want[len(want)-1]) {
					text = want[len(want)-1]
				}
			}
			got = append(got, text)
		case <-time.After(quietTime):
			quiet = true
		}
	}
	equal(a.c, strings.Join(got, "; "), strings.Join(want, "; "))
}

// expectEnd requires that the socket ends without a Close after the given events, and that the node has
// logged the reason.
func (a *client) expectEnd(reason string, events ...string) {
	a.c.Helper()
	a.expect(append(events, io.EOF.Error())...)
	if a.c.log.Count("closed a stream connection", reason) == 0 {
		a.c.Fatalf("no node has logged the reason %q:\n%s", reason, &a.c.log)
	}
}

// receive returns the next n messages or more, and grants credit for them.
func (a *client) receive(n int) (messages []string) {
	a.c.Helper()
	for len(messages) < n {
		e := a.next()
		equal(a.c, e.Key, frame.Deliver)
		for _, m := range e.Messages {
			messages = append(messages, string(m))
		}
		a.Credit(e.ID, 1)
	}
	return messages
}

// expectStream compares the chunks of "s" from a position on.
func (c *cluster) expectStream(start streamarg.OffsetSpec, want ...string) {
	c.Helper()
	a := c.connect(c.Followers()[0])
	c.ok(a.Subscribe(0, "s", start, 100))
	a.expect(want...)
	c.ok(a.Close())
}

func (a *client) query(key frame.Key, name string) uint64 {
	a.c.Helper()
	value, err := a.Query(key, name, "s")
	a.c.ok(err)
	return value
}

func (a *client) named(key frame.Key, name string) error {
	_, err := a.Named(key, name)
	return err
}

// changeLeader kills the leader, and restarts it once another serves.
func (c *cluster) changeLeader() {
	old := c.Leader()
	old.Kill()
	c.Leader()
	old.Restart()
	c.AwaitConvergence()
}
