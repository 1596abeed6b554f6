package logstore

import (
	"crypto/rand"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"path"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	shared "github.com/warrenmq/warren/fsm/store/segment"
)

const (
	segmentMagic      = "WARRLOG1" // the last character is the format version
	segmentHeaderSize = 64
)

// segmentHeader is the immutable header of a segment. It is synced before the mark refers to the
// segment.
type segmentHeader struct {
	generation uint64
	prev       uint64 // generation of the previous segment; 0 if there is none
	prevEnd    uint64 // offset at which the log ends in the previous segment
	first      uint64 // index of the first record; 0 if any index is allowed
	salt       uint64
	prevSum    uint32 // checksum of the previous segment's last record
}

func newSalt() uint64 {
	var b [8]byte
	rand.Read(b[:])
	return le.Uint64(b[:])
}

func (h segmentHeader) encode() []byte {
	b := append(make([]byte, 0, segmentHeaderSize), segmentMagic...)
	for _, v := range []uint64{h.generation, h.prev, h.prevEnd, h.first, h.salt} {
		b = le.AppendUint64(b, v)
	}
	b = le.AppendUint32(b, h.prevSum)
	b = append(b, make([]byte, segmentHeaderSize-4-len(b))...)
	return le.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func decodeSegmentHeader(b []byte) (segmentHeader, bool) {
	if len(b) < segmentHeaderSize || string(b[:8]) != segmentMagic ||
		le.Uint32(b[segmentHeaderSize-4:]) != crc32.Checksum(b[:segmentHeaderSize-4], castagnoli) {
		return segmentHeader{}, false
	}
	u := func(i int) uint64 { return le.Uint64(b[8+8*i:]) }
	return segmentHeader{u(0), u(1), u(2), u(3), u(4), le.Uint32(b[48:])}, true
}

// seed returns the seed for all checksums in the segment, which is the header's own checksum. (A
// CRC over the header including its checksum would be the same for every header.)
func (h segmentHeader) seed() uint32 { return le.Uint32(h.encode()[segmentHeaderSize-4:]) }

// position holds an entry's offset in its segment and its checksum.
type position struct {
	off uint32
	sum uint32
}

// segment is an open segment file and the index of its records. Store.mu guards entries and end.
type segment struct {
	segmentHeader
	seeded  uint32
	file    *shared.File
	base    uint64     // index of entries[0]; undefined if entries is empty
	entries []position // costs 8 bytes of memory per entry
	end     int64      // bytes in use, including the header
	filled  int64      // bytes of the file ever written, including before it was reused; guarded by Store.writeMu
	dropped int64      // offset up to which dropPages has freed the page cache; guarded by Store.writeMu

	began time.Time // the time of the first append, or of the one before it; guarded by Store.writeMu

	corrupt uint64 // see scan; 0 for none

	recycled    bool
	unallocated bool // the disk was too full to preallocate the file
}

func segmentName(generation uint64) string { return fmt.Sprintf("seg-%016x", generation) }

func (s *segment) lastIndex() uint64 { return s.base + uint64(len(s.entries)) - 1 }

// next returns the index of the entry that follows the segment, or 1 if any index is allowed.
func (s *segment) next() uint64 {
	if len(s.entries) == 0 {
		return max(s.first, 1)
	}
	return s.lastIndex() + 1
}

func (s *segment) holds(index uint64) bool {
	return len(s.entries) > 0 && index >= s.base && index <= s.lastIndex()
}

// lastSum returns the checksum that seeds the next record's checksum.
func (s *segment) lastSum() uint32 { return s.sumBefore(len(s.entries)) }

func (s *segment) sumBefore(i int) uint32 {
	if i == 0 {
		return s.prevSum
	}
	return s.entries[i-1].sum
}

// recordEnd returns the offset just past entries[i].
func (s *segment) recordEnd(i int) (int64, error) {
	off := int64(s.entries[i].off)
	var b [4]byte
	if _, err := s.file.ReadAt(b[:], off); err != nil {
		return 0, err
	}
	return off + recordHeaderSize + int64(padded(int(le.Uint32(b[:])))), nil
}

// read reads the entry at index into newly allocated memory, verifies its checksum and stores it in
// l.
func (s *segment) read(index uint64, l *raft.Log) error {
	i := int(index - s.base)
	off := int64(s.entries[i].off)
	next := s.end
	if i+1 < len(s.entries) {
		next = int64(s.entries[i+1].off) // the bytes up to the next entry may include a group header
	}
	b := make([]byte, next-off)
	if _, err := s.file.ReadAt(b, off); err != nil && err != io.EOF {
		return err
	}
	_, sum, err := decodeRecord(b, l, s.seeded, s.sumBefore(i))
	if err == nil && (sum != s.entries[i].sum || l.Index != index) {
		err = errBadRecord
	}
	if err != nil {
		return &DamageError{File: s.file.Name(), Offset: off, Index: index, Reason: err.Error()}
	}
	return nil
}

// readAll returns the contents of the segment file, reusing data's capacity if possible.
func (s *segment) readAll(data []byte) ([]byte, error) {
	info, err := s.file.Stat()
	if err != nil {
		return nil, err
	}
	data = slices.Grow(data[:0], int(info.Size()))[:info.Size()]
	n, err := s.file.ReadAt(data, 0)
	if err != nil && err != io.EOF {
		return nil, classifyReadError(s.file.Name(), err)
	}
	return data[:n], nil
}

// DamageError reports that acknowledged log data is missing or corrupt. The node must not vote or
// lead until it has fetched the state from its peers.
type DamageError struct {
	File   string
	Offset int64  // byte offset at which reading stopped
	Index  uint64 // index of the entry expected at Offset; 0 if unknown
	Reason string
	Err    error // underlying I/O error, if any
}

// classifyReadError turns EIO into a *DamageError, because unreadable data is as lost as corrupt
// data. It returns other errors unchanged.
func classifyReadError(name string, err error) error {
	if errors.Is(err, syscall.EIO) {
		return &DamageError{File: name, Reason: err.Error(), Err: err}
	}
	return err
}

func (e *DamageError) Unwrap() error { return e.Err }

func (e *DamageError) Error() string {
	return fmt.Sprintf("raft log is corrupt: %s at byte %d, entry %d: %s", e.File, e.Offset, e.Index, e.Reason)
}

// scan indexes the valid groups that follow s.entries, up to the offset limit, and returns the offset
// at which it stopped. For the last segment, limit is math.MaxInt64, and lostSynced reports whether a
// later group header proves that entries past that offset had been synced.
//
// An entry below the index covered may have a corrupt payload. The last such entry is s.corrupt.
func (s *segment) scan(data []byte, limit int64, covered uint64) (stop int64, lostSynced bool) {
	pos, sum := int64(segmentHeaderSize), s.prevSum
	next := s.first
	if len(s.entries) > 0 {
		pos, sum, next = s.end, s.lastSum(), s.next()
	}
	for pos < limit {
		n, entries, first, ok := s.scanGroup(data, pos, limit, sum, next, covered)
		if !ok {
			break
		}
		if len(s.entries) == 0 {
			s.base = first
		}
		s.entries = append(s.entries, entries...)
		pos, sum, next = n, s.lastSum(), s.lastIndex()+1
	}
	s.end = pos
	s.file.SetEnd(pos)
	if limit == math.MaxInt64 {
		for off := pos + 8; off+groupHeaderSize <= int64(len(data)); off += 8 {
			if g, ok := decodeGroupHeader(data[off:], off, s.seeded); ok && g.synced >= s.next() {
				return pos, true
			}
		}
	}
	return pos, false
}

// scanGroup verifies the group at pos and returns its end offset, its entries and its first index.
// If limit falls inside the group, a suffix was truncated and the group ends there.
func (s *segment) scanGroup(data []byte, pos, limit int64, sum uint32, next, covered uint64) (int64, []position, uint64, bool) {
	if pos > int64(len(data)) {
		return 0, nil, 0, false
	}
	g, ok := decodeGroupHeader(data[pos:], pos, s.seeded)
	if !ok || g.count == 0 || (next != 0 && g.first != next) {
		return 0, nil, 0, false
	}
	pos += groupHeaderSize
	end := pos + int64(g.length)
	if end > int64(len(data)) && limit == math.MaxInt64 {
		return 0, nil, 0, false
	}
	end = min(end, int64(len(data)))
	var entries []position
	for i := range g.count {
		if pos == limit && i > 0 {
			return pos, entries, g.first, true
		}
		var l raft.Log
		n, recSum, err := decodeRecord(data[pos:end], &l, s.seeded, sum)
		if index := g.first + uint64(i); err != nil && index < covered {
			n, recSum, err = skipRecord(data[pos:end])
			l.Index, s.corrupt = index, index
		}
		if err != nil || l.Index != g.first+uint64(i) {
			return 0, nil, 0, false
		}
		entries = append(entries, position{uint32(pos), recSum})
		pos, sum = pos+int64(n), recSum
	}
	return pos, entries, g.first, pos == end
}

// skipRecord returns the size and the checksum that a corrupt record declares. The next record's
// checksum verifies both.
func skipRecord(b []byte) (size int, sum uint32, err error) {
	if len(b) < recordHeaderSize {
		return 0, 0, errBadRecord
	}
	if size = recordHeaderSize + padded(int(le.Uint32(b))); size > len(b) {
		return 0, 0, errBadRecord
	}
	return size, le.Uint32(b[4:]), nil
}

func (s *Store) path(name string) string { return path.Join(s.opt.Dir, name) }
