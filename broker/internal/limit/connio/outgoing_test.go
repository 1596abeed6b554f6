package connio

import (
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// countingPending is a Pending that appends fixed text and counts its calls.
type countingPending struct {
	text  string
	calls int
}

func (c *countingPending) AppendPending(b []byte) []byte {
	c.calls++
	return append(b, c.text...)
}

func read(t *testing.T, from io.Reader, want string) {
	t.Helper()
	b := make([]byte, len(want))
	if _, err := io.ReadFull(from, b); err != nil || string(b) != want {
		t.Fatalf("read %q, %v; want %q", b, err, want)
	}
}

// Each call of Pend produces its frames once, just before the next write, and they follow the data
// added with Append.
func TestPendingIsCollectedBeforeWrite(t *testing.T) {
	client, server := net.Pipe()
	o := NewOutgoing(server, nil, nil)
	var work sync.WaitGroup
	p, q := &countingPending{text: "p"}, &countingPending{text: "q"}
	o.Pend(p)
	o.Append(func(b []byte) []byte { return append(b, "a"...) })
	o.Pend(q)
	if p.calls != 0 {
		t.Fatal("AppendPending was called before the first write")
	}
	work.Go(func() { _ = o.Run() })
	read(t, client, "apq")
	o.Pend(p) // wakes the idle writer
	read(t, client, "p")
	if p.calls != 2 || q.calls != 1 {
		t.Fatalf("AppendPending was called %d and %d times, want 2 and 1", p.calls, q.calls)
	}
	o.Close()
	o.Pend(p)
	work.Wait()
	if p.calls != 2 {
		t.Fatal("AppendPending was called after Close")
	}
}

// A channel's close must follow its pending confirms.
func TestAppendBehindFollowsPending(t *testing.T) {
	client, server := net.Pipe()
	o := NewOutgoing(server, nil, nil)
	p := &countingPending{text: "confirms "}
	o.Append(func(b []byte) []byte { return append(b, "return "...) })
	o.Pend(p)
	o.AppendBehind(func(b []byte) []byte { return append(b, "close"...) })
	var work sync.WaitGroup
	work.Go(func() { _ = o.Run() })
	o.Close()
	read(t, client, "return confirms close")
	work.Wait()
	if p.calls != 1 {
		t.Fatalf("AppendPending was called %d times, want 1", p.calls)
	}
}

func TestPendDoesNotAllocate(t *testing.T) {
	o := NewOutgoing(nil, nil, nil)
	p := &countingPending{}
	turn := func() {
		for range 10 {
			o.Pend(p)
		}
		o.mu.Lock()
		o.collect()
		o.buf = o.buf[:0]
		o.mu.Unlock()
	}
	turn()
	if n := testing.AllocsPerRun(100, turn); n != 0 {
		t.Errorf("got %v allocations, want 0", n)
	}
}

func TestNothingIsAddedAfterAFailedWrite(t *testing.T) {
	client, server := net.Pipe()
	_ = client.Close()
	o := NewOutgoing(server, nil, nil)
	p := &countingPending{text: "x"}
	o.Pend(p)
	if err := o.Run(); err == nil {
		t.Fatal("a write to a closed connection succeeded")
	}
	o.Pend(p)
	o.AppendBehind(func(b []byte) []byte { panic(fmt.Sprint("appended to ", b)) })
	if p.calls != 1 || !o.Full() {
		t.Fatalf("got %d calls and full %v, want 1 and true", p.calls, o.Full())
	}
}

// A large buffer is released when it is no longer needed. Thousands of connections that each once
// had a backlog would otherwise exhaust a node's memory.
func TestLargeBufferIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		o := NewOutgoing(server, nil, nil)
		var work sync.WaitGroup
		work.Go(func() { _ = o.Run() })
		work.Go(func() { _, _ = io.Copy(io.Discard, client) })
		write := func(bytes int) (kept int) {
			o.Append(func(b []byte) []byte { return append(b, make([]byte, bytes)...) })
			time.Sleep(bufferRetention / 4)
			o.mu.Lock()
			defer o.mu.Unlock()
			return cap(o.buf) + cap(o.spare)
		}
		for i := range 10 {
			if kept := write(500_000 - 490_000*(i%2)); kept < 500_000 {
				t.Errorf("only %d bytes of buffer are kept under heavy traffic", kept)
			}
		}
		for range 10 {
			write(100)
		}
		if kept := write(100); kept > 2*smallBuffer {
			t.Errorf("%d bytes of buffer are kept under light traffic", kept)
		}
		o.Beat(time.Minute, nil) // the release does not wait for a heartbeat
		if kept := write(3 << 20); kept < 3<<20 {
			t.Errorf("only %d bytes of buffer are kept for large messages", kept)
		}
		time.Sleep(5 * bufferRetention)
		o.mu.Lock()
		if kept := cap(o.buf) + cap(o.spare); kept > 2*smallBuffer {
			t.Errorf("%d bytes of buffer are kept while idle", kept)
		}
		o.mu.Unlock()
		o.Close()
		synctest.Wait()
		_ = client.Close()
		work.Wait()
	})
}

// The buffers of all connections share one budget, but each may always hold a minimum.
func TestSlowClientsShareMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients, limit, frame = 40, 1 << 20, 10_000
		budget := NewBudget(limit)
		var work sync.WaitGroup
		waiting, smallest := 0, limit
		for range clients {
			client, server := net.Pipe()
			o := NewOutgoing(server, budget, nil)
			for o.Writable() {
				o.Append(func(b []byte) []byte { return append(b, make([]byte, frame)...) })
			}
			waiting, smallest = waiting+len(o.buf), min(smallest, len(o.buf))
			defer func() {
				work.Go(func() { _ = o.Run() })
				work.Go(func() { _, _ = io.Copy(io.Discard, client) })
				o.Close()
				synctest.Wait()
				_ = client.Close()
				work.Wait()
				if o.charged != 0 {
					t.Errorf("%d bytes are still charged after everything was written", o.charged)
				}
			}()
		}
		if waiting > limit+clients*(MinBuffered+frame) || smallest < MinBuffered {
			t.Errorf("%d bytes are buffered for %d clients, and the smallest buffer has %d", waiting, clients, smallest)
		}
	})
}

func TestUnreadAnswersStopOnlyTheirVhostsReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 4 << 20
		budget := NewBudget(limit)
		request := func(vhost string) *Outgoing {
			o := NewOutgoing(nil, budget, nil)
			SetOwner(o, &Owner{Vhost: vhost})
			go func() {
				for ; t.Context().Err() == nil; o.WaitForRoom(t.Context().Done()) {
					o.Append(func(b []byte) []byte { return append(b, make([]byte, MinBuffered)...) })
					time.Sleep(time.Millisecond)
				}
			}()
			return o
		}
		for range 20 {
			request("flood")
		}
		time.Sleep(time.Second)
		if used := budget.Used(); used > 3*limit {
			t.Errorf("the connections hold %d bytes with a budget of %d", used, limit)
		}
		other := request("other")
		time.Sleep(time.Second)
		if other.Buffered() != MaxBuffered {
			t.Errorf("another vhost's connection was stopped at %d bytes", other.Buffered())
		}
	})
}
