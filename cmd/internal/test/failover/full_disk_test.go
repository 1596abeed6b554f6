//go:build processes

package failover

import (
	"context"
	"fmt"
	"iter"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

const (
	smallDisk = 96 << 20 // bytes
	fullBody  = 16 << 10
)

// smallArgs are node flags that suit a disk of smallDisk bytes.
var smallArgs = []string{"--min-disk-free", "16MiB", "--snapshot-log-bytes", "2MiB", "--segment-size", "1MiB"}

// On a real full disk, publishers are blocked and told why, consumers can drain the queue, and
// publishers then resume on their own. Package broker/server tests the same without mounting a
// disk.
func TestFullDisk(t *testing.T) {
	if !*long {
		t.Skip("mounts small file systems; run as root with -long")
	}
	t.Run("single node", func(t *testing.T) { testFullDisk(t, 1) })
	t.Run("follower", func(t *testing.T) { testFullDisk(t, 3) })
	t.Run("reserve exhausted", testReserveExhausted)
}

func testFullDisk(t *testing.T, size int) {
	c := newCluster(t, size, append([]string{"--disk-quorum", "all"}, smallArgs...)...)
	small := c.nodes[size-1]
	small.mount(smallDisk)
	c.Start(c.nodes...)
	c.Ready()
	for range 10 {
		if size == 1 || c.Leader() != small {
			break
		}
		small.Stop()
		small.Start()
		c.Ready()
	}
	c.Declare("q")
	conn := c.Dial(client.WithPublishWindow(1024, 4<<20))
	nativePub := c.startNativePublisher(conn, 0)
	amqpPub := c.startAMQPPublisher(small, 1)
	await(t, time.Minute, "publishers to be blocked by the disk alarm", func() error {
		if reason := conn.Blocked(); !strings.Contains(reason, "disk") || !strings.Contains(reason, small.id) {
			return fmt.Errorf("got native reason %q", reason)
		}
		if amqpPub.reason() != "low on disk" {
			return fmt.Errorf("got AMQP reason %q", amqpPub.reason())
		}
		return nil
	})
	nativePub.stop()
	amqpPub.stop()
	await(t, 10*time.Second, "the alarm to appear in the cluster status", func() error {
		status, err := c.Leader().Status()
		for _, m := range status.Members {
			if (m.Alarm != "") != (m.ID == small.id) || m.ID == small.id && m.Short != "low on disk" {
				return fmt.Errorf("%s has alarm %q, %q", m.ID, m.Alarm, m.Short)
			}
		}
		return err
	})
	out, err := exec.Command(warren, "cluster", "status", "--servers", strings.Join(c.Servers(), ",")).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "publishing is blocked: node '"+small.id+"': the disk has less than 16 MiB") {
		t.Errorf("cluster status: %v\n%s", err, out)
	}
	depth := c.Depth("q")
	sleep(t, 2*time.Second)
	filler := small.startDiskFiller() // simulates another program that fills the disk
	await(t, 10*time.Second, "a full disk", func() error {
		if free := small.diskFree(); free > 0 {
			return fmt.Errorf("%d bytes are free", free)
		}
		return nil
	})
	took := filler.stop()
	if now := c.Depth("q"); now > depth+200 {
		t.Errorf("%d messages were enqueued while publishers were blocked", now-depth)
	}
	t.Logf("the queue has %d messages; the filler took another %d MiB; %d bytes free", depth, took>>20, small.diskFree())

	// Acknowledge three in four messages, so that every message file keeps some live ones.
	ctx, cancel := small.processContext()
	defer cancel()
	ch := c.Channel()
	c.check(ch.Qos(ctx, 65_000, false))
	consumer, err := ch.Consume(ctx, "q", client.ConsumeOptions{})
	c.check(err)
	pull, end := iter.Pull2(consumer.All(ctx))
	defer end()
	var held []*client.Delivery
	seen := map[message]int{}
	next := func() *client.Delivery {
		d, err, ok := pull()
		if !ok {
			t.Fatalf("the consumer stopped: %v", ctx.Err())
		}
		c.check(err)
		m, err := messageOf(d.Body)
		c.check(err)
		seen[m]++
		return d
	}
	for i := range depth {
		if d := next(); i%4 == 0 {
			held = append(held, d)
		} else {
			c.check(d.AckAsync())
		}
	}
	began := time.Now()
	await(t, 2*time.Minute, "publishers to be unblocked", func() error {
		if reason := conn.Blocked() + amqpPub.reason(); reason != "" {
			return fmt.Errorf("%s; %d bytes are free", reason, small.diskFree())
		}
		return nil
	})
	t.Logf("with %d of %d messages unacknowledged, publishers resumed after %v; %d KiB free", len(held), depth, time.Since(began).Round(time.Second/10), small.diskFree()>>10)
	confirmed := nativePub.wait() + amqpPub.wait()
	again := c.publishBatch(conn, 2, 50)
	for len(seen) < confirmed+again {
		c.check(next().AckAsync())
	}
	for _, d := range held {
		c.check(d.Ack(ctx))
	}
	for m, n := range seen {
		if n != 1 {
			t.Errorf("%v was delivered %d times, want once", m, n)
		}
	}
	await(t, 30*time.Second, "an empty queue", func() error {
		if n := c.Depth("q"); n != 0 {
			return fmt.Errorf("%d messages are left", n)
		}
		return nil
	})
	filler.remove()
	c.AwaitConverged()
}

