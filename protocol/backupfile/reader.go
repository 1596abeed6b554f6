package backupfile

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"hash"
	"io"
)

// Reader yields the export in a backup file. It returns only bytes whose frame is intact, and
// io.EOF only after it has verified the whole file.
type Reader struct {
	Header Header

	from     io.Reader
	offset   uint64
	digest   hash.Hash
	buffer   []byte
	unread   []byte // the rest of the current data frame
	exported uint64
	err      error
}

// NewReader reads the start of a backup, and nothing after its header.
func NewReader(from io.Reader) (*Reader, error) {
	r := &Reader{from: from, digest: sha256.New()}
	if err := r.readPreamble(); err != nil {
		return nil, err
	}
	at := r.offset
	kind, payload, err := r.readFrame()
	if err != nil {
		return nil, err
	}
	if kind != headerFrame || json.Unmarshal(payload, &r.Header) != nil {
		return nil, corrupt(at, "the header is invalid")
	}
	return r, nil
}

// Read reads the next part of the export.
func (r *Reader) Read(b []byte) (int, error) {
	for len(r.unread) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.err = r.advance()
	}
	n := copy(b, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

// Err returns the error that stopped Read, unless that is io.EOF. It is the cause of whatever error
// the consumer of the export reports.
func (r *Reader) Err() error {
	if r.err == io.EOF {
		return nil
	}
	return r.err
}

// Offset returns the number of bytes read from the file.
func (r *Reader) Offset() uint64 { return r.offset }

// advance reads the next frame.
func (r *Reader) advance() error {
	at, digest := r.offset, r.digest.Sum(nil)
	kind, payload, err := r.readFrame()
	switch {
	case err != nil:
		return err
	case kind == failureFrame:
		return fmt.Errorf("%w: %s", ErrAborted, payload)
	case kind == dataFrame && len(payload) > 0 && uint64(len(payload)) <= r.Header.ExportBytes-r.exported:
		r.unread, r.exported = payload, r.exported+uint64(len(payload))
		return nil
	case kind != endFrame || r.exported != r.Header.ExportBytes:
		return corrupt(at, "the frames do not match the header")
	case !bytes.Equal(payload, digest):
		return corrupt(at, "the SHA-256 of the file does not match")
	}
	if _, err := io.ReadFull(r.from, make([]byte, 1)); err != nil {
		return err // io.EOF for a valid file
	}
	return corrupt(r.offset, "more data follows the end of the backup")
}

func (r *Reader) readPreamble() error {
	b := make([]byte, preambleBytes)
	err := r.fill(b)
	if start := b[:r.offset]; !bytes.HasPrefix([]byte(magic), start[:min(len(start), len(magic))]) {
		return fmt.Errorf("%w%s", ErrNotBackup, identify(start))
	}
	if err != nil {
		return err
	}
	switch version := bigEndian.Uint32(b[len(magic):]); {
	case version == 0 || !bytes.Equal(b, preamble(version)):
		return corrupt(uint64(len(magic)), "the format version is invalid")
	case version > formatVersion:
		return fmt.Errorf("%w: it has format %d, and this release reads format %d", ErrNewer, version, formatVersion)
	}
	return nil
}

// readFrame returns a verified frame, whose payload is valid until the next call.
func (r *Reader) readFrame() (frameKind, []byte, error) {
	at, head := r.offset, make([]byte, headBytes)
	if err := r.fill(head); err != nil {
		return 0, nil, err
	}
	length := bigEndian.Uint32(head[1:])
	if bigEndian.Uint32(head[9:]) != headChecksum(at, head) || length > maxPayloadBytes {
		return 0, nil, corrupt(at, "no valid frame starts there")
	}
	if int(length) > len(r.buffer) {
		r.buffer = make([]byte, length)
	}
	payload := r.buffer[:length]
	if err := r.fill(payload); err != nil {
		return 0, nil, err
	}
	if bigEndian.Uint32(head[5:]) != checksum(payload) {
		return 0, nil, corrupt(at, fmt.Sprintf("checksum mismatch in the frame of %d bytes", headBytes+length))
	}
	return frameKind(head[0]), payload, nil
}

// fill reads exactly len(b) bytes. Its error is never io.EOF.
func (r *Reader) fill(b []byte) error {
	n, err := io.ReadFull(r.from, b)
	r.digest.Write(b[:n])
	r.offset += uint64(n)
	switch {
	case err == io.EOF && r.offset == 0:
		return fmt.Errorf("%w: it is empty", ErrNotBackup)
	case err == io.EOF, err == io.ErrUnexpectedEOF:
		return fmt.Errorf("%w: it ends after %d bytes", ErrTruncated, r.offset)
	}
	return err
}

func corrupt(offset uint64, problem string) error {
	return fmt.Errorf("%w at offset %d: %s", ErrCorrupt, offset, problem)
}

// lookalikes are the files that a user is likely to mistake for a backup, by their first bytes.
var lookalikes = []struct{ prefix, advice string }{
	{"\x1f\x8b", "it is compressed with gzip; decompress it first"},
	{"\x28\xb5\x2f\xfd", "it is compressed with zstd; decompress it first"},
	{"\xfd7zXZ", "it is compressed with xz; decompress it first"},
	{"BZh", "it is compressed with bzip2; decompress it first"},
	{"PK\x03\x04", "it is a zip archive; extract the backup first"},
	{"age-encryption", "it is encrypted with age; decrypt it first"},
	{"\xff\xfeW\x00A\x00", "a shell converted it to UTF-16; take the backup with --to FILE, not with >"},
	{"{", "it looks like JSON; load a definitions file with warren definitions import"},
}

// identify returns advice for a file that is not a backup, prefixed with a colon, or "".
func identify(start []byte) string {
	start = bytes.TrimLeft(start, "\ufeff \t\r\n")
	for _, l := range lookalikes {
		if bytes.HasPrefix(start, []byte(l.prefix)) {
			return ": " + l.advice
		}
	}
	return ""
}
