package transport

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// connectedPair returns both ends of a stream.
func connectedPair(t testing.TB, mode string) (near, far net.Conn) {
	dialer, listener := securePair(t, mode)
	accepted := make(chan net.Conn, 1)
	listener.Handle(kindEcho, func(_ peer.Member, c net.Conn) { accepted <- c })
	near, far = dialer.connect(t, listener), <-accepted
	t.Cleanup(func() { _ = far.Close() })
	return near, far
}

func TestTLSConnCarriesAnySizesAndHalfCloses(t *testing.T) {
	dialer, listener := securePair(t, "require")
	c := dialer.connect(t, listener)
	sent := make([]byte, 8<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	sizes := []int{1, 100, maxRecord - 1, maxRecord, maxRecord + 1, batchSize, batchSize + 1, 3*batchSize + 7}
	written := make(chan error, 1)
	go func() {
		random := rand.New(rand.NewPCG(1, 1))
		for rest := sent; len(rest) > 0; {
			n, err := c.Write(rest[:min(len(rest), sizes[random.IntN(len(sizes))])])
			if rest = rest[n:]; err != nil {
				written <- err
				return
			}
		}
		written <- c.(halfCloser).CloseWrite()
	}()
	var got []byte
	var err error
	random, b := rand.New(rand.NewPCG(2, 2)), make([]byte, 4*batchSize)
	for n := 0; err == nil; got = append(got, b[:n]...) {
		n, err = c.Read(b[:sizes[random.IntN(len(sizes))]])
	}
	must(t, <-written)
	if !errors.Is(err, io.EOF) || !bytes.Equal(got, sent) {
		t.Errorf("read %d of %d bytes, then %v", len(got), len(sent), err)
	}
}

// countingConn counts the writes to a socket.
type countingConn struct {
	net.Conn
	writes atomic.Int64
}

func (c *countingConn) Write(b []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(b)
}

func TestTLSConnWritesManyRecordsAtOnce(t *testing.T) {
	near, far := connectedPair(t, "require")
	socket := near.(*tlsConn).socket
	counting := &countingConn{Conn: socket.Conn}
	socket.Conn = counting
	read := make(chan error)
	go func() { _, err := io.CopyN(io.Discard, far, 4*batchSize); read <- err }()
	_, err := near.Write(make([]byte, 4*batchSize))
	must(t, errors.Join(err, <-read))
	if n := counting.writes.Load(); n != 4 {
		t.Errorf("got %d writes, want 4", n)
	}
}

func TestTLSConnSurvivesReadTimeout(t *testing.T) {
	dialer, listener := securePair(t, "require")
	c := dialer.connect(t, listener)
	must(t, c.SetReadDeadline(time.Unix(1, 0)))
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("got %v, want a timeout", err)
	}
	must(t, c.SetReadDeadline(time.Time{}))
	must(t, echo(c))
}

// A write in Close could block for as long as the peer does not read.
func TestTLSConnClosesWithoutWriting(t *testing.T) {
	near, far := connectedPair(t, "require")
	socket := near.(*tlsConn).socket
	counting := &countingConn{Conn: socket.Conn}
	socket.Conn = counting
	must(t, near.Close())
	if _, err := far.Read(make([]byte, 1)); !errors.Is(err, io.EOF) || counting.writes.Load() != 0 {
		t.Errorf("the peer read %v after %d writes, want EOF after none", err, counting.writes.Load())
	}
}

func TestDeadTLSConnectionIsRecognized(t *testing.T) {
	near, far := connectedPair(t, "require")
	must(t, far.(*tlsConn).Conn.(*net.TCPConn).SetLinger(0)) // reset, as after a crash
	must(t, far.Close())
	_, readErr := near.Read(make([]byte, 1))
	_, writeErr := near.Write(make([]byte, batchSize))
	_, closedErr := far.Write([]byte{0})
	for _, err := range []error{readErr, writeErr, closedErr} {
		if !isDeadConnection(err) {
			t.Errorf("%v is not recognized", err)
		}
	}
}

func BenchmarkStreamThroughput(b *testing.B) {
	for _, mode := range []string{"off", "require"} {
		b.Run(mode, func(b *testing.B) {
			near, far := connectedPair(b, mode)
			done := make(chan struct{})
			go func() {
				defer close(done)
				for in, err := make([]byte, 1<<20), error(nil); err == nil; {
					_, err = far.Read(in)
				}
			}()
			out := make([]byte, writeChunk)
			b.SetBytes(writeChunk)
			b.ReportAllocs()
			for b.Loop() {
				_, err := near.Write(out)
				must(b, err)
			}
			_ = near.Close()
			<-done
		})
	}
}
