package amqp_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// disconnectTolerantTB wraps a test for a random client whose connection may close at any time.
// Such a close ends the client's goroutine without failing the test.
type disconnectTolerantTB struct{ testing.TB }

func (m disconnectTolerantTB) Fatalf(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !strings.Contains(text, "closed the connection") && !strings.Contains(text, "connection close 320") {
		m.TB.Errorf("%s", text)
	}
	runtime.Goexit()
}

func (m disconnectTolerantTB) Fatal(args ...any) { m.Fatalf("%s", fmt.Sprint(args...)) }

// Clients send random frames through all three nodes while leadership is transferred. A publisher's
// messages must be stored once, no exclusive queue may outlive its connection, and the nodes
// must converge.
func TestRandomWalkThroughFollowers(t *testing.T) {
	seed := *walkSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	withCluster(t, func(config *server.Config) { config.CloseWithin = 5 * time.Second }, func(t *testing.T, c *testCluster) {
		t.Logf("-seed %d", seed)
		_, ch := c.dial(c.Nodes[0])
		ch.Declare(amqptest.Quorum("healthy"))
		end := make(chan struct{})
		var walking sync.WaitGroup
		for i := range 3 {
			random := rand.New(rand.NewPCG(seed, uint64(i)))
			walking.Go(func() {
				for {
					select {
					case <-end:
						return
					default:
					}
					var life sync.WaitGroup
					life.Go(func() { // a separate goroutine, because the walk may call runtime.Goexit
						w := &walker{chooser: random, prefix: fmt.Sprint("walk", random.IntN(2))}
						conn := amqptest.On(disconnectTolerantTB{t}, c.Dial(c.Nodes[i].AMQPAddr()))
						w.walk(conn, 1+random.IntN(100))
						conn.Cut()
					})
					life.Wait()
				}
			})
		}
		confirmed := 0
		for range 2 {
			confirmed += publishDuringTransfer(c, "healthy")
		}
		close(end)
		walking.Wait()
		c.Leader()
		_, ch = c.dial(c.Followers()[0])
		if n := ch.Look("healthy").MessageCount; int(n) != confirmed {
			t.Errorf("%d messages were confirmed, but the queue has %d", confirmed, n)
		}
		for _, q := range []string{"walk0a", "walk0b", "walk0c", "walk0none", "walk1a", "walk1b", "walk1c", "walk1none"} {
			deleteEventually(ch, q)
		}
		ch.Call(&amqp091.ChannelFlow{Active: true})
		c.AwaitConvergence()
	})
}

// publishDuringTransfer publishes through a follower until the leadership has moved, and returns the
// number of messages once all are confirmed.
func publishDuringTransfer(c *testCluster, queue string) (sent int) {
	leader := c.Leader()
	_, ch := c.dial(c.Followers()[0])
	ch.Confirm()
	var trying atomic.Bool
	var moving sync.WaitGroup
	for ; sent < 100 || leader.Node().Leadership().Local; advance(time.Millisecond) {
		ch.PutWith("", queue, "m", persistent)
		sent++
		if sent >= 100 && !trying.Swap(true) { // a transfer can fail, so it is repeated
			moving.Go(func() {
				_ = leader.Broker().HandOver(c.t.Context())
				trying.Store(false)
			})
		}
	}
	moving.Wait()
	ch.Settled(1, uint64(sent))
	return sent
}
