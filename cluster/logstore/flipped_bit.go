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
// of n bytes passes for one flipped bit with a probability of n/2^29, so Open never corrects by itself.
func (e *DamageError) FlippedBit(fs vfs.FS) (bit int64, found bool) {
	f, err := vfs.Open(fs, e.File)
	if err != nil {
		return 0, false
	}
	defer f.Close()
	data, err := io.ReadAll(io.NewSectionReader(f, 0, math.MaxInt64))
	if err != nil {
		return 0, false
	}
	h, ok := decodeSegmentHeader(data)
	if !ok {
		return tryEachBit(data, 0, segmentHeaderSize, func() bool { _, ok := decodeSegmentHeader(data); return ok })
	}
	seed, sum := h.seed(), h.prevSum
	for pos := int64(segmentHeaderSize); pos <= min(e.Offset, int64(len(data))); {
		g, ok := decodeGroupHeader(data[pos:], pos, seed)
		if !ok {
			return tryEachBit(data, pos, groupHeaderSize, func() bool {
				_, ok := decodeGroupHeader(data[pos:], pos, seed)
				return ok
			})
		}
		pos += groupHeaderSize
		for range g.count {
			n, next, err := decodeRecord(data[pos:], new(raft.Log), seed, sum)
			if err != nil {
				bit, found = flippedBitOfRecord(data[pos:], seed, sum)
				return 8*pos + bit, found
			}
			pos, sum = pos+int64(n), next
		}
	}
	return 0, false
}

// tryEachBit returns the bit among size bytes at the offset from whose inversion makes valid return true.
func tryEachBit(data []byte, from, size int64, valid func() bool) (bit int64, found bool) {
	for bit = 8 * from; bit < 8*min(from+size, int64(len(data))); bit++ {
		data[bit/8] ^= 1 << (bit % 8)
		found = valid()
		data[bit/8] ^= 1 << (bit % 8)
		if found {
			return bit, true
		}
	}
	return 0, false
}

// flippedBitOfRecord examines the corrupt record at the start of b.
func flippedBitOfRecord(b []byte, seed, prev uint32) (bit int64, found bool) {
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
