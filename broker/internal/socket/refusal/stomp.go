package refusal

import (
	"bufio"
	"fmt"
	"net"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// STOMP answers the first frame with ERROR, and a request for a WebSocket with status 403.
func STOMP(c net.Conn, reason string) {
	_ = c.SetDeadline(time.Now().Add(timeout))
	if first, _ := bufio.NewReader(c).Peek(1); string(first) == "G" {
		refuseUpgrade(c, amqp091.NotAllowed, reason)
	} else {
		_, _ = c.Write(STOMPError(reason))
	}
}

// STOMPError encodes the ERROR frame that refuses a connection.
func STOMPError(reason string) []byte {
	return fmt.Appendf(nil, "ERROR\nmessage:Bad CONNECT\ncontent-type:text/plain\ncontent-length:%d\n\n%s\x00\n", len(reason), reason)
}
