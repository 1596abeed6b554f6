package amqp

import (
	"net"
	"testing"

	"github.com/warrenmq/warren/broker"
)

// An alarm may clear after a publish has found it active but before connection.blocked is sent. The
// client must not be left marked as blocked.
func TestClientIsNotLeftBlockedAfterAlarmClears(t *testing.T) {
	client, end := net.Pipe()
	defer client.Close()
	defer end.Close()
	b := broker.New(broker.Config{}) // no alarm is active, as if it had just cleared
	n := &connection{backend: directBackend{b}, out: broker.NewOutgoing(end, func() {})}
	n.peer.blockedNotify = true
	n.block(b.ShortOf())
	if n.blocked {
		t.Fatal("the client stays blocked after the alarm cleared")
	}
}
