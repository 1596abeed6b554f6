package netio

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"
)

// tcpPair returns the two ends of a connection over the loopback interface.
func tcpPair(t *testing.T) (client, server net.Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err = net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	server, err = l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	return client, server
}

func write(t *testing.T, c net.Conn, text string) {
	t.Helper()
	if _, err := c.Write([]byte(text)); err != nil {
		t.Fatal(err)
	}
}

func expectRead(t *testing.T, r *DeadlineReader, want string, wantErr error) {
	t.Helper()
	var b [8]byte
	if n, err := r.Read(b[:]); string(b[:n]) != want || !errors.Is(err, wantErr) {
		t.Fatalf("got %q, %v; want %q, %v", b[:n], err, want, wantErr)
	}
}

// An idle timeout that expires while the server is paused, as in a suspended virtual machine, must
// not hide data that the client sent during the pause.
func TestIdleTimeoutReadsPendingDataFirst(t *testing.T) {
	client, server := tcpPair(t)
	r := NewDeadlineReader(server, func() {})
	r.SetIdleTimeout(time.Nanosecond) // expires before each read starts
	write(t, client, "beat")
	expectRead(t, r, "beat", nil)
	expectRead(t, r, "", os.ErrDeadlineExceeded)
}

func TestDeadlineExpiresDespitePendingData(t *testing.T) {
	client, server := tcpPair(t)
	r := NewDeadlineReader(server, func() {})
	r.SetDeadline(time.Now().Add(-time.Second))
	write(t, client, "late")
	expectRead(t, r, "", os.ErrDeadlineExceeded)
	r.SetIdleTimeout(0) // removes the deadline
	expectRead(t, r, "late", nil)
}

func TestInterruptFailsReadsUntilResume(t *testing.T) {
	client, server := tcpPair(t)
	r := NewDeadlineReader(server, func() {})
	go r.Interrupt()
	expectRead(t, r, "", ErrInterrupted)
	write(t, client, "data")
	r.SetIdleTimeout(time.Minute)
	expectRead(t, r, "", ErrInterrupted)
	r.Resume()
	r.SetDeadline(time.Now().Add(time.Minute))
	expectRead(t, r, "data", nil)
}

func TestCallbackRunsBeforeEachRead(t *testing.T) {
	client, server := tcpPair(t)
	r := NewDeadlineReader(server, func() { write(t, client, "x") })
	r.SetDeadline(time.Now().Add(time.Minute))
	expectRead(t, r, "x", nil)
	expectRead(t, r, "x", nil)
}
