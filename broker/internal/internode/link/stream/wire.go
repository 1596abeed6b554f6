package stream

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// errProtocol reports bytes that no correct peer sends.
var errProtocol = errors.New("stream protocol violation")

// frameKind is the first byte of a frame. The numbers are part of the protocol.
type frameKind byte

const (
	frameMessage frameKind = 1 // a small message of size bytes, which follow
	frameLarge   frameKind = 2 // announces a large message of size bytes
	framePiece   frameKind = 3 // the next size bytes of the lane's large message, which follow
	frameAck     frameKind = 4 // the lane field holds the number of bytes received; a size of 1 asks for one in reply
	frameClose   frameKind = 5 // the sender has ended the stream
)

// headerSize is the length of a frame's kind, lane and size.
const headerSize = 1 + 8 + 4

func appendHeader(b []byte, kind frameKind, lane uint64, size int) []byte {
	b = binary.BigEndian.AppendUint64(append(b, byte(kind)), lane)
	return binary.BigEndian.AppendUint32(b, uint32(size))
}

func parseHeader(b []byte) (kind frameKind, lane uint64, size uint32) {
	return frameKind(b[0]), binary.BigEndian.Uint64(b[1:]), binary.BigEndian.Uint32(b[9:])
}

// version is the protocol version. Every version must keep the layout of a greeting, so that a node
// can refuse one that it does not know.
const version = 1

// intent says what a greeting asks or answers. The numbers are part of the protocol.
type intent byte

const (
	intentOpen     intent = 1 // the dialer has not completed a handshake for this stream
	intentContinue intent = 2 // the dialer has, so the acceptor must still have the stream
	intentAccept   intent = 3
	intentRefuse   intent = 4
)

// greeting is the handshake message. The dialer sends one, and the acceptor answers with one.
type greeting struct {
	version  byte
	intent   intent
	id       ID
	attempt  uint64 // numbers the dialer's connections, so that a delayed one cannot replace a newer one
	received uint64 // bytes of the stream that the sender of the greeting has
}

const greetingSize = 2 + 5*8

func (g greeting) write(w io.Writer) error {
	b := append(make([]byte, 0, greetingSize), g.version, byte(g.intent))
	for _, n := range [...]uint64{g.id.Term, g.id.Fence, g.id.Serial, g.attempt, g.received} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	_, err := w.Write(b)
	return err
}

func readGreeting(r io.Reader) (greeting, error) {
	var b [greetingSize]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return greeting{}, fmt.Errorf("read the stream handshake: %w", err)
	}
	g := greeting{version: b[0], intent: intent(b[1])}
	for i, n := range [...]*uint64{&g.id.Term, &g.id.Fence, &g.id.Serial, &g.attempt, &g.received} {
		*n = binary.BigEndian.Uint64(b[2+8*i:])
	}
	return g, nil
}
