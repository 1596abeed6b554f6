package broker

import (
	"net"
	"testing"
)

func TestPreHandshakeConnectionIsEvicted(t *testing.T) {
	b := New(Config{MaxSockets: 2})
	here, there := net.Pipe()
	defer here.Close()
	defer there.Close()
	if first, second, third := b.Enter(1), b.Enter(1), b.Enter(1); !first || !second || third {
		t.Fatal("Enter did not admit exactly two sockets")
	}
	b.Await(here)
	if !b.Enter(1) {
		t.Error("a pre-handshake connection kept a new client out")
	}
	if _, err := there.Write([]byte{1}); err == nil {
		t.Error("the pre-handshake connection is still open")
	}
	b.Greeted(here)
	b.Leave(3)
	if n := b.sockets.Load(); n != 0 {
		t.Errorf("got %d sockets, want 0", n)
	}
}
