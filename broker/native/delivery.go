package native

import (
	"fmt"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/protocol/native"
)

// Upper bounds on the bytes that a frame needs in addition to its strings, properties and body.
const (
	deliveryOverhead = 128 // deliver frames, get responses and return frames
	partOverhead     = 64  // body part frames
)

// sendDelivery appends a delivery to the write buffer.
func (n *connection) sendDelivery(d *broker.Delivery) {
	f := native.Deliver{Head: native.Head{Channel: d.Channel}, Delivery: delivery(d)}
	n.deliver(f.Head, &f.Delivery, func(b []byte) []byte { return native.AppendDeliver(b, &f) })
}

func delivery(d *broker.Delivery) native.Delivery {
	return native.Delivery{ConsumerTag: d.ConsumerTag, DeliveryTag: d.Tag, Redelivered: d.Redelivered, Exchange: d.Message.Exchange,
		RoutingKey: d.Message.RoutingKey, Queue: d.Queue, Properties: reserved.Strip(d.Message.Properties),
		Body: d.Message.Body, ID: d.Message.ID, Attempt: d.Message.DeliveryCount + 1, Ticket: d.Ticket()}
}

// deliver writes a delivery frame, preceded by the body in parts if it does not fit in that frame.
// If the message exceeds the client's frame size even without its body, the connection closes and
// the message is requeued for other clients.
func (n *connection) deliver(head native.Head, d *native.Delivery, frame func([]byte) []byte) {
	metadataBytes := len(d.ConsumerTag) + len(d.Exchange) + len(d.RoutingKey) + len(d.Queue) + len(d.Properties)
	if metadataBytes+deliveryOverhead > n.frameMax {
		n.closeOversized(fmt.Sprintf("a message in queue '%s' has %d bytes of properties", clip(d.Queue), len(d.Properties)))
		return
	}
	if body := d.Body; len(body) > connio.LargeBody {
		d.Body, d.Upload = nil, n.nextUpload()
		n.Out.AppendLarge(connio.Large{Body: [][]byte{body}, Tail: frame(nil), PieceBytes: n.partBytes(),
			AppendPiece: partEncoder(head.Channel, d.Upload, len(body))})
		return
	}
	n.Out.Append(func(b []byte) []byte { return frame(n.appendBodyParts(b, head, metadataBytes, &d.Body, &d.Upload)) })
}

// sendReturn returns an unroutable mandatory message to its publisher. A body that was uploaded in
// parts is not sent back, because the publisher still has it.
func (n *connection) sendReturn(f *native.Return) {
	f.Code, f.Text = native.NoRoute, "NO_ROUTE"
	metadataBytes := len(f.Exchange) + len(f.RoutingKey) + len(f.Properties)
	if metadataBytes+deliveryOverhead > n.frameMax {
		n.closeOversized(fmt.Sprintf("a returned message has %d bytes of properties", len(f.Properties)))
		return
	}
	n.Out.Append(func(b []byte) []byte {
		return native.Append(n.appendBodyParts(b, f.Head, metadataBytes, &f.Body, &f.Upload), f)
	})
}

// appendBodyParts handles a body that does not fit in one frame together with metadataBytes of
// other fields. It appends the body to b as a series of body part frames, sets *body to nil and
// stores the number that identifies the parts in *upload. It does nothing if the body fits.
func (n *connection) appendBodyParts(b []byte, head native.Head, metadataBytes int, body *[]byte, upload *uint64) []byte {
	whole := *body
	if len(whole) <= min(native.MaxInlineBody, n.frameMax-metadataBytes-deliveryOverhead) {
		return b
	}
	*body, *upload = nil, n.nextUpload()
	size, appendPart := n.partBytes(), partEncoder(head.Channel, *upload, len(whole))
	for at := 0; at < len(whole); at += size {
		b = appendPart(b, whole[at:min(at+size, len(whole))], at)
	}
	return b
}

// nextUpload numbers a body that is sent in parts. The top bit keeps the number distinct from those
// that the client assigns.
func (n *connection) nextUpload() uint64 { return 1<<63 | n.uploads.Add(1) }

// partBytes returns how many bytes of a body fit in one body part frame.
func (n *connection) partBytes() int { return min(native.PartBytes, n.frameMax-partOverhead) }

// partEncoder returns a function that appends the frame for one part of a body of total bytes.
func partEncoder(channel uint32, upload uint64, total int) func(b, part []byte, offset int) []byte {
	return func(b, part []byte, offset int) []byte {
		return native.Append(b, &native.BodyPart{Head: native.Head{Channel: channel}, Upload: upload,
			Offset: uint64(offset), Total: uint64(total), Bytes: part})
	}
}

func (n *connection) closeOversized(what string) {
	n.send(&native.Reply{Code: native.FrameError, Of: native.TypeDeliver,
		Message: fmt.Sprintf("FRAME_ERROR - %s, which does not fit the negotiated frame size of %d bytes; request "+
			"a larger frame size in hello", what, n.frameMax)})
	n.Out.Close()
}
