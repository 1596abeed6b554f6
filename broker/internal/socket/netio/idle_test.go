package netio

import (
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitInputContinuesAnIdleRead(t *testing.T) {
	const at = 5 * time.Second
	for name, c := range map[string]struct {
		idleTimeout time.Duration
		event       func(r *DeadlineReader, peer net.Conn)
		after       time.Duration
		data        string
		err         error
	}{
		"input":        {0, func(_ *DeadlineReader, peer net.Conn) { _, _ = peer.Write([]byte("ping")) }, at, "ping", nil},
		"interrupt":    {0, func(r *DeadlineReader, _ net.Conn) { r.Interrupt() }, at, "", ErrInterrupted},
		"idle timeout": {at / 2, func(*DeadlineReader, net.Conn) {}, at/2 + stallGrace, "", os.ErrDeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				here, peer := net.Pipe()
				r, b, began := NewDeadlineReader(here, func() {}), make([]byte, 64), time.Now()
				defer time.AfterFunc(at, func() { c.event(r, peer) }).Stop()
				r.SetIdleTimeout(c.idleTimeout)
				r.IdleAfter(time.Second)
				if _, err := r.Read(b); err != ErrIdle {
					t.Fatalf("the first read returned %v, want ErrIdle", err)
				}
				r.AwaitInput()
				if n, err := r.Read(b); string(b[:n]) != c.data || !errors.Is(err, c.err) {
					t.Errorf("read %q, %v; want %q, %v", b[:n], err, c.data, c.err)
				}
				if got := time.Since(began); got != c.after {
					t.Errorf("the read ended after %v, want %v", got, c.after)
				}
			})
		})
	}
}
