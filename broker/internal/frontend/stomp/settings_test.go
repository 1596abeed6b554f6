package stomp_test

import (
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/warrenmq/warren/broker/server"
)

func TestBinaryWebSocketMessages(t *testing.T) {
	run(t, func(c *cluster) {
		ws, err := c.upgrade(c.Followers()[0].STOMPAddr(), websocket.DialOptions{})
		c.ok(err)
		defer ws.CloseNow()
		c.ok(ws.Write(c.Context(), websocket.MessageText, []byte(encode(hello("heart-beat:0,1000")))))
		for range 2 { // CONNECTED and a heartbeat
			kind, _, err := ws.Read(c.Context())
			c.ok(err)
			equal(c, kind, websocket.MessageBinary)
		}
	}, func(c *server.Config) { c.STOMP.BinaryWebSocket = true })
}

func TestMaxFrameSize(t *testing.T) {
	run(t, func(c *cluster) {
		c.connect().send("SEND >q receipt:1|"+strings.Repeat("x", 900), "SEND >q receipt:2|"+strings.Repeat("x", 990)).
			expect("RECEIPT 1, ERROR 2 Message too large, closed")
	}, func(c *server.Config) { c.STOMP.MaxFrame = 1000 })
}
