package amqp

import (
	"net"
	"testing"

	"github.com/warrenmq/warren/broker"
)

// An alarm may clear between the reader's check in publish and its call of block. The client must
// not be left marked as blocked.
func TestClientIsNotLeftBlockedAfterAlarmClears(t *testing.T) {
	client, end := net.Pipe()
	defer client.Close()
	defer end.Close()
	b := broker.New(broker.Config{}) // no alarm, so watch would be waiting for the next change
	n := &connection{server: &Server{broker: b}, out: broker.NewOutgoing(end, func() {})}
	n.peer.blockedNotify = true
	n.block(b.ShortOf())
	if n.blocked {
		t.Fatal("the client stays blocked after the alarm cleared")
	}
}
