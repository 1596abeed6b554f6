package stomp

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/internal/frontend/stomp/frame"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/socket/websocket"
)

// writer sends frames. Over WebSocket, each frame is one message, and is text if possible, because
// stomp.js 2 reads nothing else correctly. It is safe for concurrent use.
type writer struct {
	out       *connio.Outgoing
	webSocket bool
	binary    bool // no WebSocket message is text
}

// send writes the frame whose command and headers head appends. It retains only a body above
// connio.LargeBody.
func (w writer) send(head func([]byte) []byte, body []byte) {
	if len(body) > connio.LargeBody {
		w.out.AppendLarge(connio.Large{Head: w.appendHead(nil, head, body), Body: [][]byte{body}, Tail: []byte(frame.End),
			PieceBytes: partBytes, AppendPiece: func(b, piece []byte, _ int) []byte { return append(b, piece...) }})
		return
	}
	w.out.Append(func(b []byte) []byte { return append(append(w.appendHead(b, head, body), body...), frame.End...) })
}

func (w writer) appendHead(b []byte, head func([]byte) []byte, body []byte) []byte {
	start := len(b)
	b = append(head(b), '\n')
	if w.webSocket {
		b = websocket.Mark(b, start, len(body)+len(frame.End), !w.binary && utf8.Valid(b[start:]) && utf8.Valid(body))
	}
	return b
}

func (w writer) sendHeartbeat() {
	w.out.Append(func(b []byte) []byte {
		if w.webSocket {
			b = websocket.Mark(b, len(b), 1, !w.binary)
		}
		return append(b, '\n')
	})
}

func (w writer) sendReceipt(a answer) {
	w.send(func(b []byte) []byte {
		b = frame.AppendHeader(append(b, "RECEIPT\n"...), a.receipt.Name, a.receipt.Value)
		if a.cancellation {
			b = frame.AppendHeader(b, "x-delay-cancelled", strconv.FormatBool(a.cancelled))
		}
		return b
	}, nil)
}

func (w writer) sendError(r *refusal) {
	body := []byte(strings.ToValidUTF8(strings.ReplaceAll(r.detail, "\x00", "\uFFFD"), "\uFFFD"))
	w.send(func(b []byte) []byte {
		b = frame.AppendHeader(append(b, "ERROR\n"...), "message", r.summary)
		b = append(b, "content-type:text/plain\nversion:"+versions+"\n"...)
		if r.about.Name != "" {
			b = frame.AppendHeader(b, r.about.Name, r.about.Value)
		}
		return frame.AppendNumber(b, "content-length", int64(len(body)))
	}, body)
}
