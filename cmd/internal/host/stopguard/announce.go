package stopguard

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// banner tells a guard from another listener, such as the proxy of a service mesh. The node's ID
// follows it, except in release 0.5.0 and earlier.
const banner = "warren: this node is about to stop\n"

const (
	probeTimeout = time.Second
	maxAnswer    = 512 // bytes
)

// DefaultPort is the Port of guards that are given no other.
const DefaultPort Port = "5691"

// Port is a TCP port on which a guard announces itself if the nodes cannot carry its announcement.
// The guards of release 0.5.0 and earlier know no other way.
type Port string

// address uses the gossip address, which needs no DNS: helm uninstall removes the pods from it.
func (p Port) address(m native.MemberStatus) string {
	host, _, _ := net.SplitHostPort(m.Gossip)
	return net.JoinHostPort(host, string(p))
}

// Open answers Probe for a member until stop is called.
func (p Port) Open(self native.MemberStatus) (stop func(), err error) {
	listener, err := net.Listen("tcp", p.address(self)) // the host may run several nodes
	if err != nil {
		listener, err = net.Listen("tcp", ":"+string(p)) // the address may be translated
	}
	if err != nil {
		return nil, err
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(conn, banner+self.ID) // fits the socket's buffer; a failed probe is repeated
			conn.Close()
		}
	})
	return func() {
		listener.Close()
		serving.Wait()
	}, nil
}

// Probe reports whether a member's guard answers. The member's address may lead to another guard,
// even to the caller's own.
func (p Port) Probe(ctx context.Context, m native.MemberStatus) bool {
	conn, err := (&net.Dialer{Timeout: probeTimeout}).DialContext(ctx, "tcp", p.address(m))
	if err != nil {
		return false
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(probeTimeout)) // fails only on a closed connection
	text, _ := io.ReadAll(io.LimitReader(conn, maxAnswer))
	id, isGuard := strings.CutPrefix(string(text), banner)
	return isGuard && (id == m.ID || id == "" && m.Stop == "")
}
