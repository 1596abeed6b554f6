package faults

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/fsm/store/vfs/vfstest"
	"github.com/warrenmq/warren/protocol/backupfile"
	"github.com/warrenmq/warren/protocol/native"
)

// flipFixture is a client of a cluster in whose numbered messages a test flips bits.
type flipFixture struct {
	*testing.T
	cluster *nodetest.Cluster
	node    *nodetest.Node // the first leader
	conn    *client.Connection
	ch      *client.Channel
	size    int // of a body
}

// withoutCache makes a node read every written message from disk.
func withoutCache(c *server.Config) { c.Memory.Bodies = 1 }

func newFlipFixture(t *testing.T, nodes, size int, configure ...func(*server.Config)) *flipFixture {
	c := nodetest.Start(t, nodes, append(configure, nodetest.WithHTTP)...)
	c.AwaitFeatureLevel()
	f := &flipFixture{T: t, cluster: c, node: c.Leader(), size: size}
	f.check(f.node.Node().Snapshot()) // from the first snapshot on, bodies stay in the log
	f.connect()
	f.check(f.ch.DeclareExchange(t.Context(), client.Exchange{Name: "all", Kind: "fanout", Durable: true}))
	return f
}

func (f *flipFixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *flipFixture) connect() {
	conn, err := client.Dial(f.Context(), []string{f.cluster.Leader().NativeAddr()},
		client.WithCredentials("guest", "guest"), client.WithDialer(f.cluster.Dialer("client")))
	f.check(err)
	f.Cleanup(func() { drop(conn) })
	f.conn = conn
	f.ch, err = conn.Channel(f.Context())
	f.check(err)
}

func (f *flipFixture) restart() {
	drop(f.conn)
	f.node.Restart()
	f.connect()
}

// declare declares a queue that is bound to the exchange "all".
func (f *flipFixture) declare(name string, arguments map[string]any) {
	_, err := f.ch.DeclareQueue(f.Context(), client.Queue{Name: name, Durable: true, Arguments: arguments})
	f.check(err)
	f.check(f.ch.Bind(f.Context(), "all", name, "", nil))
}

func (f *flipFixture) body(n int) []byte {
	return append(fmt.Appendf(nil, "<body %04d>", n), bytes.Repeat([]byte("x"), f.size)...)
}

// publish publishes copies of m with the bodies from to to.
func (f *flipFixture) publish(exchange, key string, from, to int, m client.Message) {
	for n := from; n <= to; n++ {
		m.Body = f.body(n)
		_, err := f.ch.Publish(f.Context(), exchange, key, m)
		f.check(err)
	}
}

// flip takes a snapshot, and flips a bit in each copy of the given bodies in the message files.
func (f *flipFixture) flip(bodies ...int) (file string) {
	f.check(f.node.Node().Snapshot())
	for _, n := range bodies {
		file = f.flipIn(f.node, "messages", n)
	}
	return file
}

// flipIn flips a bit in each copy of a body below dir. A second call undoes the first.
func (f *flipFixture) flipIn(node *nodetest.Node, dir string, n int) (file string) {
	disk, label := node.Config.Cluster.Files, fmt.Appendf(nil, "<body %04d>", n)
	names, err := vfstest.Walk(disk, path.Join(node.Config.Cluster.DataDir, dir))
	f.check(err)
	for _, name := range names {
		in, err := disk.OpenFile(name, os.O_RDONLY, 0)
		f.check(err)
		data, err := io.ReadAll(in)
		f.check(err)
		f.check(in.Close())
		for _, rest, ok := bytes.Cut(data, label); ok; _, rest, ok = bytes.Cut(rest, label) {
			f.check(vfs.FlipBit(disk, name, 8*int64(len(data)-len(rest))))
			file = name
		}
	}
	if file == "" {
		f.Fatalf("no file has body %d", n)
	}
	return file
}

func (f *flipFixture) consume(queue string, prefetch uint32, arguments map[string]any) *client.Consumer {
	f.check(f.ch.Qos(f.Context(), prefetch, false))
	c, err := f.ch.Consume(f.Context(), queue, client.ConsumeOptions{Arguments: arguments})
	f.check(err)
	return c
}

// receive acknowledges the given bodies, which must be all that arrive.
func (f *flipFixture) receive(c *client.Consumer, bodies ...int) {
	f.Helper()
	for _, n := range bodies {
		select {
		case d := <-c.Deliveries():
			if !bytes.Equal(d.Body, f.body(n)) {
				f.Fatalf("got %.20q, want body %d", d.Body, n)
			}
			f.check(d.Ack(f.Context()))
		case <-time.After(nodetest.Timeout):
			f.Fatalf("body %d was not delivered", n)
		}
	}
	select {
	case d := <-c.Deliveries():
		f.Fatalf("got the unexpected %.20q", d.Body)
	case <-time.After(6 * time.Second):
	}
}

// move runs m, which must move or delete the given number of messages.
func (f *flipFixture) move(m client.Move, want uint64) client.Tally {
	f.Helper()
	tally, err := f.conn.Move(f.Context(), m, nil)
	if err != nil || tally.Moved != want {
		f.Fatalf("%+v: got %+v and error %v, want %d messages", m, tally, err, want)
	}
	return tally
}

func corruptOf(queue string) client.Move {
	return client.Move{Queue: queue, Target: native.MoveCorruptToNowhere}
}

func (f *flipFixture) get(route string) string { return f.request("GET", route, "") }

// request returns as much of an HTTP response as arrives.
func (f *flipFixture) request(method, route, content string) string {
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
		return f.cluster.Dialer("client")(ctx, address)
	}}
	r, err := http.NewRequest(method, "http://guest:guest@"+f.node.HTTPAddr()+route, strings.NewReader(content))
	f.check(err)
	response, err := (&http.Client{Transport: transport}).Do(r)
	f.check(err)
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return string(body)
}

// await waits until the response of a route has each of the parts.
func (f *flipFixture) await(route string, parts ...string) {
	f.Helper()
	deadline := time.Now().Add(nodetest.Timeout)
	for _, part := range parts {
		for got := f.get(route); !strings.Contains(got, part); got = f.get(route) {
			if time.Now().After(deadline) {
				f.Fatalf("%s lacks %q: %.600q", route, part, got)
			}
			<-time.After(time.Second)
		}
	}
}

// awaitHealthy waits until no corruption is reported, and checks that a backup can be written.
func (f *flipFixture) awaitHealthy() {
	f.Helper()
	f.await("/metrics", "\nwarren_corrupt_messages 0\n")
	f.cluster.Await("the end of the problem", func() bool {
		problems := f.get("/v1/problems")
		return strings.Contains(problems, `"problems"`) && !strings.Contains(problems, "corrupt")
	})
	backup, err := backupfile.NewReader(strings.NewReader(f.get("/api/backup")))
	f.check(err)
	_, err = io.Copy(io.Discard, backup)
	f.check(err)
}
