package linkstream_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/link/stream"
	"github.com/warrenmq/warren/broker/simulation"
)

const (
	silence = 15 * time.Second
	address = "member:1"
)

type message struct {
	lane uint64
	data []byte
}

// peer is one end of a stream, and records what happens to it.
type peer struct {
	*stream.Stream
	onReceive func(lane uint64, data []byte) error // optional; set before the stream runs
	drains    atomic.Int32
	ended     chan error // receives the reason for the end

	mu  sync.Mutex
	got []message
}

func newPeer(id stream.ID) *peer {
	p := &peer{ended: make(chan error, 2)}
	p.Stream = stream.New(id, p)
	return p
}

func (p *peer) Receive(lane uint64, data []byte) error {
	if len(data) <= stream.LargeMessage {
		data = bytes.Clone(data)
	}
	p.mu.Lock()
	p.got = append(p.got, message{lane, data})
	p.mu.Unlock()
	if p.onReceive != nil {
		return p.onReceive(lane, data)
	}
	return nil
}

func (p *peer) Drained() { p.drains.Add(1) }

func (p *peer) messages() []message {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.got
}

// await returns the received messages once there are n.
func (p *peer) await(t *testing.T, n int) []message {
	t.Helper()
	for began := time.Now(); len(p.messages()) < n; time.Sleep(time.Millisecond) {
		if len(p.ended) > 0 {
			t.Fatalf("the stream ended after %d of %d messages: %v", len(p.messages()), n, <-p.ended)
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("received %d of %d messages", len(p.messages()), n)
		}
	}
	return p.messages()
}

// expectEnd checks that the stream ends for the given reason within the given time.
func (p *peer) expectEnd(t *testing.T, reason error, within time.Duration) {
	t.Helper()
	select {
	case err := <-p.ended:
		if !errors.Is(err, reason) {
			t.Fatalf("the stream ended with %q, want %q", err, reason)
		}
	case <-time.After(within):
		t.Fatalf("the stream did not end within %v", within)
	}
}

// fixture is a leader and a member on a simulated network.
type fixture struct {
	net            *simulation.Net
	process        *simulation.Attachment // the member's
	acceptor       *stream.Acceptor
	leader, member *peer
	dials, writes  atomic.Int32 // the leader's
	ctx            context.Context
	cancel         func()
	wg             sync.WaitGroup

	mu      sync.Mutex
	members map[stream.ID]*peer // what Accept returns
}

// run calls test in virtual time with a member that listens and a leader that has not dialed yet.
func run(t *testing.T, seed uint64, test func(t *testing.T, f *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{net: simulation.NewNet(seed), members: map[stream.ID]*peer{}}
		f.ctx, f.cancel = context.WithCancel(t.Context())
		f.leader, f.member = f.pair(stream.ID{Term: 2, Fence: 2, Serial: 2})
		f.startMember(t)
		defer func() {
			f.cancel()
			f.stopMember()
			f.wg.Wait()
		}()
		test(t, f)
	})
}

// pass lets virtual time pass.
func pass(d time.Duration) { time.Sleep(d) }

// pair returns both ends of a stream that the member accepts.
func (f *fixture) pair(id stream.ID) (leader, member *peer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.members[id] = newPeer(id)
	return newPeer(id), f.members[id]
}

func (f *fixture) memberFor(id stream.ID) *peer {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.members[id]
}

func (f *fixture) startMember(t *testing.T) {
	f.process = f.net.Attach("member")
	l, err := f.process.Listen(address)
	if err != nil {
		t.Fatal(err)
	}
	a := &stream.Acceptor{
		Silence: silence,
		Accept: func(id stream.ID) *stream.Stream {
			if p := f.memberFor(id); p != nil {
				return p.Stream
			}
			return nil
		},
		Ended: func(s *stream.Stream, err error) { f.memberFor(s.ID()).ended <- err },
	}
	f.acceptor = a
	f.wg.Go(func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			f.wg.Go(func() { a.Serve(c) })
		}
	})
}

// stopMember ends the member's process without a word to the leader.
func (f *fixture) stopMember() {
	f.process.Kill()
	f.acceptor.Close()
}

func (f *fixture) dial(ctx context.Context) (net.Conn, error) {
	f.dials.Add(1)
	c, err := f.net.Attach("leader").Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return countingConn{c, &f.writes}, nil
}

func (f *fixture) start(leader *peer) {
	f.wg.Go(func() { leader.ended <- leader.Dial(f.ctx, f.dial, silence) })
}

// connect starts the leader and waits until the stream is idle.
func (f *fixture) connect() {
	f.start(f.leader)
	time.Sleep(3100 * time.Millisecond)
}

func (f *fixture) partition() {
	f.net.Cut("leader", "member")
	f.net.Cut("member", "leader")
}

type countingConn struct {
	net.Conn
	writes *atomic.Int32
}

func (c countingConn) Write(b []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(b)
}