// testReserveExhausted checks that a node that has used up its disk reserve exits and logs the
// reason, and that it restarts with all its data once space is free.
func testReserveExhausted(t *testing.T) {
	c := newCluster(t, 1, smallArgs...)
	n := c.nodes[0]
	n.mount(smallDisk)
	n.Start()
	n.Ready()
	c.Declare("q")
	conn := c.Dial()
	confirmed := c.publishBatch(conn, 0, 1000)
	filler := n.startDiskFiller()
	ended := n.process.Done()
	ch := c.Channel()
	for i := 0; ; i++ { // declarations are accepted even while low disk space blocks publishers
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		_, err := ch.DeclareQueue(ctx, client.Queue{Name: fmt.Sprintf("%s-%d", strings.Repeat("q", 200), i), Durable: true})
		cancel()
		if err != nil {
			break
		}
	}
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Fatal("the node neither answers nor exits on a full disk")
	}
	if n.process.State().ExitCode() != server.ExitDisk || !n.Logged("disk", "is full", "no confirmed message is lost") {
		t.Errorf("the node exited with %v, want the disk failure status and a log line with the reason", n.process.State())
	}
	n.Kill() // records that the node is not running
	filler.stop()
	filler.remove()
	n.Start()
	n.Ready()
	if depth := c.Depth("q"); depth != uint64(confirmed) {
		t.Errorf("the queue has %d messages, want the %d confirmed ones", depth, confirmed)
	}
	c.publishBatch(c.Dial(), 1, 10)
}

func (n *node) diskFree() uint64 {
	free, err := vfs.Free(n.dir)
	proctest.Must(n.t, err)
	return free
}

// diskFiller simulates another program that takes all free space on a node's disk.
type diskFiller struct {
	name    string
	quit    chan struct{}
	wg      sync.WaitGroup
	written int64 // bytes written; valid after stop
}

func (n *node) startDiskFiller() *diskFiller {
	f := &diskFiller{name: filepath.Join(n.dir, "other"), quit: make(chan struct{})}
	out, err := os.Create(f.name)
	proctest.Must(n.t, err)
	f.wg.Go(func() {
		defer out.Close()
		piece := make([]byte, 64<<10)
		for {
			m, err := out.Write(piece)
			f.written += int64(m)
			pause := time.Duration(0)
			if err != nil { // retry soon with a smaller write
				piece, pause = piece[:4096], time.Millisecond
			}
			select {
			case <-f.quit:
				return
			case <-time.After(pause):
			}
		}
	})
	return f
}

