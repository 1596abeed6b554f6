package bench

import (
	"bytes"
	"io"
	"net"
	"testing"
)

// TestGathering: all that was written arrives, in order, in fewer pieces than it was written in, also what was written right before the end.
func TestGathering(t *testing.T) {
	near, far := net.Pipe()
	g := gather(near)
	var want []byte
	for i := range 1000 {
		line := bytes.Repeat([]byte{byte(i)}, 50)
		want = append(want, line...)
		if _, err := g.Write(line); err != nil {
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
	if err := g.Close(); err != nil {
		t.Fatal(err)
	}
	if all := <-got; !bytes.Equal(all, want) {
		t.Fatalf("%d bytes came, not the %d that were written", len(all), len(want))
	}
	if pieces > 3 {
		t.Errorf("they came in %d pieces", pieces)
	}
	if _, err := g.Write([]byte{1}); err == nil {
		t.Error("a closed connection takes more")
	}
}

// TestGatheringIsBounded: who writes more than the other end reads waits, until the connection ends.
func TestGatheringIsBounded(t *testing.T) {
	near, far := net.Pipe()
	g := gather(near)
	ended := make(chan int)
	go func() {
		written := 0
		for {
			n, err := g.Write(make([]byte, 1<<10))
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
	if written := <-ended; written > 3*gatheringLimit {
		t.Errorf("%d bytes were taken, of which 1 KiB was read", written)
	}
	_ = g.Close()
}

func TestAMQPCoalescesOnlyOnRequest(t *testing.T) {
	socket, peer := net.Pipe()
	defer peer.Close()
	if conn := new(AMQP).wrap(socket); conn != socket {
		t.Errorf("default: got %T, want the plain socket", conn)
	}
	conn := (&AMQP{CoalesceWrites: true}).wrap(socket)
	defer conn.Close()
	if _, ok := conn.(*gathering); !ok {
		t.Errorf("with CoalesceWrites: got %T, want a coalescing connection", conn)
	}
}
