package link

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/warrenmq/warren/broker/internal/internode/link/stream"
)

// A message starts with its type. The frequent ones continue with varints and length-prefixed bytes,
// and never change. The others are msgpack maps, to which a later release may add fields.
const (
	typeReport byte = iota + 1
	typePublish
	typeSettle
	typeCredit
	typeRequest
	typeNotice
	typeResult
	typeApplied
	typeDeliver
	typeAnswer
	typeEvent
	typeCount  // a Notice of kind Count, which every active connection and channel sends periodically
	typeLimit  // a Notice of kind SetLimit, which some clients cause for every message
	typeAppend // Publishes whose list has appends; from fsm.LevelStreamProtocol
)

var errMalformed = errors.New("malformed link message")

func appendUints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

// appendInts is meant for values that are rarely negative, since those take ten bytes.
func appendInts(b []byte, values ...int64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, uint64(v))
	}
	return b
}

func appendBytes[T string | []byte](b []byte, v T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(v))), v...)
}

func bit(set bool) uint64 {
	if set {
		return 1
	}
	return 0
}

// reader decodes the fields of a message. After an error it is empty and returns zero values.
type reader struct {
	b      []byte
	failed bool
}

func (r *reader) uint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.b, r.failed = nil, true
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) int() int64 { return int64(r.uint()) }

// bytes returns a part of the message.
func (r *reader) bytes() []byte {
	n := r.uint()
	if n > uint64(len(r.b)) {
		r.b, r.failed = nil, true
		return nil
	}
	v := r.b[:n:n]
	r.b = r.b[n:]
	return v
}

// finish returns an error unless exactly the whole message was read.
func (r *reader) finish() error {
	if r.failed || len(r.b) > 0 {
		return errMalformed
	}
	return nil
}

// mapMessage is a message that is encoded as a msgpack map.
type mapMessage interface {
	Report | Request | Notice | Answer | Event
}

func sendMap[T mapMessage](s *stream.Stream, lane uint64, kind byte, m *T) {
	var encoded bytes.Buffer
	encoder := msgpack.GetEncoder()
	defer msgpack.PutEncoder(encoder)
	encoder.Reset(&encoded)
	encoder.UseCompactInts(true)
	if encoder.Encode(m) != nil { // unreachable: every field has an encoding
		s.Close()
		return
	}
	s.Send(lane, func(b []byte) []byte { return append(b, kind) }, encoded.Bytes())
}

// receiveMap decodes a message and passes it to handle.
func receiveMap[T mapMessage](lane uint64, b []byte, handle func(uint64, *T)) error {
	decoder := msgpack.GetDecoder()
	defer msgpack.PutDecoder(decoder)
	source, m := bytes.NewReader(b), new(T)
	decoder.Reset(source)
	// Decode allocates a slice at the length that the message claims, so Skip checks the lengths.
	err := decoder.Skip()
	if err == nil {
		source.Reset(b)
		err = decoder.Decode(m)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errMalformed, err)
	}
	handle(lane, m)
	return nil
}
