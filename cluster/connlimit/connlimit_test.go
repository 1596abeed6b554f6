package connlimit

import (
	"io"
	"net"
	"testing"
	"time"
)

func TestOldestConnectionIsClosedAtLimit(t *testing.T) {
	s := New(2)
	var remotes []net.Conn
	add := func() (closed bool) {
		local, remote := net.Pipe()
		remotes = append(remotes, remote)
		t.Cleanup(func() { _, _ = local.Close(), remote.Close() })
		return s.Add(local)
	}
	client, identified := net.Pipe()
	defer client.Close()
	defer identified.Close()
	s.Add(identified)
	s.Remove(identified)
	s.Remove(identified)
	if first, second, third := add(), add(), add(); first || second || !third {
		t.Error("want only the third Add to close a connection: removed connections must not count")
	}
	for i, c := range remotes {
		_ = c.SetReadDeadline(time.Now())
		if _, err := c.Read(make([]byte, 1)); (err == io.EOF) != (i == 0) {
			t.Errorf("connection %d: got read error %v, want EOF on the oldest only", i, err)
		}
	}
}
