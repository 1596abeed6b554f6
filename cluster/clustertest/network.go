package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// Network connects named machines in memory. Addresses have the form "machine:port". It is safe for
// concurrent use.
type Network struct {
	mu        sync.Mutex // guards the fields below and all pipes
	listeners map[string]*listener
	cut       map[[2]string]bool
	delay     time.Duration
	jitter    time.Duration
	random    *rand.Rand // for jitter
	pipes     map[*pipe]struct{}
	next      int // last ephemeral port assigned
}

// NewNetwork returns a fully connected network with no latency.
func NewNetwork() *Network {
	return &Network{listeners: map[string]*listener{}, cut: map[[2]string]bool{}, pipes: map[*pipe]struct{}{}, next: 10000}
}

func pair(a, b string) [2]string {
	if a > b {
		a, b = b, a
	}
	return [2]string{a, b}
}

// Delay sets the one-way latency of all later writes.
func (n *Network) Delay(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delay = d
}

// Jitter varies the latency of each later write uniformly by up to d in either direction. The
// writes of a connection stay in order. With jitter, a dial also takes a round trip, as in TCP.
func (n *Network) Jitter(d time.Duration, seed uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.jitter, n.random = d, rand.New(rand.NewPCG(seed, 0))
}

// latency returns the one-way latency of the next write. The caller holds n.mu.
func (n *Network) latency() time.Duration {
	if n.jitter <= 0 {
		return n.delay
	}
	return n.delay - n.jitter + time.Duration(n.random.Int64N(int64(2*n.jitter)+1))
}

// Cut partitions two machines from each other. Existing connections stay open but deliver no data,
// and new dials time out.
func (n *Network) Cut(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[pair(a, b)] = true
}

// Heal removes all partitions and delivers the data that they held back.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cut)
	for p := range n.pipes {
		p.wake()
	}
}

// Isolate partitions a machine from each of the others.
func (n *Network) Isolate(machine string, others ...string) {
	for _, o := range others {
		if o != machine {
			n.Cut(machine, o)
		}
	}
}

// Kill simulates kill -9 on a machine. It closes the machine's listeners, so that dials are
// refused, and resets its connections.
func (n *Network) Kill(machine string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for a, l := range n.listeners {
		if l.machine == machine {
			delete(n.listeners, a)
			close(l.done)
		}
	}
	for p := range n.pipes {
		if p.from == machine {
			p.closeWrite(syscall.ECONNRESET)
		}
		if p.to == machine {
			p.closeRead(syscall.ECONNRESET)
		}
	}
}

// Break resets all connections between two machines, as a router does when it loses its connection
// table. New connections still succeed.
func (n *Network) Break(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for p := range n.pipes {
		if pair(p.from, p.to) == pair(a, b) {
			p.closeWrite(syscall.ECONNRESET)
		}
	}
}

func (n *Network) isCut(a, b string) bool { return n.cut[pair(a, b)] }

// Machine returns the named machine's access to the network, which implements cluster.Network.
func (n *Network) Machine(name string) *Machine { return &Machine{n, name} }

// Machine listens and dials on a Network as one named host.
type Machine struct {
	n    *Network
	name string
}

type addr string

func (addr) Network() string  { return "memory" }
func (a addr) String() string { return string(a) }

// Listen listens on a port of this machine. The host part of the address is ignored.
func (m *Machine) Listen(address string) (net.Listener, error) {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	m.n.mu.Lock()
	defer m.n.mu.Unlock()
	if port == "0" {
		m.n.next++
		port = fmt.Sprint(m.n.next)
	}
	a := m.name + ":" + port
	if m.n.listeners[a] != nil {
		return nil, fmt.Errorf("listen on %s: %w", a, syscall.EADDRINUSE)
	}
	l := &listener{n: m.n, machine: m.name, address: a, queue: make(chan net.Conn, 128), done: make(chan struct{})}
	m.n.listeners[a] = l
	return l, nil
}

// Dial connects to a listener. It fails immediately with ECONNREFUSED if there is none. Across a
// partition it fails with ETIMEDOUT after 10 s, or earlier if ctx ends.
func (m *Machine) Dial(ctx context.Context, address string) (net.Conn, error) {
	to, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	fail := func(err error) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: "memory", Addr: addr(address), Err: os.NewSyscallError("connect", err)}
	}
	m.n.mu.Lock()
	if m.n.jitter > 0 {
		roundTrip := m.n.latency() + m.n.latency()
		m.n.mu.Unlock()
		select {
		case <-ctx.Done():
			return fail(syscall.ETIMEDOUT)
		case <-time.After(roundTrip):
		}
		m.n.mu.Lock()
	}
	if m.n.isCut(m.name, to) {
		m.n.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-time.After(10 * time.Second):
		}
		return fail(syscall.ETIMEDOUT)
	}
	defer m.n.mu.Unlock()
	l := m.n.listeners[address]
	if l == nil {
		return fail(syscall.ECONNREFUSED)
	}
	m.n.next++
	mine := fmt.Sprintf("%s:%d", m.name, m.n.next)
	there, back := m.n.newPipe(m.name, to), m.n.newPipe(to, m.name)
	select {
	case l.queue <- &conn{in: there, out: back, local: addr(address), remote: addr(mine)}:
	default:
		return fail(syscall.ECONNREFUSED)
	}
	return &conn{in: back, out: there, local: addr(mine), remote: addr(address)}, nil
}

type listener struct {
	n       *Network
	machine string
	address string
	queue   chan net.Conn
	done    chan struct{} // closed under n.mu on removal from n.listeners
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case <-l.done:
		return nil, net.ErrClosed
	default:
	}
	select {
	case c := <-l.queue:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.n.mu.Lock()
	if l.n.listeners[l.address] == l {
		delete(l.n.listeners, l.address)
		close(l.done)
	}
	l.n.mu.Unlock()
	for {
		select {
		case c := <-l.queue:
			_ = c.Close()
		default:
			return nil
		}
	}
}

func (l *listener) Addr() net.Addr { return addr(l.address) }
