//go:build processes

package failover

import (
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// maxIdleBytes is the most resident memory that a node may use per idle connection with one
// channel. It is a third above the usual cost on the leader, since garbage makes the figure vary.
const maxIdleBytes = 52 << 10

// Idle AMQP connections use little memory, both on a follower and on the leader, which keeps both
// ends of their resumable sessions.
func TestIdleAMQPConnections(t *testing.T) {
	onLeader, onFollower := 500, 500
	if *long {
		onLeader, onFollower = 10_000, 4_000 // fits a limit of 20,000 open files
	}
	c := startCluster(t, 3)
	for _, part := range []struct {
		name  string
		node  *node
		count int
	}{{"leader", c.Leader(), onLeader}, {"follower", c.Followers()[0], onFollower}} {
		t.Run(part.name, func(t *testing.T) {
			warmUp := part.node.openIdle(t, 100)
			before := part.node.RSS()
			all := part.node.openIdle(t, part.count)
			each := (part.node.RSS() - before) / int64(part.count)
			t.Logf("%d idle connections with one channel: %.1f KiB of resident memory each", part.count, float64(each)/1024)
			if each > maxIdleBytes {
				t.Errorf("a connection uses %d bytes, want at most %d", each, maxIdleBytes)
			}
			began := time.Now()
			all = append(all, warmUp...)
			for _, conn := range all {
				conn.Close()
			}
			c.Leader().awaitConnections(t, 0)
			t.Logf("the leader released all connections %v after they were closed", time.Since(began).Round(time.Millisecond))
		})
	}
}

// Opening AMQP connections at full speed and closing them, cleanly or not, leaks no goroutines or
// file descriptors.
func TestAMQPConnectionChurn(t *testing.T) {
	count := 1000
	if *long {
		count = 30_000
	}
	c := startCluster(t, 1)
	n := c.Leader()
	const slack = 25 // allows for the node's background activity
	goroutines, files := n.Metric("go_goroutines"), n.Metric("process_open_fds")
	began := time.Now()
	churnConnections(t, n, count)
	took := time.Since(began)
	n.awaitConnections(t, 0)
	await(t, time.Minute, "goroutines and open files to return to their initial levels", func() error {
		g, f := n.Metric("go_goroutines"), n.Metric("process_open_fds")
		if g > goroutines+slack || f > files+slack {
			return fmt.Errorf("%v goroutines (was %v), %v open files (was %v)", g, goroutines, f, files)
		}
		return nil
	})
	t.Logf("%d connections, %.0f per second; resident memory %d MiB", count, float64(count)/took.Seconds(), n.RSS()>>20)
}

// awaitConnections waits until the node reports the given number of client connections.
func (n *node) awaitConnections(t *testing.T, want float64) {
	t.Helper()
	await(t, time.Minute, fmt.Sprintf("%v connections", want), func() error {
		if got := n.Metric("warren_connections"); got != want {
			return fmt.Errorf("got %v", got)
		}
		return nil
	})
}

// churnConnections opens connections concurrently and closes each in one of four ways.
func churnConnections(t *testing.T, n *node, count int) {
	t.Helper()
	n.openConcurrently(t, count, 32, func(i int, conn *clients.Raw) {
		switch i % 4 {
		case 0:
			if err := conn.Call(0, &amqp091.ConnectionClose{ReplyCode: 200}, amqp091.ConnectionCloseOkID); err != nil {
				t.Errorf("close connection %d: %v", i, err)
			}
		case 1:
			_ = conn.Conn.(*net.TCPConn).SetLinger(0) // close with a TCP reset
		case 2:
			_, _ = conn.Write([]byte{1, 0, 1, 0, 0, 1}) // close in the middle of a frame
		}
		conn.Close()
	})
}

// openIdle opens count AMQP connections with one channel each.
func (n *node) openIdle(t *testing.T, count int) []net.Conn {
	t.Helper()
	all := make([]net.Conn, count)
	n.openConcurrently(t, count, 16, func(i int, conn *clients.Raw) {
		all[i] = conn.Conn // lets the read buffer be garbage collected
		t.Cleanup(func() { conn.Conn.Close() })
	})
	return all
}

// openConcurrently opens count AMQP connections in a number of goroutines, which pass them to use.
func (n *node) openConcurrently(t *testing.T, count, goroutines int, use func(i int, conn *clients.Raw)) {
	t.Helper()
	var next atomic.Int64
	var work sync.WaitGroup
	for range goroutines {
		work.Go(func() {
			for i := int(next.Add(1)) - 1; i < count; i = int(next.Add(1)) - 1 {
				conn, err := openAMQP(n.addr.amqp, i/4000)
				if err != nil {
					t.Errorf("connection %d: %v", i, err)
					return
				}
				use(i, conn)
			}
		})
	}
	work.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

// openAMQP opens a connection and channel 1. The argument from selects the source address in
// 127.0.1.0/24, because one address has too few ephemeral ports.
func openAMQP(address string, from int) (*clients.Raw, error) {
	dialer := net.Dialer{Timeout: 20 * time.Second, LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(1+from%250))}}
	socket, err := dialer.Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	return clients.Login(socket)
}
