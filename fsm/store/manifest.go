package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"slices"
)

// Manifest is the root of a snapshot. It holds all replicated state except the messages, and lists
// for each queue the file ranges that hold its messages. In a snapshot stream, the linked
// segments follow the manifest, and then the live records, ordered by queue and then by file.
type Manifest struct {
	State  []byte // everything except messages, encoded by the state machine
	Queues []Queue
	// MoreState holds pieces that Write appends to State. ReadManifest returns all of them in State.
	MoreState [][]byte
	Segments  []Segment // the segments to which records refer, ascending by Number
}

// Queue describes a queue's messages in a manifest.
type Queue struct {
	Number   uint64
	Last     uint64 // last sequence number assigned; records with a higher one are ignored
	Count    uint64 // number of live messages
	Bytes    uint64 // total body size of the messages
	Sum      uint64 // sum of the messages' hashes
	NextFile uint32 // lower bound for the next file number
	Changes  []Change
	Files    []File // ascending by Number; file 0 lists unwritten messages in a snapshot stream
}

// Change holds the mutable state of a message, such as its delivery count, which an immutable
// record cannot store. The state machine defines the encoding.
type Change struct {
	Sequence uint64
	State    uint32
	Time     int64 // timestamp associated with State; 0 if none
}

// changeHasTime is set in an encoded Change.State when Change.Time follows it.
const changeHasTime = 1 << 32

const (
	manifestMagic      = "WRNMAN\x00\x01" // the last byte is the format version
	manifestHeaderSize = 20               // magic (8), body length (8), CRC-32C of the body (4)
	// segmentsVersion is the format version of a manifest that lists segments.
	segmentsVersion = 2
	// maxManifestVersion is the highest format version reserved for later releases. A version byte
	// above it is treated as corruption.
	maxManifestVersion = 15
	// maxManifest is the largest body length, in bytes, that a manifest may declare.
	maxManifest = 8 << 30
	// typicalQueueBytes is the encoded size of a queue with one file.
	typicalQueueBytes = 48
)

// ErrManifest reports a corrupt or truncated manifest.
var ErrManifest = errors.New("snapshot manifest is corrupt")

// ErrNewerFormat marks intact data that only a later release can read. It is not corruption:
// nothing may be moved aside or repaired because of it.
var ErrNewerFormat = errors.New("the data was written by a newer release of Warren; upgrade this node")

// Write encodes the manifest to w. It does not copy State, which may contain large message bodies.
func (m *Manifest) Write(w io.Writer) error {
	front := append([]byte(manifestMagic), make([]byte, manifestHeaderSize-len(manifestMagic))...)
	state, stateBytes := append([][]byte{m.State}, m.MoreState...), 0
	for _, b := range state {
		stateBytes += len(b)
	}
	front = binary.AppendUvarint(front, uint64(stateBytes))
	rest := binary.AppendUvarint(make([]byte, 0, typicalQueueBytes*len(m.Queues)), uint64(len(m.Queues)))
	for i := range m.Queues {
		rest = m.Queues[i].append(rest)
	}
	for _, s := range m.Segments {
		front[7] = segmentsVersion
		rest = binary.AppendUvarint(binary.AppendUvarint(rest, uint64(s.Number)), uint64(s.Length))
	}
	length, sum := 0, uint32(0)
	for _, b := range slices.Concat([][]byte{front[manifestHeaderSize:]}, state, [][]byte{rest}) {
		length, sum = length+len(b), crc32.Update(sum, castagnoli, b)
	}
	little.PutUint64(front[8:], uint64(length))
	little.PutUint32(front[16:], sum)
	for _, b := range slices.Concat([][]byte{front}, state, [][]byte{rest}) {
		if _, err := w.Write(b); err != nil {
			return err
		}
	}
	return nil
}

func (q *Queue) append(b []byte) []byte {
	for _, v := range []uint64{q.Number, q.Last, q.Count, q.Bytes} {
		b = binary.AppendUvarint(b, v)
	}
	b = little.AppendUint64(b, q.Sum)
	b = binary.AppendUvarint(b, uint64(q.NextFile))
	b = binary.AppendUvarint(b, uint64(len(q.Changes)))
	var before uint64
	for _, d := range q.Changes {
		b = binary.AppendUvarint(b, d.Sequence-before)
		if d.Time == 0 {
			b = binary.AppendUvarint(b, uint64(d.State))
		} else {
			b = binary.AppendUvarint(b, uint64(d.State)|changeHasTime)
			b = binary.AppendUvarint(b, uint64(d.Time))
		}
		before = d.Sequence
	}
	b = binary.AppendUvarint(b, uint64(len(q.Files)))
	for _, f := range q.Files {
		for _, v := range []uint64{uint64(f.Number), uint64(f.Length), uint64(f.Index), f.Records, f.Valid, uint64(len(f.Live))} {
			b = binary.AppendUvarint(b, v)
		}
		var at int64
		for _, e := range f.Live { // encode the gap before each extent, then its length
			b = binary.AppendUvarint(b, uint64(e.From-at))
			b = binary.AppendUvarint(b, uint64(e.To-e.From))
			at = e.To
		}
	}
	return b
}

