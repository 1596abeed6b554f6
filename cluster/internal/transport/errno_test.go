package transport

import (
	"errors"
	"net"
	"testing"

	"github.com/warrenmq/warren/cluster/loopback"
)

func TestPlatformSocketErrorsAreRecognized(t *testing.T) {
	free, err := loopback.Addresses(1)
	must(t, err)
	if _, err := net.Dial("tcp", free[0]); !isConnRefused(err) || isConnReset(err) {
		t.Errorf("dial without a listener: %v, want a refusal", err)
	}
	l, err := net.Listen("tcp", free[0])
	must(t, err)
	defer l.Close()
	c, err := net.Dial("tcp", free[0])
	must(t, err)
	defer c.Close()
	peer, err := l.Accept()
	must(t, err)
	must(t, errors.Join(peer.(*net.TCPConn).SetLinger(0), peer.Close()))
	if _, err := c.Read(make([]byte, 1)); !isConnReset(err) || isConnRefused(err) {
		t.Errorf("read from an aborted connection: %v, want a reset", err)
	}
}
