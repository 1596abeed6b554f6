package amqp

import (
	"net"
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/frontend"
)

// SharedBroker returns a broker that serves clients. The external tests set it, because this package
// cannot import a node.
var SharedBroker func(testing.TB) *broker.Broker

// withChannel runs test as the reader of a connection on which channel 1 is open.
func withChannel(t *testing.T, test func(n *connection, c *channel)) {
	b := SharedBroker(t)
	id, refused := b.Authenticate(t.Context(), auth.Login{User: "guest", Secret: "guest", Peer: "127.0.0.1:1"})
	if refused != nil {
		t.Fatal(refused)
	}
	client, socket := net.Pipe()
	s := NewServer(b, Config{})
	frontend.NewServer(frontend.Options{Broker: b, Logger: s.log}, func(c *frontend.Conn) {
		defer client.Close()
		n := newConnection(s, c)
		var err error
		if n.session, err = c.Open(id, broker.Client{}, "/", n); err != nil {
			t.Fatal(err)
		}
		n.channelMax = 1
		if err := n.openChannel(1); err != nil {
			t.Fatal(err)
		}
		test(n, n.findChannel(1))
	}).ServeConn(socket, nil)
}
