package cli

import (
	"net"
	"testing"
)

// TestClientsLeaveANodeFilesToOpen: without any it could write no log, and would end.
func TestClientsLeaveANodeFilesToOpen(t *testing.T) {
	t.Setenv(openFiles, "256")
	p := startNode(t, anyPorts(t.TempDir())...)
	for range 400 {
		c, err := net.Dial("tcp", p.amqp)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	warren(t, "", "health", "--live", "--http", p.http)
	warren(t, "", "declare", "queue", "q", "--servers", p.native) // who says nothing makes room
	if status := p.stop(); status != 0 {
		t.Error("status", status)
	}
}
