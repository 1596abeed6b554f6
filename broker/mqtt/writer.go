package mqtt

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/protocol/mqtt"
)

const (
	largestPacket = 1 << 28 // about what a remaining length can express
	pieceBytes    = 256 << 10
)

// writer sends packets as a client has asked for them. Its fields are constant after CONNECT.
type writer struct {
	buffer    *connio.Outgoing
	version   mqtt.Version
	maxPacket int
	explains  bool // acknowledgements may have a reason string
}

func (w *writer) fits(p *mqtt.Packet) bool { return mqtt.Size(w.version, p) <= w.maxPacket }

// send retains only a payload above connio.LargeBody.
func (w *writer) send(p *mqtt.Packet) {
	if len(p.Payload) <= connio.LargeBody {
		w.buffer.Append(func(b []byte) []byte { return mqtt.Append(b, w.version, p) })
		return
	}
	w.sendLarge(*p)
}

func (w *writer) sendLarge(p mqtt.Packet) {
	body := [][]byte{p.Payload}
	p.Payload, p.Pending = nil, len(p.Payload)
	w.buffer.AppendLarge(connio.Large{Head: mqtt.Append(nil, w.version, &p), Body: body, PieceBytes: pieceBytes,
		AppendPiece: func(b, piece []byte, _ int) []byte { return append(b, piece...) }})
}

// explain sends a packet, with text as its reason string if the client accepts that.
func (w *writer) explain(p mqtt.Packet, text string) {
	if text != "" && (w.explains || p.Type == mqtt.Connack || p.Type == mqtt.Disconnect) {
		p.Properties = p.Properties.WithText(mqtt.ReasonString, strings.Map(printable, fmt.Sprintf("%.1000s", text)))
		if !w.fits(&p) {
			p.Properties = nil
		}
	}
	w.send(&p)
}

// printable replaces the characters for which a client may close its connection.
func printable(r rune) rune {
	if !unicode.IsGraphic(r) {
		return '?'
	}
	return r
}
