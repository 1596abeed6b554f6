package cluster

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/vmihailenco/msgpack/v5"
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

// Stream kinds reserved for the cluster's own use.
const (
	streamRaft    StreamKind = 1 // hashicorp/raft RPCs
	streamRequest StreamKind = 2 // one request and its reply
	firstAppKind  StreamKind = 16
)

const (
	statusOK      = 0
	statusRefused = 1
)

type hello struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"` //nolint:unused // read by msgpack
	From     wireMember
	To       string // the server ID that the dialer expects to reach
	Boot     [16]byte
}

type welcome struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"` //nolint:unused // read by msgpack
	From     wireMember
	Boot     [16]byte
	Reason   string // why the connection was refused
	Known    uint64 // the highest boot counter known for the dialer (rule 18)
}

// WireMember is the encoding of a Member in gossip, handshakes and status replies. It is a msgpack
// array to fit memberlist's 512-byte limit, so its fields cannot change.
type wireMember struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack            struct{} `msgpack:",as_array"` //nolint:unused // read by msgpack
	NodeID, Incarnation string
	ClusterID           string
	Raft, Gossip        string
	Native, AMQP, HTTP  string
	Version             string
	Commands            uint16
	Empty               bool
	Boots               uint64
}

func toWire(m Member) wireMember {
	w := wireMember{NodeID: m.NodeID, ClusterID: m.ClusterID, Raft: m.Raft, Gossip: m.Gossip, Native: m.Clients.Native,
		AMQP: m.Clients.AMQP, HTTP: m.Clients.HTTP, Version: m.Version, Commands: m.Commands, Empty: m.Empty, Boots: m.Boots}
	if len(m.Server) > len(m.NodeID) {
		w.Incarnation = m.Server[len(m.NodeID)+1:]
	}
	return w
}

func (w wireMember) member() Member {
	return Member{NodeID: w.NodeID, Server: w.NodeID + "@" + w.Incarnation, ClusterID: w.ClusterID, Raft: w.Raft, Gossip: w.Gossip,
		Clients: Addresses{w.Native, w.AMQP, w.HTTP}, Version: w.Version, Commands: w.Commands, Empty: w.Empty, Boots: w.Boots}
}

// EncodeMember encodes a member as gossip metadata.
func encodeMember(m Member) ([]byte, error) { return msgpack.Marshal(toWire(m)) }

func decodeMember(b []byte) (Member, error) {
	var w wireMember
	if err := msgpack.Unmarshal(b, &w); err != nil {
		return Member{}, fmt.Errorf("decode gossip metadata: %w", err)
	}
	return w.member(), nil
}

var errPreface = errors.New("not a connection from a Warren node")

// ReadCaller reads a connection's preface and returns the dialer's node ID and, even on error, all
// bytes consumed.
func Caller(r io.Reader) (nodeID string, read []byte, err error) {
	var b bytes.Buffer
	var h hello
	_, err = readPreface(io.TeeReader(r, &b), &h)
	return h.From.NodeID, b.Bytes(), err
}

// writePreface writes one handshake message. tag is the stream kind in a preface and the status in
// an answer.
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
		return 0, fmt.Errorf("%w: preface version %d, but this node supports version %d", errPreface, head[4], prefaceVersion)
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
