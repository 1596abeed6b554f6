package backupfile

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"time"
)

// formatVersion is the format that this release writes. Every later release must read it.
const formatVersion = 1

// The preamble is the magic, the version and a checksum of both. No version may change it, so that
// a reader can tell a newer file from a corrupt one.
const (
	magic         = "WARRENBK"
	preambleBytes = len(magic) + 4 + 4
)

// A frame's head holds its kind, the length and checksum of its payload, and its own checksum.
const (
	headBytes       = 1 + 4 + 4 + 4
	maxPayloadBytes = 256 << 10
)

type frameKind byte

const (
	headerFrame  frameKind = 'H' // the Header as JSON
	dataFrame    frameKind = 'D' // the next part of the export
	endFrame     frameKind = 'E' // the SHA-256 of all bytes before this frame
	failureFrame frameKind = 'F' // why the writer gave up, as text
)

// Header describes a backup. Readers ignore keys that they do not know.
type Header struct {
	Created      time.Time `json:"created"`
	Release      string    `json:"release"` // of the node that wrote the backup
	Cluster      string    `json:"cluster"`
	Node         string    `json:"node"`
	Index        uint64    `json:"index"` // the last log entry that the state includes
	FeatureLevel uint16    `json:"feature_level"`
	Messages     uint64    `json:"messages"`
	ExportBytes  uint64    `json:"export_bytes"` // the total payload of the data frames
}

// A Reader's error wraps one of these, unless the underlying reader failed.
var (
	ErrNotBackup = errors.New("not a Warren backup")
	ErrNewer     = errors.New("the backup needs a newer release of Warren")
	ErrTruncated = errors.New("the backup is truncated")
	ErrCorrupt   = errors.New("the backup is corrupt")
	ErrAborted   = errors.New("the node did not finish the backup")
)

var (
	bigEndian  = binary.BigEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// Preamble returns the bytes with which a Writer begins every file.
func Preamble() []byte { return preamble(formatVersion) }

func preamble(version uint32) []byte {
	b := bigEndian.AppendUint32([]byte(magic), version)
	return bigEndian.AppendUint32(b, checksum(b))
}

// headChecksum also covers the frame's offset, so a frame is valid only where it was written.
func headChecksum(offset uint64, head []byte) uint32 {
	return checksum(append(bigEndian.AppendUint64(nil, offset), head[:headBytes-4]...))
}
