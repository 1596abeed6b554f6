package cli

import (
	"net"
	"testing"
)

// A node must reserve file descriptors for itself, or it could not write its log and would exit.
func TestConnectionsCannotExhaustFileDescriptors(t *testing.T) {
	t.Setenv(openFiles, "256")
	p := startNode(t, anyPorts(t.TempDir())...)
	for range 400 {
		c, err := net.Dial("tcp", p.amqp)
		must(t, err)
		defer c.Close()
	}
	warren(t, "", "health", "--live", "--http", p.http)
	// The command can connect because the node closes idle connections that have not completed
	// their handshake.
	warren(t, "", "declare", "queue", "q", "--servers", p.native)
	if status := p.stop(); status != 0 {
		t.Error("status", status)
	}
}
