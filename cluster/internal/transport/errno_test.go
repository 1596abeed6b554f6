package transport

import (
	"errors"
	"net"
	"testing"

	"github.com/warrenmq/warren/cluster/loopback"
)

func TestPlatformSocketErrorsAreRecognized(t *testing.T) {
	free, err := loopback.Addresses(1)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := net.Dial("tcp", free[0]); !isConnRefused(err) || isConnReset(err) {
		t.Errorf("dial without a listener: %v, want a refusal", err)
	}
	l, err := net.Listen("tcp", free[0])
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := net.Dial("tcp", free[0])
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	peer, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(peer.(*net.TCPConn).SetLinger(0), peer.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Read(make([]byte, 1)); !isConnReset(err) || isConnRefused(err) {
		t.Errorf("read from an aborted connection: %v, want a reset", err)
	}
}
