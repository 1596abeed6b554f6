package refusal

import (
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// NotUpgraded is the reason for refusing AMQP 1.0 below its feature level.
const NotUpgraded = "AMQP 1.0 needs a higher feature level than this node has reached; " +
	"upgrade every node and unset --max-feature-level, or wait until this node has caught up"

// closeAMQP10 runs the rest of the handshake without checking the credentials, and sends a close.
func closeAMQP10(c net.Conn, code amqp091.Code, reason string) bool {
	condition := amqp10.NotAllowed
	if code == amqp091.ConnectionForced {
		condition = amqp10.ConnectionForced
	}
	r := amqp10.NewReader(c, maxFrameBytes)
	send := func(b []byte, v amqp10.Value) bool {
		_, err := c.Write(amqp10.AppendValueFrame(b, 0, v))
		return err == nil
	}
	frame := func() bool { _, err := r.Next(); return err == nil }
	header := func() bool { _, err := r.Header(); return err == nil }
	name := amqp10.Symbol.Text
	mechanisms := amqp10.Symbol.Array(name("PLAIN"), name("ANONYMOUS"), name("EXTERNAL"))
	return send([]byte(amqp10.SASLHeader), amqp10.TypeSASLMechanisms.Of(mechanisms)) && frame() &&
		send(nil, amqp10.TypeSASLOutcome.Of(amqp10.Ubyte.Number(0))) && header() &&
		send([]byte(amqp10.ProtocolHeader), amqp10.Append(nil, &amqp10.Open{ContainerID: "warren"})) && frame() &&
		send(nil, amqp10.TypeClose.Of(amqp10.Append(nil, amqp10.Errorf(condition, "%s", reason))))
}

// refuseUpgrade answers a request for a WebSocket.
func refuseUpgrade(w io.Writer, code amqp091.Code, reason string) bool {
	status := http.StatusForbidden
	if code == amqp091.ConnectionForced {
		status = http.StatusServiceUnavailable
	}
	_, err := fmt.Fprintf(w, "HTTP/1.1 %d %s\r\nConnection: close\r\nContent-Type: text/plain\r\nContent-Length: %d\r\n\r\n%s",
		status, http.StatusText(status), len(reason), reason)
	return err == nil
}
