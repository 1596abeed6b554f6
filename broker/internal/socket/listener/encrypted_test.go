package listener

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
)

// Reads and writes of any size keep the stream intact, also if reads time out inside a record.
func TestStreamSurvivesInterruptedReads(t *testing.T) {
	client, server := securePair(t)
	sent := make([]byte, 8<<20)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(sent)
	size := func(r *rand.Rand) int { return 1 + r.IntN(1<<r.IntN(19)) }
	var work sync.WaitGroup
	defer work.Wait()
	work.Go(func() {
		r := rand.New(rand.NewPCG(1, 1))
		for rest := sent; len(rest) > 0; {
			n, err := client.Write(rest[:min(len(rest), size(r))])
			if rest = rest[n:]; err != nil {
				return
			}
		}
		_ = client.CloseWrite()
	})
	work.Go(func() {
		defer server.Close()
		r, b := rand.New(rand.NewPCG(2, 2)), make([]byte, 1<<18)
		for {
			_ = server.SetReadDeadline(time.Now().Add(time.Duration(r.IntN(3)) * time.Millisecond))
			n, err := server.Read(b[:size(r)])
			if _, failed := server.Write(b[:n]); failed != nil ||
				err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
				return
			}
		}
	})
	if got, err := io.ReadAll(client); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("got %d different bytes and error %v", len(got), err)
	}
}

func TestHalfClose(t *testing.T) {
	client, server := securePair(t)
	_, _ = server.Write([]byte("last"))
	must(t, server.CloseWrite())
	if got, err := io.ReadAll(client); string(got) != "last" || err != nil {
		t.Errorf("the client got %q, %v", got, err)
	}
	if _, err := client.NetConn().Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the client's socket returned %v, want EOF", err)
	}
	_, _ = client.Write([]byte("reply"))
	must(t, client.CloseWrite())
	if got, err := io.ReadAll(server); string(got) != "reply" || err != nil {
		t.Errorf("the server got %q, %v", got, err)
	}
}

// watchedSocket counts and announces the writes to a socket.
type watchedSocket struct {
	net.Conn
	writes chan int // receives the size of each write before it starts
}

func (s watchedSocket) Write(b []byte) (int, error) {
	s.writes <- len(b)
	return s.Conn.Write(b)
}

func TestRecordsAreWrittenInBatches(t *testing.T) {
	client, server := securePair(t)
	writes := make(chan int, 100)
	server.tls.socket = watchedSocket{server.Conn, writes}
	var work sync.WaitGroup
	work.Go(func() { _, _ = server.Write(make([]byte, 3*batchSize)) })
	_, err := io.ReadFull(client, make([]byte, 3*batchSize))
	work.Wait()
	if err != nil || len(writes) != 3 {
		t.Errorf("got %d writes and error %v, want 3 writes", len(writes), err)
	}
}

// A write to a pipe that is not read blocks forever, like one to a full socket without a deadline.
func TestCloseDoesNotWaitForTheClient(t *testing.T) {
	for _, writing := range []bool{false, true} {
		_, server := securePair(t)
		stuck, other := net.Pipe()
		writes, failed := make(chan int, 2), make(chan error, 1)
		_ = server.Conn.Close()
		server.Conn, server.tls.socket = stuck, watchedSocket{stuck, writes}
		if writing {
			go func() { _, err := server.Write([]byte{1}); failed <- err }()
			<-writes
		}
		must(t, server.Close())
		if len(writes) > 0 || writing && <-failed == nil {
			t.Errorf("writing=%v: Close started a blocking write, or did not end one", writing)
		}
		_ = other.Close()
	}
}

// BenchmarkTransfer measures one direction of a loopback connection, including the client's work.
func BenchmarkTransfer(b *testing.B) {
	ca := tlstest.NewCA(b, "ca")
	secure, _ := newTLS(b, ca, false)
	for _, size := range []int{1 << 10, 256 << 10} {
		for _, direction := range []string{"read", "write"} {
			b.Run(fmt.Sprintf("%s/%d", direction, size), func(b *testing.B) {
				client, server := listen(b, Port{TLS: secure}).connectTLS(ca.Client())
				from, to := net.Conn(client), net.Conn(server)
				if direction == "write" {
					from, to = to, from
				}
				var work sync.WaitGroup
				work.Go(func() {
					for buffer := make([]byte, 64<<10); ; {
						if _, err := to.Read(buffer); err != nil {
							return
						}
					}
				})
				data := make([]byte, size)
				b.SetBytes(int64(size))
				b.ReportAllocs()
				for b.Loop() {
					_, err := from.Write(data)
					must(b, err)
				}
				_ = from.Close()
				work.Wait()
			})
		}
	}
}
