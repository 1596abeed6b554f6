package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// Every connection to the Raft port starts with a handshake. The dialer sends a preface that
// identifies both ends, and the listener answers:
//
//	preface = "WRRN" version kind   length(2) hello
//	answer  = "WRRN" version status length(2) welcome
//
// hello and welcome are msgpack arrays, so their fields cannot change.
const (
	prefaceMagic     = "WRRN"
	prefaceVersion   = 1
	prefaceHeaderLen = 8
	maxPreface       = 4096 // maximum encoded size of hello or welcome, in bytes
)

// Kind identifies the purpose of a stream. Kinds from 16 on belong to the application, and are
// accepted only from cluster members.
type Kind uint8

// Stream kinds reserved for the cluster's own use.
const (
	KindRaft     Kind = 1 // hashicorp/raft RPCs
	KindRequest  Kind = 2 // one request and its reply
	firstAppKind Kind = 16
)

const (
	statusOK      = 0
	statusRefused = 1
)

// hello is the body of the handshake message that the dialing node sends.
type hello struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"` //nolint:unused // read by msgpack
	From     peer.WireMember
	To       string // the server ID that the dialer expects to reach
	Boot     [16]byte
}

// welcome is the body of the accepting node's reply in the handshake.
type welcome struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"` //nolint:unused // read by msgpack
	From     peer.WireMember
	Boot     [16]byte
	Reason   string // why the connection was refused
	Known    uint64 // the highest boot counter known for the dialer (rule 18)
}

var errPreface = errors.New("not a connection from a Warren node")

// writePreface writes one handshake message. tag is the stream kind in the dialer's message and the
// status in the reply.
func writePreface(w io.Writer, tag byte, body any) error {
	b, err := msgpack.Marshal(body)
	if err != nil {
		return err
	}
	if len(b) > maxPreface {
		return fmt.Errorf("preface of %d bytes exceeds %d", len(b), maxPreface)
	}
	out := make([]byte, 0, prefaceHeaderLen+len(b))
	out = append(out, prefaceMagic...)
	out = append(out, prefaceVersion, tag)
	out = binary.BigEndian.AppendUint16(out, uint16(len(b)))
	_, err = w.Write(append(out, b...))
	return err
}

// readPreface reads one handshake message and returns its tag. It never reads past the message, and
// validates the header before it allocates.
func readPreface(r io.Reader, body any) (tag byte, err error) {
	var head [prefaceHeaderLen]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, err
	}
	if string(head[:4]) != prefaceMagic {
		return 0, errPreface
	}
	if head[4] != prefaceVersion {
		return 0, fmt.Errorf("%w: preface version %d, but this node supports version %d",
			errPreface, head[4], prefaceVersion)
	}
	n := binary.BigEndian.Uint16(head[6:])
	if n > maxPreface {
		return 0, fmt.Errorf("%w: preface of %d bytes exceeds %d", errPreface, n, maxPreface)
	}
	b := make([]byte, n)
	if _, err := io.ReadFull(r, b); err != nil {
		return 0, err
	}
	if err := msgpack.Unmarshal(b, body); err != nil {
		return 0, fmt.Errorf("%w: %v", errPreface, err)
	}
	return head[5], nil
}
