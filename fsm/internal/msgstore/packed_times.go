package msgstore

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// packedTimes holds the arrival times of a packed chunk, with access in constant time. It consists
// of the earliest time (8 bytes), a width (1 byte), and each position's distance from the earliest
// time in that many bytes. A stream of 1,000 messages per second thus needs one byte per message.
type packedTimes []byte

const packedTimesHeader = 9

// packTimes encodes the times at the given positions. It returns nil unless all are positive.
func packTimes(times []int64, positions slotSet) packedTimes {
	n := positions.last() + 1
	if n == 0 || n > len(times) {
		return nil
	}
	earliest, latest := int64(math.MaxInt64), int64(0)
	for i := positions.from(0); i >= 0; i = positions.from(i + 1) {
		earliest, latest = min(earliest, times[i]), max(latest, times[i])
	}
	if earliest <= 0 {
		return nil
	}
	width := (bits.Len64(uint64(latest-earliest)) + 7) / 8
	p := make(packedTimes, packedTimesHeader+n*width)
	binary.LittleEndian.PutUint64(p, uint64(earliest))
	p[packedTimesHeader-1] = byte(width)
	for i := positions.from(0); i >= 0; i = positions.from(i + 1) {
		for b := range width {
			p[packedTimesHeader+i*width+b] = byte((times[i] - earliest) >> (8 * b))
		}
	}
	return p
}

// at returns the time at one of the positions that were packed.
func (p packedTimes) at(i int) int64 {
	t, width := int64(binary.LittleEndian.Uint64(p)), int(p[packedTimesHeader-1])
	for b, x := range p[packedTimesHeader+i*width:][:width] {
		t += int64(x) << (8 * b)
	}
	return t
}

// unpack returns n times, of which those at the given positions are set.
func (p packedTimes) unpack(n int, positions slotSet) []int64 {
	times := make([]int64, n)
	for i := positions.from(0); i >= 0; i = positions.from(i + 1) {
		times[i] = p.at(i)
	}
	return times
}
