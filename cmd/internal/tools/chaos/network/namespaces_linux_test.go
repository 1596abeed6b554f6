package network

import (
	"errors"
	"net"
	"testing"
	"time"
)

// namespaceSockets opens sockets in the nodes' namespaces.
type namespaceSockets struct{ *namespaces }

func (route namespaceSockets) listen(node int, address string) (l net.Listener, err error) {
	err = route.inside(node, func() (err error) { l, err = net.Listen("tcp", address); return err })
	return l, err
}

func (route namespaceSockets) dial(from int, address string) (c net.Conn, err error) {
	err = route.inside(from, func() (err error) { c, err = net.Dial("tcp", address); return err })
	return c, err
}

func TestNamespaces(t *testing.T) {
	n, err := openNamespaces(3)
	if errors.Is(err, errUnsupported) {
		t.Skip(err) // needs root
	}
	if err != nil {
		t.Fatal(err)
	}
	testNetwork(t, n, namespaceSockets{n.(*namespaces)})
}

func TestNamespacesDropPackets(t *testing.T) {
	opened, err := openNamespaces(2)
	if errors.Is(err, errUnsupported) {
		t.Skip(err) // needs root
	}
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close()
	n := opened.(*namespaces)
	if !n.CanLose() {
		t.Skip("needs nft")
	}
	var from net.Conn
	var to net.PacketConn
	if err := n.inside(1, func() (err error) { to, err = net.ListenPacket("udp", address(1)+":1000"); return err }); err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	if err := n.inside(0, func() (err error) { from, err = net.Dial("udp", address(1)+":1000"); return err }); err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	arrive := func() (count int) {
		for range 100 {
			if _, err := from.Write([]byte("x")); err != nil {
				t.Fatal(err)
			}
		}
		for {
			_ = to.SetReadDeadline(time.Now().Add(quietPeriod))
			if _, _, err := to.ReadFrom(make([]byte, 1)); err != nil {
				return count
			}
			count++
		}
	}
	if err := n.Slow(1, Impairment{Loss: 50}); err != nil {
		t.Fatal(err)
	}
	if got := arrive(); got < 20 || got > 80 { // six standard deviations
		t.Errorf("%d of 100 packets arrived, want about 50", got)
	}
	if err := n.Heal(); err != nil {
		t.Fatal(err)
	}
	if got := arrive(); got != 100 {
		t.Errorf("%d of 100 packets arrived after Heal, want all", got)
	}
}
