package linkstream_test

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/link/stream"
	"github.com/warrenmq/warren/cluster"
)

// atOnce allows for a few round trips.
const atOnce = 30 * time.Millisecond

func TestEnd(t *testing.T) {
	errHandler := errors.New("handler failed")
	for name, c := range map[string]struct {
		cause          func(t *testing.T, f *fixture)
		leader, member error
	}{
		"leader closes":   {func(_ *testing.T, f *fixture) { f.leader.Close() }, stream.ErrClosed, stream.ErrGone},
		"member closes":   {func(_ *testing.T, f *fixture) { f.member.Close() }, stream.ErrGone, stream.ErrClosed},
		"acceptor closes": {func(_ *testing.T, f *fixture) { f.acceptor.Close() }, stream.ErrGone, stream.ErrClosed},
		"context ends":    {func(_ *testing.T, f *fixture) { f.cancel() }, context.Canceled, stream.ErrGone},
		"member exits":    {func(_ *testing.T, f *fixture) { f.stopMember() }, stream.ErrGone, stream.ErrClosed},
		"handler fails":   {func(_ *testing.T, f *fixture) { f.leader.Send(1, nil, nil) }, stream.ErrGone, errHandler},
		"member restarts": {func(t *testing.T, f *fixture) { f.stopMember(); f.startMember(t) }, stream.ErrGone, stream.ErrClosed},
		"member closes between connections": {func(_ *testing.T, f *fixture) {
			f.net.Reset("member")
			f.member.Close()
		}, stream.ErrGone, stream.ErrClosed},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, func(t *testing.T, f *fixture) {
				f.member.onReceive = func(uint64, []byte) error { return errHandler }
				f.connect()
				c.cause(t, f)
				f.leader.expectEnd(t, c.leader, atOnce)
				f.member.expectEnd(t, c.member, atOnce)
				f.leader.Send(1, nil, noise)
				pass(time.Minute)
				if len(f.member.ended) > 0 {
					t.Fatal("Ended was called twice")
				}
			})
		})
	}
}

func TestCloseWritesQueuedMessages(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		f.connect()
		f.leader.Send(1, nil, []byte("last"))
		f.leader.Close()
		f.member.expectEnd(t, stream.ErrGone, atOnce)
		f.member.await(t, 1)
	})
}

func TestCloseDoesNotWaitForStalledPeer(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		f.connect()
		f.partition()
		f.leader.Send(1, nil, noise)
		pass(atOnce)
		f.leader.Close()
		f.leader.expectEnd(t, stream.ErrClosed, 200*time.Millisecond)
	})
}

func TestSilence(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		if !f.leader.Heard().IsZero() {
			t.Fatal("heard before the first handshake")
		}
		f.connect()
		f.partition()
		cut := time.Now()
		pass(silence - time.Second)
		if heard := f.leader.Heard(); len(f.leader.ended)+len(f.member.ended) > 0 || heard.After(cut) || cut.Sub(heard) > time.Second {
			t.Fatalf("ended early, or heard %v before the partition", cut.Sub(heard))
		}
		f.leader.expectEnd(t, stream.ErrSilent, 2*time.Second)
		f.member.expectEnd(t, stream.ErrSilent, time.Second)
	})
}

func TestNewStreamIsHeardOften(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		f.start(f.leader)
		for range 100 {
			pass(20 * time.Millisecond)
			if quiet := time.Since(f.leader.Heard()); quiet > 250*time.Millisecond {
				t.Fatalf("silent for %v", quiet)
			}
		}
	})
}

func TestSlowReceiveIsNotSilence(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		slow := func(lane uint64, _ []byte) error {
			pass(time.Duration(lane) * silence)
			return nil
		}
		f.leader.onReceive, f.member.onReceive = slow, slow
		f.connect()
		for _, p := range []*peer{f.leader, f.member} {
			p.Send(2, nil, nil)
			p.Send(0, nil, noise)
		}
		pass(silence + 2*time.Second)
		if f.dials.Load() != 1 || time.Since(f.leader.Heard()) > time.Second {
			t.Fatalf("%d dials; last heard %v ago", f.dials.Load(), time.Since(f.leader.Heard()))
		}
		f.net.Reset("leader")
		f.leader.await(t, 2)
		f.member.await(t, 2)
	})
}

func TestDialWaitsForReceive(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		f.leader.onReceive = func(uint64, []byte) error { pass(time.Minute); return nil }
		f.member.Send(1, nil, nil)
		f.member.Send(1, nil, nil)
		f.connect()
		f.leader.Close()
		f.member.expectEnd(t, stream.ErrGone, atOnce)
		pass(50 * time.Second)
		if len(f.leader.ended) > 0 {
			t.Fatal("Dial returned during Receive")
		}
		f.leader.expectEnd(t, stream.ErrClosed, 10*time.Second)
		if n := len(f.leader.messages()); n != 1 {
			t.Fatalf("%d calls of Receive, want none after Close", n)
		}
	})
}

func TestOnlyHigherIDReplacesStream(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		f.member.onReceive = func(uint64, []byte) error { pass(time.Second); return nil }
		f.connect()
		lower, _ := f.pair(stream.ID{Term: 2, Fence: 1, Serial: 9})
		unknown := newPeer(stream.ID{Term: 9}) // Accept returns nil
		for _, p := range []*peer{lower, unknown} {
			f.start(p)
			p.expectEnd(t, stream.ErrGone, atOnce)
		}
		f.leader.Send(1, nil, nil)
		f.member.await(t, 1)

		leader, member := f.pair(stream.ID{Term: 3})
		member.onReceive = func(uint64, []byte) error {
			if len(f.member.ended) == 0 {
				t.Error("the new stream received a message before the old one had ended")
			}
			return nil
		}
		leader.Send(1, nil, nil)
		f.start(leader)
		f.leader.expectEnd(t, stream.ErrGone, atOnce)
		member.await(t, 1)
		pass(atOnce)
		f.member.expectEnd(t, stream.ErrGone, atOnce)
	})
}

func TestDialErrors(t *testing.T) {
	other := errors.New("no route to host")
	for name, c := range map[string]struct {
		errs []error // of the first dials; the rest succeed
		gone bool
	}{
		"refused once":      {[]error{syscall.ECONNREFUSED}, false},
		"refused twice":     {[]error{other, other, syscall.ECONNREFUSED, syscall.ECONNREFUSED}, true},
		"refused with gaps": {[]error{syscall.ECONNREFUSED, other, syscall.ECONNREFUSED}, false},
		"no handler":        {[]error{&cluster.RefusedError{Reason: "unsupported stream kind"}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, 1, func(t *testing.T, f *fixture) {
				dial := func(ctx context.Context) (net.Conn, error) {
					if len(c.errs) == 0 {
						return f.dial(ctx)
					}
					err := c.errs[0]
					c.errs = c.errs[1:]
					return nil, &net.OpError{Op: "dial", Err: err}
				}
				f.wg.Go(func() { f.leader.ended <- f.leader.Dial(f.ctx, dial, silence) })
				if c.gone {
					f.leader.expectEnd(t, stream.ErrGone, atOnce)
					return
				}
				f.member.Send(1, nil, nil)
				f.leader.await(t, 1)
			})
		})
	}
}

func TestOversizedMessageEndsStream(t *testing.T) {
	run(t, 1, func(t *testing.T, f *fixture) {
		f.connect()
		f.leader.Send(1, nil, make([]byte, stream.MaxMessage+1)) // never touched, so it costs no memory
		f.leader.expectEnd(t, stream.ErrTooLarge, atOnce)
	})
}
