package delay

import (
	"bytes"
	"context"
	"net"
	"sync"
	"time"
)

// readBytes is the most that a link reads at once.
const readBytes = 256 << 10

// Link relays a listener's connections to a TCP address, and delays each direction by oneWay. stop
// closes the listener and the connections.
func Link(listener net.Listener, to string, oneWay time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var relays sync.WaitGroup
	relays.Go(func() {
		defer listener.Close()
		for {
			caller, err := listener.Accept()
			if err != nil {
				return
			}
			relays.Go(func() { relay(ctx, caller, to, oneWay) })
		}
	})
	return func() {
		cancel()
		_ = listener.Close()
		relays.Wait()
	}
}

// relay forwards both directions of a connection until one of them ends.
func relay(ctx context.Context, caller net.Conn, to string, oneWay time.Duration) {
	var directions sync.WaitGroup
	defer directions.Wait()
	defer caller.Close()
	var dialer net.Dialer
	node, err := dialer.DialContext(ctx, "tcp", to)
	if err != nil {
		return
	}
	defer node.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for from, to := range map[net.Conn]net.Conn{caller: node, node: caller} {
		directions.Go(func() {
			forward(to, from, oneWay)
			cancel()
		})
	}
	<-ctx.Done()
}

func forward(to, from net.Conn, d time.Duration) {
	timer, err := NewTimer()
	if err != nil {
		return
	}
	defer timer.Close()
	buffer := make([]byte, readBytes)
	runLine(timer, d, func() ([]byte, error) {
		n, err := from.Read(buffer)
		return bytes.Clone(buffer[:n]), err
	}, func(data []byte) {
		_, _ = to.Write(data) // after a failure, the other direction ends the relay
	})
}
