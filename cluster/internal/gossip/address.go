package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/warrenmq/warren/cluster/ratelog"
)

const (
	// lookupWait is how long gossip waits for a name that has never resolved. The lookup continues,
	// and a later round uses its result.
	lookupWait = time.Second
	// listenLookupWait is how long Start waits for the name in the listen address.
	listenLookupWait = 15 * time.Second
	// addressCheckInterval is how often a node that sees other nodes resolves its advertised name.
	addressCheckInterval = 3 * time.Second
	// moveLeaveTimeout bounds the announcement that the node has left its previous address.
	moveLeaveTimeout = 200 * time.Millisecond
)

// endpoint is a port on a host, which is a name or an IP address.
type endpoint struct {
	host string
	port uint16
}

func parseEndpoint(address string) (endpoint, error) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return endpoint{}, err
	}
	port, err := strconv.ParseUint(text, 10, 16)
	return endpoint{cmp.Or(host, "0.0.0.0"), uint16(port)}, err
}

// lookup returns the addresses of a host. memberlist accepts only IP addresses as its own, and its
// lookups of other nodes cannot be interrupted.
func (g *Gossip) lookup(ctx context.Context, host string, wait time.Duration) ([]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return g.names.Lookup(ctx, host)
}

// open parses the node's own addresses, and starts memberlist if the advertised one resolves.
func (g *Gossip) open(ctx context.Context, opt Options) error {
	bind, err := parseEndpoint(opt.Addr)
	var ips []netip.Addr
	if err == nil {
		ips, err = g.lookup(ctx, bind.host, listenLookupWait)
	}
	if err != nil {
		return fmt.Errorf("invalid gossip address %q: %w", opt.Addr, err)
	}
	g.config.BindAddr, g.config.BindPort, g.config.AdvertisePort = ips[0].String(), int(bind.port), int(bind.port)
	var ip netip.Addr
	if opt.Advertise != "" {
		if g.advertise, err = parseEndpoint(opt.Advertise); err != nil {
			return fmt.Errorf("invalid advertised gossip address %q: %w", opt.Advertise, err)
		}
		g.config.AdvertisePort = int(g.advertise.port)
		ip, g.addressErr = g.resolveOwn(ctx)
	}
	if g.addressErr == nil {
		err = g.startAt(ip)
	} else {
		err = checkPort(netip.AddrPortFrom(ips[0], bind.port).String())
	}
	if err != nil {
		return fmt.Errorf("listen for gossip on %s: %w; choose another --gossip-addr or stop the process that uses it",
			opt.Addr, err)
	}
	return nil
}

// checkPort returns an error if gossip could not listen on an address.
func checkPort(address string) error {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return l.Close()
}

// resolveOwn returns the IP address to advertise. Of several, it prefers the one that is advertised
// already, then the listen address, and then one that is not on loopback.
func (g *Gossip) resolveOwn(ctx context.Context) (netip.Addr, error) {
	ips, err := g.lookup(ctx, g.advertise.host, lookupWait)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("this node's advertised name does not resolve yet: %w", err)
	}
	bound, _ := netip.ParseAddr(g.config.BindAddr)
	for _, preferred := range []netip.Addr{g.advertisedIP(), bound} {
		if slices.Contains(ips, preferred) {
			return preferred, nil
		}
	}
	i := slices.IndexFunc(ips, func(ip netip.Addr) bool { return !ip.IsLoopback() })
	return ips[max(i, 0)].WithZone(""), nil
}

// advertisedIP returns the zero value until the advertised name has resolved.
func (g *Gossip) advertisedIP() netip.Addr {
	address, _ := netip.ParseAddrPort(g.Address())
	return address.Addr()
}

// startAt starts a memberlist instance that advertises ip, or the listen address if ip is zero. It
// replaces a running instance, because memberlist cannot change its address. The new instance has
// another name, because the other nodes refuse a known name at a new address.
func (g *Gossip) startAt(ip netip.Addr) error {
	g.listMu.Lock()
	defer g.listMu.Unlock()
	if g.left {
		return nil
	}
	if g.list != nil {
		if err := errors.Join(g.list.Leave(moveLeaveTimeout), g.list.Shutdown()); err != nil {
			g.log.Debug("failed to leave gossip at the previous address", "error", err)
		}
		g.list = nil
		g.mu.Lock()
		g.generation++
		g.departures++
		clear(g.alive)
		g.mu.Unlock()
	}
	mc, d := *g.config, delegate{g, g.generation}
	mc.Delegate, mc.Events, mc.Conflict = d, d, d
	if d.instance > 0 {
		mc.Name += "#" + strconv.Itoa(d.instance)
	}
	if ip.IsValid() {
		mc.AdvertiseAddr = ip.String()
	}
	list, err := g.create(&mc)
	if err != nil {
		return err
	}
	g.list = list
	address := list.LocalNode().Address()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.address, g.addressErr = address, nil
	return nil
}

// Address returns the gossip address that this node advertises. Its host is an IP address once the
// advertised name has resolved.
func (g *Gossip) Address() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.address
}

// Err returns why the node does not take part in gossip yet, or nil if it does.
func (g *Gossip) Err() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.addressErr
}

// addressWatcher keeps gossip at the address of the node's advertised name. After a node has moved,
// DNS may return its previous address for a while.
type addressWatcher struct {
	gossip    *Gossip
	checked   time.Time
	failedLog ratelog.Limiter
}

// check resolves the advertised name if that is due, and moves gossip to its address.
func (w *addressWatcher) check(ctx context.Context) {
	g := w.gossip
	if g.advertise.host == "" || !g.view().alone() && time.Since(w.checked) < addressCheckInterval {
		return
	}
	w.checked = time.Now()
	ip, err := g.resolveOwn(ctx)
	if err == nil && ip == g.advertisedIP() && g.Err() == nil {
		return
	}
	if err == nil {
		if err = g.startAt(ip); err == nil {
			g.log.Info("advertising a new address", "name", g.advertise.host, "address", g.Address())
			return
		}
		err = fmt.Errorf("listen for gossip: %w", err)
	}
	if ctx.Err() != nil || g.current() != nil {
		return
	}
	g.mu.Lock()
	g.addressErr = err
	g.mu.Unlock()
	w.failedLog.Warn(g.log, "cannot advertise this node yet; retrying every second",
		"name", g.advertise.host, "error", err)
}
