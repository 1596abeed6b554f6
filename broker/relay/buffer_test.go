package relay

import (
	"bytes"
	"net"
	"runtime"
	"testing"
)

func TestIdleConnectionsReleaseLargeBuffers(t *testing.T) {
	n := newFakeCluster()
	n.lead("a")
	n.start(t, "a", echoFront("a"))
	b := n.start(t, "b", echoFront("b"))
	const clients = 200
	var all []net.Conn
	for range clients {
		c, _ := greet(t, b)
		all = append(all, c)
	}
	before := heap()
	large := frame(3, make([]byte, 3*idleBuffer))
	for _, c := range all {
		_, _ = c.Write(large)
		if got, err := readFrame(c); err != nil || !bytes.Equal(got, large) {
			t.Fatalf("got a different frame of %d bytes, error %v", len(got), err)
		}
	}
	eventually(t, "the large buffers to be released", func() bool { return heap() < before+clients*busyBuffer/8 })
}

// heap returns the live heap size in bytes. It collects twice, because a sync.Pool is emptied only
// by the second collection.
func heap() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// The fallback for connections that are not sockets forwards all data and holds a large buffer only
// while busy.
func TestBufferWorksWithoutSocket(t *testing.T) {
	near, far := net.Pipe()
	defer far.Close()
	sent := bytes.Repeat([]byte("0123456"), 100_000)
	go func() {
		_, _ = near.Write(sent)
		_ = near.Close()
	}()
	b := newBuffer(far)
	defer b.release()
	var got []byte
	grown := false
	for {
		held, err := b.read()
		grown = grown || b.busy != nil
		keep := min(len(held), 5)
		if err != nil {
			keep = 0
		}
		got = append(got, held[:len(held)-keep]...)
		b.drop(len(held) - keep)
		if err != nil {
			break
		}
	}
	if !bytes.Equal(got, sent) {
		t.Errorf("got %d bytes that differ from the %d sent", len(got), len(sent))
	}
	if !grown || b.busy != nil {
		t.Errorf("large buffer used: %v, still held: %v; want true, false", grown, b.busy != nil)
	}
}
