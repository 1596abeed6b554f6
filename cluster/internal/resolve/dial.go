package resolve

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// nextAddressDelay is how long a dial may stay unanswered before the name is looked up again and
// its next address is dialed as well.
const nextAddressDelay = 250 * time.Millisecond

// DialFunc connects to HOST:PORT. It must return when ctx ends.
type DialFunc func(ctx context.Context, address string) (net.Conn, error)

// Dialer connects to addresses whose host may be a name.
type Dialer struct {
	Names  *Cache
	DialIP DialFunc
}

// attempt is the dial of one IP address. conn and err are set before it is sent as a result.
type attempt struct {
	ip     netip.Addr
	cancel context.CancelFunc
	conn   net.Conn
	err    error
}

// Dial returns a connection to the first address of the host that accepts one. It abandons an
// address as soon as the name moves away from it. If no address accepts, the error is that of the
// preferred one.
func (d Dialer) Dial(ctx context.Context, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if _, notIP := netip.ParseAddr(host); err != nil || host == "" || notIP == nil {
		return d.DialIP(ctx, address)
	}
	var work sync.WaitGroup
	defer work.Wait()
	running, cancel := context.WithCancel(ctx)
	defer cancel()
	ended, results := make(chan struct{}), make(chan *attempt)
	defer close(ended)

	attempts, pending := map[netip.Addr]*attempt{}, 0
	var ips []netip.Addr
	for refresh := true; ; {
		if refresh {
			if ips, err = d.Names.Lookup(ctx, host); err != nil {
				return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
			}
		}
		for ip, a := range attempts {
			if !slices.Contains(ips, ip) {
				a.cancel()
			}
		}
		if i := slices.IndexFunc(ips, func(ip netip.Addr) bool { return attempts[ip] == nil }); i >= 0 {
			dialCtx, cancel := context.WithCancel(running)
			a := &attempt{ip: ips[i], cancel: cancel}
			attempts[a.ip], pending = a, pending+1
			work.Go(func() {
				a.conn, a.err = d.DialIP(dialCtx, net.JoinHostPort(a.ip.String(), port))
				a.report(results, ended)
			})
		} else if pending == 0 {
			return nil, attempts[ips[0]].err
		}
		select {
		case a := <-results:
			if a.err == nil {
				d.Names.recordConnection(host, a.ip)
				return a.conn, nil
			}
			pending, refresh = pending-1, false
		case <-time.After(nextAddressDelay):
			refresh = true
		}
	}
}

// Alternative returns address with its name replaced by the IP address of hint, an IP:PORT at which
// the same host was seen. It returns "" if address has no name, if hint has no usable IP address, or
// if the name's last answer was exactly that address.
func (d Dialer) Alternative(address, hint string) string {
	host, port, err := net.SplitHostPort(address)
	if _, notIP := netip.ParseAddr(host); err != nil || host == "" || notIP == nil {
		return ""
	}
	seen, err := netip.ParseAddrPort(hint)
	ip := seen.Addr().Unmap()
	if err != nil || ip.IsUnspecified() || d.Names.resolvedOnlyTo(host, ip) {
		return ""
	}
	return net.JoinHostPort(ip.String(), port)
}

// report sends the attempt to results, or closes its connection if the dial has ended.
func (a *attempt) report(results chan<- *attempt, ended <-chan struct{}) {
	select {
	case results <- a:
	case <-ended:
		if a.err == nil {
			_ = a.conn.Close()
		}
	}
}