func (f *diskFiller) stop() int64 {
	close(f.quit)
	f.wg.Wait()
	return f.written
}

func (f *diskFiller) remove() { _ = os.Remove(f.name) }

// backgroundPublisher publishes to the queue "q" until it is stopped.
type backgroundPublisher struct {
	quit chan struct{}
	done chan struct{}

	mu            sync.Mutex
	blockedReason string // reason of the last connection.blocked; guarded by mu
	confirmed     int    // valid once done is closed
}

func newBackgroundPublisher() *backgroundPublisher {
	return &backgroundPublisher{quit: make(chan struct{}), done: make(chan struct{})}
}

// stop tells the publisher to stop, without waiting.
func (p *backgroundPublisher) stop() { close(p.quit) }

// wait waits until all published messages are confirmed, and returns their number.
func (p *backgroundPublisher) wait() int {
	<-p.done
	return p.confirmed
}

func (p *backgroundPublisher) reason() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.blockedReason
}

func (p *backgroundPublisher) setReason(reason string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.blockedReason = reason
}

func (c *cluster) startNativePublisher(conn *client.Connection, publisher uint32) *backgroundPublisher {
	c.t.Helper()
	p := newBackgroundPublisher()
	ch, err := conn.Channel(c.t.Context())
	c.check(err)
	go func() {
		defer close(p.done)
		var confirms []*client.Confirm
		for i := uint32(0); ; i++ {
			select {
			case <-p.quit:
				for _, confirm := range confirms {
					if _, err := confirm.Wait(c.t.Context()); err != nil {
						c.t.Error(err)
					}
				}
				p.confirmed = len(confirms)
				return
			default:
			}
			confirm, err := ch.PublishAsync(c.t.Context(), "", "q", client.Message{Body: message{publisher, i}.body(fullBody)})
			if err != nil {
				c.t.Error(err)
				return
			}
			confirms = append(confirms, confirm)
		}
	}()
	return p
}

func (c *cluster) startAMQPPublisher(n *node, publisher uint32) *backgroundPublisher {
	c.t.Helper()
	p := newBackgroundPublisher()
	conn, err := amqp.Dial("amqp://guest:guest@" + n.addr.amqp + "/")
	c.check(err)
	c.t.Cleanup(func() { _ = conn.CloseDeadline(time.Now().Add(time.Second)) })
	blocked := conn.NotifyBlocked(make(chan amqp.Blocking, 16))
	go func() {
		for b := range blocked {
			p.setReason(b.Reason)
		}
	}()
	ch, err := conn.Channel()
	c.check(err)
	c.check(ch.Confirm(false))
	go func() {
		defer close(p.done)
		var confirms []*amqp.DeferredConfirmation
		for i := uint32(0); ; i++ {
			select {
			case <-p.quit:
				for _, confirm := range confirms {
					if ok, err := confirm.WaitContext(c.t.Context()); !ok || err != nil {
						c.t.Error("a message was not confirmed:", err)
					}
				}
				p.confirmed = len(confirms)
				return
			default:
			}
			if i >= 64 { // limit unconfirmed messages, as the broker reads little from a blocked connection
				_, _ = confirms[i-64].WaitContext(c.t.Context())
			}
			confirm, err := ch.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{DeliveryMode: 2, Body: message{publisher, i}.body(fullBody)})
			if err != nil {
				c.t.Error(err)
				return
			}
			confirms = append(confirms, confirm)
		}
	}()
	return p
}

// publishBatch publishes messages to the queue "q", waits for their confirms and returns their
// number.
func (c *cluster) publishBatch(conn *client.Connection, publisher uint32, messages int) int {
	c.t.Helper()
	ch, err := conn.Channel(c.t.Context())
	c.check(err)
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	for i := range messages {
		_, err := ch.Publish(ctx, "", "q", client.Message{Body: message{publisher, uint32(i)}.body(fullBody)})
		c.check(err)
	}
	return messages
}
