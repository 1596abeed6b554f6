package logstore

import (
	"hash/crc32"
	"io"
	"math"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// FlippedBit returns the bit of e.File whose inversion would make the corrupt header or record valid,
// counted as by vfs.FlipBit.
//
// CRC-32C locates one flipped bit exactly, and never mistakes two for one. Other corruption of a record
// of n bytes passes for one flipped bit with a probability of n/2^29, unless the record has a payload
// checksum, which divides that by 2^23.
func (e *DamageError) FlippedBit(fs vfs.FS) (bit int64, found bool) {
	file, err := vfs.Open(fs, e.File)
	if err != nil {
		return 0, false
	}
	defer file.Close()
	data, err := io.ReadAll(io.NewSectionReader(file, 0, math.MaxInt64))
	if err != nil {
		return 0, false
	}
	h, ok := decodeSegmentHeader(data)
	if !ok {
		return tryEachBit(data, 0, segmentHeaderSize, func() bool { _, ok := decodeSegmentHeader(data); return ok })
	}
	f := findFlippedBit(data, segmentHeaderSize, e.Offset, h.seed(), h.prevSum)
	return f.bit, f.found
}

// flippedBit is the result of a search for one.
type flippedBit struct {
	bit      int64
	found    bool
	verified bool // the result does not rest on one checksum alone
}

// findFlippedBit examines the first corruption in the groups that start between the offsets from and
// to, inclusive. sum is the checksum of the record before them.
func findFlippedBit(data []byte, from, to int64, seed, sum uint32) flippedBit {
	for pos := from; pos <= min(to, int64(len(data))); {
		g, ok := decodeGroupHeader(data[pos:], pos, seed)
		if !ok {
			bit, found := tryEachBit(data, pos, groupHeaderSize, func() bool {
				_, ok := decodeGroupHeader(data[pos:], pos, seed)
				return ok
			})
			return flippedBit{bit, found, found} // the header must also match its offset and its records
		}
		pos += groupHeaderSize
		for range g.count {
			n, next, err := decodeRecord(data[pos:], new(raft.Log), seed, sum)
			if err != nil {
				f := flippedBitOfRecord(data[pos:], seed, sum)
				f.bit += 8 * pos
				return f
			}
			pos, sum = pos+int64(n), next
		}
	}
	return flippedBit{}
}

// flippedBitOfRecord examines the corrupt record at the start of b.
func flippedBitOfRecord(b []byte, seed, prev uint32) flippedBit {
	bit, found := locateByRecordSum(b, seed, prev)
	if !found {
		return flippedBit{}
	}
	invert(b, bit)
	defer invert(b, bit)
	size, _, err := decodeRecord(b, new(raft.Log), seed, prev)
	if err != nil {
		return flippedBit{}
	}
	stored := storedPayloadSum(b)
	verified := stored == payloadSum(b[:size])
	return flippedBit{bit, verified || stored == 0, verified}
}

// locateByRecordSum returns the bit whose inversion gives the record at the start of b its checksum.
func locateByRecordSum(b []byte, seed, prev uint32) (bit int64, found bool) {
	const lengthAndSum = 8 // bytes
	valid := func() bool { _, _, err := decodeRecord(b, new(raft.Log), seed, prev); return err == nil }
	if bit, found = tryEachBit(b, 0, lengthAndSum, valid); found {
		return bit, true
	}
	size, stored, err := skipRecord(b)
	if err != nil {
		return 0, false
	}
	// A flipped bit changes the checksum by a value that depends only on its distance from the end.
	difference, change := stored^recordSum(b[:size], seed, prev), uint32(1)
	for bit = 8*int64(size) - 1; bit >= 8*lengthAndSum; bit-- {
		if change = change>>1 ^ (change&1)*crc32.Castagnoli; change == difference {
			return bit, true
		}
	}
	return 0, false
}

// tryEachBit returns the bit among size bytes at the offset from whose inversion makes valid return true.
func tryEachBit(data []byte, from, size int64, valid func() bool) (bit int64, found bool) {
	for bit = 8 * from; bit < 8*min(from+size, int64(len(data))); bit++ {
		invert(data, bit)
		found = valid()
		invert(data, bit)
		if found {
			return bit, true
		}
	}
	return 0, false
}

func invert(data []byte, bit int64) { data[bit/8] ^= 1 << (bit % 8) }
