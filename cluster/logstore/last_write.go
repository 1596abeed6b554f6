package logstore

import "math"

// LastWrite describes an invalid group that Open found at the end of the log, without proof that it
// was synced. The zero value means that there was none.
type LastWrite struct {
	File       string
	FlippedBit int64  // the bit that Open corrected, counted as by vfs.FlipBit, or 0
	Discarded  uint64 // the index from which Open discarded entries as a torn write, or 0
}

// LastWrite returns what Open did with the end of the log.
func (s *Store) LastWrite() LastWrite { return s.lastWrite }

// loadLastWrite examines the bytes after the valid groups of the last segment. If a flipped bit is all
// that makes the next group invalid, it corrects data and indexes the group, whose entries may have
// been acknowledged. Keeping a torn write that lacks only one bit is as safe as keeping a complete one.
func (s *segment) loadLastWrite(data []byte) (w LastWrite) {
	end := s.end
	if f := findFlippedBit(data, end, end, s.seeded, s.lastSum()); f.verified {
		invert(data, f.bit)
		s.scan(data, math.MaxInt64, 0)
		if s.end > end {
			w.File, w.FlippedBit = s.file.Name(), f.bit
		}
	}
	if g, ok := decodeGroupHeader(data[s.end:], s.end, s.seeded); ok {
		w.File, w.Discarded = s.file.Name(), g.first
	}
	return w
}
