package relay

import (
	"context"
	"io"
	"net"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

const headerSize = len(amqp091.ProtocolHeader)

// oldHeader is the AMQP 0-9 protocol header, which some 0-9-1 clients send.
const oldHeader = "AMQP\x01\x01\x00\x09"

func isSupportedHeader(header []byte) bool {
	return string(header) == string(amqp091.ProtocolHeader[:]) || string(header) == oldHeader
}

// serverVersion is announced while rejecting a client, because some clients require a version
// number that they can parse.
const serverVersion = "4.1.0"

// Limits on a client's input while it is being rejected.
const (
	maxRejectionBytes  = 16 << 10 // per frame
	maxRejectionFrames = 16
)

// forcedClose encodes a connection.close frame with code 320, which tells the client to reconnect.
func forcedClose(reason string) []byte {
	m := amqp091.ConnectionClose{ReplyCode: uint16(amqp091.ConnectionForced), ReplyText: amqp091.ShortText("CONNECTION_FORCED - " + reason)}
	return m.AppendFrame(nil, 0)
}

// rejectClient closes the connection of a client that has sent its protocol header but cannot be
// relayed. Clients report a close reason only after they have sent connection.open, so rejectClient
// runs the handshake up to that point.
func rejectClient(ctx context.Context, c net.Conn, reason string) {
	_ = c.SetDeadline(time.Now().Add(handshakeTimeout))
	defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Now().Add(lingerTimeout)) })()
	properties, err := amqp091.AppendMap(nil, amqp091.Map{"product": "Warren", "version": serverVersion, "capabilities": amqp091.Map{}})
	if err != nil {
		return
	}
	start := amqp091.ConnectionStart{VersionMinor: 9, ServerProperties: properties, Mechanisms: "PLAIN AMQPLAIN", Locales: "en_US"}
	if _, err := c.Write(start.AppendFrame(nil, 0)); err != nil {
		return
	}
	r := amqp091.NewReader(c, maxRejectionBytes)
	for range maxRejectionFrames {
		reply, last, err := nextRejectionReply(r, reason)
		if err != nil {
			return
		}
		if _, err := c.Write(reply); err != nil {
			return
		}
		if last {
			break
		}
	}
	_ = closeWrite(c)
	_ = c.SetReadDeadline(time.Now().Add(lingerTimeout))
	_, _ = io.Copy(io.Discard, c)
}

// nextRejectionReply reads one handshake frame and returns the reply, if any. last is true if the
// handshake ends with this reply.
func nextRejectionReply(r *amqp091.Reader, reason string) (reply []byte, last bool, err error) {
	f, err := r.Next()
	if err != nil || f.Type != amqp091.FrameMethod {
		return nil, false, err
	}
	payload, err := r.Payload()
	if err != nil {
		return nil, false, err
	}
	id, _, err := amqp091.SplitMethod(payload)
	switch id {
	case amqp091.ConnectionStartOkID:
		m := amqp091.ConnectionTune{ChannelMax: 2047, FrameMax: 128 << 10, Heartbeat: 60}
		return m.AppendFrame(nil, 0), false, err
	case amqp091.ConnectionOpenID:
		return forcedClose(reason), true, err
	case amqp091.ConnectionCloseID:
		return new(amqp091.ConnectionCloseOk).AppendFrame(nil, 0), true, err
	}
	return nil, false, err
}
