package gossip

import (
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/cluster/connlimit"
)

// memberlist can authenticate a stream only after reading all of it. It limits the time for that,
// and these constants limit the memory.
const (
	maxStreams = 32
	// maxStreamBytes is enough for the state of more than a thousand nodes.
	maxStreamBytes = 1 << 20
)

// bindAttempts is how often a free port is sought, because the one that the kernel picks for TCP
// may be in use for UDP.
const bindAttempts = 10

// listener is memberlist's network transport with limits on inbound streams. It guards all that it
// receives against encryption version 0.
type listener struct {
	*memberlist.NetTransport
	admit   func(from net.Addr) bool                    // nil admits all
	route   func(memberlist.Address) memberlist.Address // set before memberlist uses the listener
	open    *connlimit.Set
	streams chan net.Conn
	packets chan *memberlist.Packet
	stop    chan struct{}
	done    sync.WaitGroup
	once    sync.Once
}

// listen binds the address in mc. If its port is 0, listen stores the chosen one.
func listen(mc *memberlist.Config, admit func(net.Addr) bool) (*listener, error) {
	config := &memberlist.NetTransportConfig{BindAddrs: []string{mc.BindAddr}, BindPort: mc.BindPort, Logger: mc.Logger}
	t, err := memberlist.NewNetTransport(config)
	for try := 1; err != nil && mc.BindPort == 0 && try < bindAttempts; try++ {
		t, err = memberlist.NewNetTransport(config)
	}
	if err != nil {
		return nil, err
	}
	if mc.BindPort == 0 {
		mc.BindPort, mc.AdvertisePort = t.GetAutoBindPort(), t.GetAutoBindPort()
	}
	l := &listener{NetTransport: t, admit: admit, open: connlimit.New(maxStreams), streams: make(chan net.Conn),
		packets: make(chan *memberlist.Packet), stop: make(chan struct{})}
	l.done.Go(l.forwardStreams)
	l.done.Go(l.forwardPackets)
	return l, nil
}

func (l *listener) forwardStreams() {
	for {
		select {
		case c := <-l.NetTransport.StreamCh():
			if l.admit != nil && !l.admit(c.RemoteAddr()) {
				_ = c.Close()
				continue
			}
			l.open.Add(c)
			guarded := &guardedStream{Conn: c, start: len(labelHeader)}
			select {
			case l.streams <- &stream{Conn: c, limited: io.LimitReader(guarded, maxStreamBytes), open: l.open}:
			case <-l.stop:
				_ = c.Close()
			}
		case <-l.stop:
			return
		}
	}
}

func (l *listener) forwardPackets() {
	for {
		select {
		case p := <-l.NetTransport.PacketCh():
			if l.admit != nil && !l.admit(p.From) {
				continue
			}
			p.Buf = guardPacket(p.Buf)
			select {
			case l.packets <- p:
			case <-l.stop:
			}
		case <-l.stop:
			return
		}
	}
}

// PacketCh returns the inbound packets.
func (l *listener) PacketCh() <-chan *memberlist.Packet { return l.packets }

// WriteToAddress sends a packet to another node.
func (l *listener) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return l.NetTransport.WriteToAddress(b, l.route(a))
}

// DialTimeout opens a stream to another node.
func (l *listener) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	return l.DialAddressTimeout(memberlist.Address{Addr: address}, timeout)
}

// DialAddressTimeout opens a stream to another node.
func (l *listener) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	c, err := l.NetTransport.DialAddressTimeout(l.route(a), timeout)
	if err != nil {
		return nil, err
	}
	return &guardedStream{Conn: c}, nil
}

// StreamCh returns the inbound streams.
func (l *listener) StreamCh() <-chan net.Conn { return l.streams }

// Shutdown closes the sockets. It may be called more than once.
func (l *listener) Shutdown() (err error) {
	l.once.Do(func() {
		err = l.NetTransport.Shutdown() // waits for its last stream to be received
		close(l.stop)
		l.done.Wait()
	})
	return err
}

// stream is an inbound connection that ends after maxStreamBytes.
type stream struct {
	net.Conn
	limited io.Reader
	open    *connlimit.Set
}

func (s *stream) Read(b []byte) (int, error) { return s.limited.Read(b) }

func (s *stream) Close() error {
	s.open.Remove(s.Conn)
	return s.Conn.Close()
}