// ReadManifest reads a manifest from the start of a stream and leaves r positioned after it. The
// error wraps ErrManifest if the manifest is corrupt or truncated, and ErrNewerFormat if it has a
// later format version.
func ReadManifest(r io.Reader) (*Manifest, error) {
	head := make([]byte, manifestHeaderSize)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, fmt.Errorf("%w: read header: %w", ErrManifest, err)
	}
	version, known := head[7], byte(segmentsVersion)
	if string(head[:7]) == manifestMagic[:7] && version > known && version <= maxManifestVersion {
		// The manifest's checksum does not cover the version byte, but the snapshot store's
		// checksum does. Read to the end of the stream, where that checksum is verified.
		if _, err := io.Copy(io.Discard, r); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrManifest, err)
		}
		return nil, fmt.Errorf("manifest version is %d, this release reads %d: %w", version, known, ErrNewerFormat)
	}
	if string(head[:7]) != manifestMagic[:7] || version == 0 || version > known {
		return nil, fmt.Errorf("%w: magic is %q, expected %q", ErrManifest, head[:8], manifestMagic)
	}
	length := little.Uint64(head[8:])
	if length > maxManifest {
		return nil, fmt.Errorf("%w: body length %d exceeds the maximum", ErrManifest, length)
	}
	body, err := readGrowing(r, int64(length))
	if err != nil {
		return nil, fmt.Errorf("%w: read %d-byte body: %w", ErrManifest, length, err)
	}
	if checksum(body) != little.Uint32(head[16:]) {
		return nil, fmt.Errorf("%w: checksum mismatch in the %d-byte body", ErrManifest, length)
	}
	m, err := decodeManifest(body)
	if err == nil && len(m.Segments) > 0 != (version == segmentsVersion) {
		return nil, fmt.Errorf("%w: the fields do not match version %d", ErrManifest, version)
	}
	return m, err
}

// readGrowing reads n bytes. It grows the buffer as data arrives, so a corrupt length cannot force
// a huge allocation.
func readGrowing(r io.Reader, n int64) ([]byte, error) {
	const step = 16 << 20
	b := make([]byte, 0, min(n, step))
	for int64(len(b)) < n {
		if len(b) == cap(b) {
			b = append(b, 0)[:len(b)]
		}
		part := b[len(b):min(int64(cap(b)), n)]
		if _, err := io.ReadFull(r, part); err != nil {
			return nil, err
		}
		b = b[:len(b)+len(part)]
	}
	return b, nil
}

// manifestDecoder reads uvarints and byte strings from b. Any read past the end sets failed.
type manifestDecoder struct {
	b      []byte
	failed bool
}

func (f *manifestDecoder) uvarint() uint64 {
	v, n := binary.Uvarint(f.b)
	if n <= 0 {
		f.b, f.failed = nil, true
		return 0
	}
	f.b = f.b[n:]
	return v
}

func (f *manifestDecoder) bytes(n uint64) []byte {
	if n > uint64(len(f.b)) {
		f.b, f.failed = nil, true
		return nil
	}
	b := f.b[:n:n]
	f.b = f.b[n:]
	return b
}

// count reads an element count and checks that the remaining input can hold that many elements of
// at least size bytes.
func (f *manifestDecoder) count(size int) int {
	n := f.uvarint()
	if n > uint64(len(f.b)/size) {
		f.b, f.failed = nil, true
		return 0
	}
	return int(n)
}

func decodeManifest(body []byte) (*Manifest, error) {
	f := manifestDecoder{b: body}
	m := &Manifest{State: f.bytes(f.uvarint())}
	n := f.count(15)
	m.Queues = make([]Queue, 0, n)
	for range n {
		q, ok := f.queue()
		if !ok {
			f.failed = true
			break
		}
		if i := len(m.Queues); i > 0 && m.Queues[i-1].Number >= q.Number {
			return nil, fmt.Errorf("%w: queue %d is out of order after queue %d", ErrManifest, q.Number, m.Queues[i-1].Number)
		}
		m.Queues = append(m.Queues, q)
	}
	for before := uint64(0); len(f.b) > 0 && !f.failed; {
		number, length := f.uvarint(), f.uvarint()
		f.failed = f.failed || number <= before || max(number, length) > math.MaxUint32
		m.Segments, before = append(m.Segments, Segment{uint32(number), int64(length)}), number
	}
	if f.failed {
		return nil, fmt.Errorf("%w: the fields do not match the body length", ErrManifest)
	}
	return m, nil
}

func (f *manifestDecoder) queue() (q Queue, ok bool) {
	q = Queue{Number: f.uvarint(), Last: f.uvarint(), Count: f.uvarint(), Bytes: f.uvarint()}
	if sum := f.bytes(8); sum != nil {
		q.Sum = little.Uint64(sum)
	}
	q.NextFile = uint32(f.uvarint())
	var sequence uint64
	for range f.count(2) {
		step := f.uvarint()
		if step == 0 || sequence+step < sequence {
			return q, false
		}
		sequence += step
		state := f.uvarint()
		c := Change{Sequence: sequence, State: uint32(state)}
		if state&changeHasTime != 0 {
			c.Time = int64(f.uvarint())
		}
		q.Changes = append(q.Changes, c)
	}
	for range f.count(6) {
		file, ok := f.file()
		if !ok {
			return q, false
		}
		q.Files = append(q.Files, file)
	}
	return q, !f.failed
}

func (f *manifestDecoder) file() (file File, ok bool) {
	file = File{Number: uint32(f.uvarint()), Length: int64(f.uvarint()), Index: int64(f.uvarint()), Records: f.uvarint(), Valid: f.uvarint()}
	if file.Length < 0 || file.Index < 0 || file.Index > file.Length || file.Valid > file.Records {
		return file, false
	}
	n := f.count(2)
	var at int64
	for range n {
		dead, live := int64(f.uvarint()), int64(f.uvarint())
		if dead < 0 || live <= 0 || dead > file.Length-at || live > file.Length-at-dead {
			return file, false
		}
		file.Live = append(file.Live, Extent{at + dead, at + dead + live})
		at += dead + live
	}
	return file, !f.failed
}
