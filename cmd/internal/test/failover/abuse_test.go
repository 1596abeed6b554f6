//go:build processes

package failover

import (
	"context"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"time"
)

// Random bytes, oversized lengths and idle connections on the native, Raft, gossip and HTTP ports
// of every node neither disturb clients nor leak memory.
func TestGarbageOnEveryPort(t *testing.T) {
	duration := scaled(time.Second, 5*time.Second)
	if *long {
		duration = time.Minute
	}
	c := startCluster(t, 3)
	c.declareFanout()
	counter := c.startCounter("live")
	load := c.startLoad("all", "", 1, 200, 2)
	load.AwaitConfirms(200, 10*time.Second)
	began := time.Now()
	before := c.memory()
	ctx, cancel := context.WithTimeout(t.Context(), duration)
	defer cancel()
	var attack sync.WaitGroup
	for _, n := range c.nodes {
		for _, address := range []string{n.addr.native, n.addr.raft, n.addr.gossip, n.addr.http} {
			attack.Go(func() { repeat(ctx, func() { sendGarbage(ctx, address) }) })
			attack.Go(func() { repeat(ctx, func() { holdIdle(ctx, address) }) })
		}
		attack.Go(func() { sendPackets(ctx, n.addr.gossip) })
	}
	attack.Wait()
	load.AwaitConfirms(200, 10*time.Second)
	gap := load.Gap(began)
	published := load.Stop()
	counter.Expect(published, 20*time.Second)
	counter.Stop()
	c.ExpectKept("kept", published)
	c.AwaitConverged()
	after := c.memory()
	for i, n := range c.nodes {
		t.Logf("%s: resident memory %d MiB before, %d MiB after", n.id, before[i]>>20, after[i]>>20)
		if after[i] > before[i]+128<<20 {
			t.Errorf("the resident memory of %s grew from %d to %d MiB", n.id, before[i]>>20, after[i]>>20)
		}
	}
	t.Logf("longest gap between confirms %v", gap.Round(time.Millisecond))
}

func (c *cluster) memory() (rss []int64) {
	for _, n := range c.nodes {
		rss = append(rss, n.RSS())
	}
	return rss
}

func repeat(ctx context.Context, f func()) {
	for ctx.Err() == nil {
		f()
	}
}

// prefixes are plausible first bytes of a connection. Random bytes are sent after a prefix, so that
// they reach the code behind a parser's first checks.
var prefixes = [][]byte{
	nil,
	[]byte("GET / HTTP/1.1\r\nX: "),
	[]byte("AMQP\x00\x00\x09\x01"),
	{0, 0, 0, 0x12},             // the start of a native protocol hello frame
	{0, 0, 0, 9, 0, 0xff, 0xff}, // a native protocol publish frame, sent before hello
	{0, 0, 0, 0x12, 0xff, 0xff, 0xff, 0xff},
	{0, 0, 0, 0x12, 0x7f, 0xff, 0xff, 0xff},
	{0, 0, 0, 0x12, 0, 0, 0xff, 0xff, 0x9f, 0xdb, 0xff, 0xff, 0xff, 0xff}, // a 4 GiB string
	{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
	[]byte("WARREN"),
	[]byte("warren"),
	{0, 0, 0, 1}, {1}, {2}, {3}, {4}, {9}, {244}, // message types of Raft and gossip
	// MessagePack headers that announce 4 Gi elements.
	{0xdd, 0xff, 0xff, 0xff, 0xff}, {0xdf, 0xff, 0xff, 0xff, 0xff}, {0xc6, 0xff, 0xff, 0xff, 0xff},
}

// sendGarbage writes the start of a protocol message followed by up to 64 KiB of random bytes, and
// discards the response.
func sendGarbage(ctx context.Context, address string) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		pause(ctx)
		return
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(200 * time.Millisecond))
	_, _ = conn.Write(append([]byte(nil), prefixes[rand.IntN(len(prefixes))]...))
	_, _ = conn.Write(randomBytes(rand.IntN(64 << 10)))
	_, _ = io.CopyN(io.Discard, conn, 1<<20)
}

// holdIdle opens 20 connections, writes the start of a protocol message to each and leaves them
// idle for a moment.
func holdIdle(ctx context.Context, address string) {
	var held []net.Conn
	for range 20 {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			break
		}
		_, _ = conn.Write(prefixes[rand.IntN(len(prefixes))])
		held = append(held, conn)
	}
	pause(ctx)
	for _, conn := range held {
		conn.Close()
	}
}

// sendPackets sends random UDP packets of every gossip message type until ctx is done.
func sendPackets(ctx context.Context, address string) {
	conn, err := net.Dial("udp", address)
	if err != nil {
		return
	}
	defer conn.Close()
	for ctx.Err() == nil {
		for range 20 {
			packet := randomBytes(1 + rand.IntN(1400))
			packet[0] = byte(rand.IntN(16))
			_, _ = conn.Write(packet)
		}
		pause(ctx)
	}
}

// pause waits for 100 ms or until ctx is done.
func pause(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-time.After(100 * time.Millisecond):
	}
}

func randomBytes(n int) []byte {
	b := make([]byte, n+8)
	for i := 0; i < n; i += 8 {
		binary.LittleEndian.PutUint64(b[i:], rand.Uint64())
	}
	return b[:n]
}
