package transport

import (
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// A stalled transfer must fail, because a snapshot install runs on the receiver's main Raft
// goroutine, which can neither vote nor shut down meanwhile.
func TestRule20StalledTransferFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		c := &progressConn{Conn: near, incoming: true}
		defer c.Close()
		go func() {
			<-time.After(time.Hour) // a connection may be idle between requests
			_, _ = far.Write([]byte("begin"))
		}()
		b := make([]byte, 8)
		if n, err := c.Read(b); err != nil || n != 5 {
			t.Fatal(n, err)
		}
		began := time.Now()
		if _, err := c.Read(b); err == nil {
			t.Error("a stalled read succeeded")
		}
		if took := time.Since(began); took != stallTimeout {
			t.Errorf("a stalled read failed after %v, want stallTimeout", took)
		}
		out := &progressConn{Conn: near}
		_ = out.SetDeadline(time.Now().Add(time.Hour))
		began = time.Now()
		if _, err := out.Write(b); err == nil || time.Since(began) != stallTimeout {
			t.Errorf("stalled write: got %v after %v, want an error after stallTimeout", err, time.Since(began))
		}
	})
}

// A slow transfer must continue while it makes progress, although Raft allows only 5 s for an RPC
// regardless of its size.
func TestRule20SlowTransferContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer far.Close()
		go func() {
			b := make([]byte, writeChunk)
			for range 1000 {
				if _, err := io.ReadFull(far, b); err != nil {
					return
				}
				time.Sleep(10 * time.Millisecond)
			}
			time.Sleep(stallTimeout / 2)
			_, _ = far.Write([]byte("answer"))
		}()
		c := &progressConn{Conn: near}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(rpcTimeout))
		if n, err := c.Write(make([]byte, 1000*writeChunk)); err != nil {
			t.Fatalf("%v after %d bytes", err, n)
		}
		if n, err := c.Read(make([]byte, 8)); err != nil || n != 6 {
			t.Errorf("got a response of %d bytes, error %v; want 6 bytes", n, err)
		}
		if _, err := c.Read(make([]byte, 8)); err == nil {
			t.Error("a read past the deadline succeeded")
		}
	})
}
