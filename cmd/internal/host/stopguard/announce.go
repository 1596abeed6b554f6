package stopguard

import (
	"context"
	"io"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// banner tells a guard from another listener, such as the proxy of a service mesh.
const banner = "warren: this node is about to stop\n"

const probeTimeout = time.Second

// DefaultPort is the port on which guards announce themselves.
const DefaultPort = "5691"

// Address returns where a member's guard announces itself. The gossip address needs no DNS, from which
// helm uninstall removes the pods.
func Address(m native.MemberStatus, port string) string {
	host, _, _ := net.SplitHostPort(m.Gossip)
	return net.JoinHostPort(host, port)
}

// Announce answers Probe on the listener until stop is called, which closes it.
func Announce(listener net.Listener) (stop func()) {
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(conn, banner) // fits the socket's buffer; a failed probe is repeated
			conn.Close()
		}
	})
	return func() {
		listener.Close()
		serving.Wait()
	}
}

// Probe reports whether a guard announces itself at the address.
func Probe(ctx context.Context, address string) bool {
	conn, err := (&net.Dialer{Timeout: probeTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(probeTimeout)) // fails only on a closed connection
	text, _ := io.ReadAll(io.LimitReader(conn, int64(len(banner))))
	return string(text) == banner
}
