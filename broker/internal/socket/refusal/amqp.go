package refusal

import (
	"context"
	"net"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/broker/internal/socket/preface"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// serverVersion is announced while rejecting a client, because some clients require a version
// number that they can parse.
const serverVersion = "4.1.0"

// Limits on a client while it is being refused.
const (
	maxFrameBytes = 64 << 10 // fits a login with a 32 KiB token
	maxFrames     = 16
	timeout       = 10 * time.Second
	lingerTimeout = 2 * time.Second // for closing its side after the last frame
)

// AMQPClose encodes a connection.close frame.
func AMQPClose(code amqp091.Code, reason string) []byte {
	text := amqp091.Errorf(code, 0, "%s", reason).ReplyText()
	m := amqp091.ConnectionClose{ReplyCode: uint16(code), ReplyText: text}
	return m.AppendFrame(nil, 0)
}

// AMQP refuses a client that has sent nothing yet with code 530 (NOT_ALLOWED). A client of another
// protocol is sent the AMQP protocol header.
func AMQP(c net.Conn, reason string) {
	_ = c.SetDeadline(time.Now().Add(timeout))
	switch p, _, err := preface.Read(c); {
	case err != nil:
	case p == preface.Unknown:
		_, _ = c.Write(amqp091.ProtocolHeader[:])
	default:
		refuse(c, p, amqp091.NotAllowed, reason)
	}
}

// AMQPAfterHeader refuses a client whose preface has been read, and waits for it to close its side.
// The end of ctx shortens the wait.
func AMQPAfterHeader(ctx context.Context, c net.Conn, p preface.Protocol, code amqp091.Code, reason string) {
	_ = c.SetDeadline(time.Now().Add(timeout))
	defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Now().Add(lingerTimeout)) })()
	if refuse(c, p, code, reason) {
		netio.Linger(c, lingerTimeout)
	}
}

// refuse sends the reason in the client's protocol. It returns false if the client failed.
func refuse(c net.Conn, p preface.Protocol, code amqp091.Code, reason string) bool {
	switch p {
	case preface.AMQP10:
		return closeAMQP10(c, code, reason)
	case preface.WebSocket:
		return refuseUpgrade(c, code, reason)
	}
	return closeAtOpen(c, AMQPClose(code, reason))
}

// closeAtOpen runs the handshake up to connection.open and answers that with closeFrame, because
// clients report a close reason only from that point. It returns false if the client failed.
func closeAtOpen(c net.Conn, closeFrame []byte) bool {
	properties, err := amqp091.AppendMap(nil,
		amqp091.Map{"product": "Warren", "version": serverVersion, "capabilities": amqp091.Map{}})
	if err != nil {
		return false
	}
	start := amqp091.ConnectionStart{VersionMinor: 9, ServerProperties: properties,
		Mechanisms: "PLAIN AMQPLAIN EXTERNAL", Locales: "en_US"}
	if _, err := c.Write(start.AppendFrame(nil, 0)); err != nil {
		return false
	}
	r := amqp091.NewReader(c, maxFrameBytes)
	for range maxFrames {
		reply, last, err := nextReply(r, closeFrame)
		if err != nil {
			return false
		}
		if _, err := c.Write(reply); err != nil {
			return false
		}
		if last {
			break
		}
	}
	return true
}

// nextReply reads one handshake frame and returns the reply, if any. last is true if the handshake
// ends with this reply.
func nextReply(r *amqp091.Reader, closeFrame []byte) (reply []byte, last bool, err error) {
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
		return closeFrame, true, err
	case amqp091.ConnectionCloseID:
		return new(amqp091.ConnectionCloseOk).AppendFrame(nil, 0), true, err
	}
	return nil, false, err
}
