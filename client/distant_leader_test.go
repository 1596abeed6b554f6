package client

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// distantConn delays its first read by one round trip.
type distantConn struct {
	net.Conn
	trip time.Duration
	once sync.Once
}

func (f *distantConn) Read(b []byte) (int, error) {
	f.once.Do(func() { time.Sleep(f.trip) })
	return f.Conn.Read(b)
}

// The client must find a high-latency leader even though a nearby follower always replies first.
func TestDistantLeaderIsFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startFake(t, 0)
		const trip = 200 * time.Millisecond
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c, err := Dial(ctx, []string{"1"}, WithDialer(func(ctx context.Context, node string) (net.Conn, error) {
			conn, err := f.pipe(ctx, node)
			if node != "0" || err != nil {
				return conn, err
			}
			select {
			case <-time.After(trip):
				return &distantConn{Conn: conn, trip: trip}, nil
			case <-ctx.Done():
				conn.Close()
				return nil, ctx.Err()
			}
		}))
		if err != nil {
			t.Fatal(err)
		}
		c.shutdown(ErrClosed)
	})
}

// A client that abandoned its handshakes would keep a busy leader busy.
func TestReconnectionWaitsForABusyLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startFake(t, 0)
		var busy atomic.Bool
		var handshakes atomic.Int32
		c, err := Dial(t.Context(), []string{"0", "1"}, WithDialer(func(ctx context.Context, node string) (net.Conn, error) {
			conn, err := f.pipe(ctx, node)
			if node != "0" || err != nil || !busy.Load() {
				return conn, err
			}
			handshakes.Add(1)
			return &distantConn{Conn: conn, trip: 8 * time.Second}, nil
		}))
		if err != nil {
			t.Fatal(err)
		}
		defer c.shutdown(ErrClosed)
		busy.Store(true)
		c.session.live.Load().fail(io.EOF)
		<-time.After(9 * time.Second)
		if leader, n := c.Leader(), handshakes.Load(); leader != "0" || n != 1 {
			t.Errorf("the leader is %q after %d handshakes, want node 0 after one", leader, n)
		}
	})
}

// Through a port forward to a follower, the leader's advertised name may not resolve.
func TestErrorSaysWhyTheLeaderCannotBeReached(t *testing.T) {
	for _, lookup := range []time.Duration{0, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			f := startFake(t, 0)
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			_, err := Dial(ctx, []string{"1"}, WithDialer(func(ctx context.Context, node string) (net.Conn, error) {
				if node == "1" {
					return f.pipe(ctx, node)
				}
				select {
				case <-time.After(lookup):
					return nil, &net.DNSError{Err: "no such host", Name: node}
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}))
			const want = "the leader is 0, which cannot be reached from here: dial 0: lookup 0: no such host"
			if !errors.Is(err, ErrNoLeader) || !strings.Contains(err.Error(), want) {
				t.Errorf("with a lookup of %v, got %v, want %q", lookup, err, want)
			}
		})
	}
}
