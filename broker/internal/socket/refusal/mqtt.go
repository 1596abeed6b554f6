package refusal

import (
	"bufio"
	"net"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// maxConnectBytes is the size of the largest CONNECT that the front end accepts.
const maxConnectBytes = 128 << 10

// MQTT answers a CONNECT with "not authorized", and a request for a WebSocket with status 403.
// Versions before 5 have no field for the reason.
func MQTT(c net.Conn, reason string) {
	_ = c.SetDeadline(time.Now().Add(timeout))
	in := bufio.NewReader(c)
	if first, _ := in.Peek(1); string(first) == "G" {
		refuseUpgrade(c, amqp091.NotAllowed, reason)
		return
	}
	var connect mqtt.Packet
	r := mqtt.NewReader(in, maxConnectBytes)
	if r.Next(&connect) != nil {
		return
	}
	reply := mqtt.Packet{Type: mqtt.Connack, Reason: mqtt.NotAuthorized}
	reply.Properties = reply.Properties.WithText(mqtt.ReasonString, reason)
	if limit, ok := connect.Properties.Uint(mqtt.MaximumPacketSize); ok && uint32(mqtt.Size(r.Version, &reply)) > limit {
		reply.Properties = nil
	}
	_, _ = c.Write(mqtt.Append(nil, r.Version, &reply))
}
