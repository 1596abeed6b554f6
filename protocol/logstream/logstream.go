// Package logstream reads and writes the records in which a node sends its Raft log, an archive stores
// it, and the messages of one queue return to a cluster. It does not interpret log entries.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// # Format 1
//
// Integers are big-endian, sizes are in bytes, and checksums are CRC-32C. A stream is a sequence of
// records, of which the first has the kind [Start]:
//
//	kind (1), index (8), term (8), data length (4), data checksum (4), checksum of these (4), data
//
// No later format may change the first record's encoding or its key "format".
package logstream

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
)

// MaxDataBytes limits a record's data. It fits the largest message and the largest log entry.
const MaxDataBytes = 513 << 20

const (
	format    = 1
	headBytes = 1 + 8 + 8 + 4 + 4 + 4
	// trustedBytes is how much a reader allocates for data that has not begun to arrive.
	trustedBytes = 2 << 20
)

// Kind is the type of a record. The kinds below 'A' are log entries, with Raft's entry types.
type Kind byte

// The kinds that Warren interprets.
const (
	Command       Kind = 0   // a log entry for the state machine
	Start         Kind = 'S' // a Header as JSON
	KindHeartbeat Kind = 'H' // see Heartbeat
	KindMessage   Kind = 'M' // see Message
	KindScheduled Kind = 'D' // see Scheduled
)

// IsEntry reports whether the kind is that of a log entry.
func (k Kind) IsEntry() bool { return k < 'A' }

// Record is one element of a stream.
type Record struct {
	Kind        Kind
	Index, Term uint64
	Data        []byte
}

// Header describes a stream. Readers ignore keys that they do not know.
type Header struct {
	Format  int    `json:"format"` // set by WriteHeader
	Cluster string `json:"cluster,omitempty"`

	// The place of an archive's object, and the SHA-256 of the object before it in hexadecimal.
	Chain    string `json:"chain,omitempty"`
	Sequence uint64 `json:"sequence,omitempty"`
	Previous string `json:"previous,omitempty"`

	// The number of a queue's messages, the size of their bodies, and the queue's arguments.
	Messages  uint64 `json:"messages,omitempty"`
	Bytes     uint64 `json:"bytes,omitempty"`
	Arguments []byte `json:"arguments,omitempty"`
}

// ErrCorrupt is wrapped by the error for an invalid record.
var ErrCorrupt = errors.New("a record is corrupt")

var (
	bigEndian  = binary.BigEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// WriteHeader begins a stream.
func WriteHeader(w io.Writer, h Header) error {
	h.Format = format
	data, err := json.Marshal(h)
	if err != nil {
		return err
	}
	return Write(w, Record{Kind: Start, Data: data})
}

// ReadHeader reads the first record of a stream.
func ReadHeader(from io.Reader) (h Header, err error) {
	r, err := Read(from)
	switch {
	case err != nil:
		return h, unexpectedEOF(err)
	case r.Kind != Start || json.Unmarshal(r.Data, &h) != nil || h.Format < 1:
		return h, fmt.Errorf("%w: the header is invalid", ErrCorrupt)
	case h.Format > format:
		return h, fmt.Errorf("format %d needs a newer release of Warren; this one reads format %d", h.Format, format)
	}
	return h, nil
}

// Write appends a record to a stream.
func Write(w io.Writer, r Record) error {
	if len(r.Data) > MaxDataBytes {
		return tooLarge(uint64(len(r.Data)))
	}
	head := append(make([]byte, 0, headBytes), byte(r.Kind))
	head = bigEndian.AppendUint64(bigEndian.AppendUint64(head, r.Index), r.Term)
	head = bigEndian.AppendUint32(head, uint32(len(r.Data)))
	head = bigEndian.AppendUint32(head, crc32.Checksum(r.Data, castagnoli))
	if _, err := w.Write(bigEndian.AppendUint32(head, crc32.Checksum(head, castagnoli))); err != nil {
		return err
	}
	_, err := w.Write(r.Data)
	return err
}

// Read returns the next record, whose data the caller owns. It returns io.EOF only between records.
func Read(from io.Reader) (Record, error) {
	head := make([]byte, headBytes)
	if _, err := io.ReadFull(from, head); err != nil {
		return Record{}, err
	}
	if bigEndian.Uint32(head[25:]) != crc32.Checksum(head[:25], castagnoli) {
		return Record{}, fmt.Errorf("%w: checksum mismatch in its head", ErrCorrupt)
	}
	r := Record{Kind: Kind(head[0]), Index: bigEndian.Uint64(head[1:]), Term: bigEndian.Uint64(head[9:])}
	length := bigEndian.Uint32(head[17:])
	if length > MaxDataBytes {
		return Record{}, tooLarge(uint64(length))
	}
	for have := 0; have < int(length); have = len(r.Data) {
		more := min(int(length)-have, max(7*have, trustedBytes))
		r.Data = slices.Grow(r.Data, more)[:have+more]
		if _, err := io.ReadFull(from, r.Data[have:]); err != nil {
			return Record{}, unexpectedEOF(err)
		}
	}
	if bigEndian.Uint32(head[21:]) != crc32.Checksum(r.Data, castagnoli) {
		return Record{}, fmt.Errorf("%w: checksum mismatch at index %d", ErrCorrupt, r.Index)
	}
	return r, nil
}

func tooLarge(bytes uint64) error {
	return fmt.Errorf("a record of %d bytes exceeds the limit of %d", bytes, MaxDataBytes)
}

func unexpectedEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}
