package nativecheck

import (
	"context"
	"io"
	"net"
	"slices"
	"sync"
	"time"
)

// MaxFreeze is the longest silence through which a client must keep its session.
const MaxFreeze = 10 * time.Second

// maxHeldWrites is how many writes of a frozen client wait in a socket before the next one blocks.
const maxHeldWrites = 256

// Freeze silences the exposed clients, and each other one with a probability of a half. Their data,
// closes and dials wait in both directions until thaw is called, which must be within 10 s. thaw
// returns when they have reconnected, so that two freezes do not add up. Freezes must not overlap.
func (w *Workload) Freeze() (thaw func()) {
	hosts := []string{ExposedSubscriber, ExposedWorker}
	for _, host := range []string{publisherHost, otherSubscriber, workers[1].host, workers[2].host} {
		if w.freezeRand.IntN(2) == 0 {
			hosts = append(hosts, host)
		}
	}
	w.config.History.Note("the clients on %v freeze", hosts)
	began, f := time.Now(), &freeze{hosts: hosts, thawed: make(chan struct{})}
	w.freeze.Store(f)
	return func() {
		w.config.History.Note("the clients on %v continue", hosts)
		close(f.thawed)
		w.await("the frozen clients to reconnect", func() int { return 0 }, func() bool { return w.ledger.connected(hosts) })
		w.ledger.froze(hosts, Period{began, time.Now()})
	}
}

// freeze is one call of Workload.Freeze.
type freeze struct {
	hosts  []string
	thawed chan struct{}
}

// awaitThaw blocks while a host is frozen, or until ctx ends.
func (w *Workload) awaitThaw(ctx context.Context, host string) {
	if f := w.freeze.Load(); f != nil && slices.Contains(f.hosts, host) {
		select {
		case <-f.thawed:
		case <-ctx.Done():
		}
	}
}

// dial returns a connection to a node that a freeze can silence.
func (w *Workload) dial(ctx context.Context, host, address string) (net.Conn, error) {
	w.awaitThaw(ctx, host)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	socket, err := w.config.Dial(ctx, host, address)
	if err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	w.relays.Go(func() { w.relay(host, far, socket) })
	return near, nil
}

// relay copies between a client's pipe and its socket, until the client has closed the pipe and all
// that it wrote is sent, or the workload stops.
func (w *Workload) relay(host string, pipe, socket net.Conn) {
	var copying sync.WaitGroup
	defer copying.Wait()
	defer socket.Close()
	defer context.AfterFunc(w.running, func() { _, _ = socket.Close(), pipe.Close() })()
	pass := func() { w.awaitThaw(w.running, host) }
	copying.Go(func() {
		_, _ = io.Copy(writerFunc(func(b []byte) {
			pass()
			_, _ = pipe.Write(b) // fails if the client has closed, which the socket shows only later
		}), socket)
		pass()
		_ = pipe.Close()
	})
	written := make(chan []byte, maxHeldWrites)
	copying.Go(func() {
		_, _ = io.Copy(writerFunc(func(b []byte) { written <- slices.Clone(b) }), pipe)
		close(written)
	})
	for b := range written {
		pass()
		_, _ = socket.Write(b) // after a failure, the other direction ends the connection
	}
	pass()
}

// writerFunc is a writer that never fails.
type writerFunc func([]byte)

func (f writerFunc) Write(b []byte) (int, error) {
	f(b)
	return len(b), nil
}
