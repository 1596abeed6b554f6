package bench

import (
	"bytes"
	"io"
	"net"
	"testing"
)

// All data arrives in order and in few writes, including data written just before Close.
func TestCoalescingConnPreservesData(t *testing.T) {
	near, far := net.Pipe()
	c := newCoalescingConn(near, 0)
	var want []byte
	for i := range 1000 {
		line := bytes.Repeat([]byte{byte(i)}, 50)
		want = append(want, line...)
		if _, err := c.Write(line); err != nil {
			t.Fatal(err)
		}
	}
	got := make(chan []byte)
	pieces := 0
	go func() {
		var all []byte
		for buffer := make([]byte, 1<<20); ; pieces++ {
			n, err := far.Read(buffer)
			if all = append(all, buffer[:n]...); err != nil {
				got <- all
				return
			}
		}
	}()
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	if all := <-got; !bytes.Equal(all, want) {
		t.Fatalf("received %d bytes that differ from the %d written", len(all), len(want))
	}
	if pieces > 3 {
		t.Errorf("got %d socket writes, want at most 3", pieces)
	}
	if _, err := c.Write([]byte{1}); err == nil {
		t.Error("Write succeeded after Close")
	}
}

// Write blocks while the peer is not reading, and fails once the connection closes.
func TestCoalescingConnAppliesBackpressure(t *testing.T) {
	near, far := net.Pipe()
	c := newCoalescingConn(near, 0)
	ended := make(chan int)
	go func() {
		written := 0
		for {
			n, err := c.Write(make([]byte, 1<<10))
			if err != nil {
				ended <- written
				return
			}
			written += n
		}
	}()
	if _, err := io.ReadFull(far, make([]byte, 1<<10)); err != nil {
		t.Fatal(err)
	}
	_ = far.Close()
	if written := <-ended; written > 3*coalesceBytes {
		t.Errorf("Write accepted %d bytes although the peer read only 1 KiB", written)
	}
	_ = c.Close()
}

func TestAMQPCoalescesOnlyOnRequest(t *testing.T) {
	socket, peer := net.Pipe()
	defer peer.Close()
	if conn := new(AMQP).wrap(socket); conn != socket {
		t.Errorf("default: got %T, want the plain socket", conn)
	}
	conn := (&AMQP{CoalesceWrites: true}).wrap(socket)
	defer conn.Close()
	if _, ok := conn.(*coalescingConn); !ok {
		t.Errorf("with CoalesceWrites: got %T, want a coalescing connection", conn)
	}
}
