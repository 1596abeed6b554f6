package traffic

import (
	"encoding/binary"
	"math/bits"
)

// series is the recent history of one object. An idle object takes a few bytes, and a busy one
// about ten more per sample. A copy stays valid while the original is updated.
type series struct {
	last    string // the Values at the latest sample, as appendValues encodes them
	changes []byte // per sample that changed a value, oldest first: its number and the differences
	seen    int    // number of the latest sample that included the object
	active  int    // number of the latest sample that changed a metric other than Stalled
}

// appendValues appends a bit set of the metrics that are not zero, and then their values.
func appendValues(b []byte, v *Values) []byte {
	var set uint64
	for m, value := range v {
		if value != 0 {
			set |= 1 << m
		}
	}
	b = binary.AppendUvarint(b, set)
	for ; set != 0; set &= set - 1 {
		b = binary.AppendVarint(b, v[bits.TrailingZeros64(set)])
	}
	return b
}

// cutValues decodes what appendValues wrote at the start of b. An empty b yields zeros.
func cutValues(b []byte) (v Values, rest []byte) {
	set, n := binary.Uvarint(b)
	for b = b[n:]; set != 0; set &= set - 1 {
		v[bits.TrailingZeros64(set)], n = binary.Varint(b)
		b = b[n:]
	}
	return v, b
}

// cutChange decodes the first element of series.changes.
func cutChange(b []byte) (sample int, difference Values, rest []byte) {
	number, n := binary.Uvarint(b)
	difference, rest = cutValues(b[n:])
	return int(number), difference, rest
}

// record stores the values of the sample with the given number. Sample 0 has no predecessor, so it
// changes nothing.
func (s *series) record(sample int, v *Values) {
	s.seen = sample
	var buffer [binary.MaxVarintLen64 * (int(metrics) + 1)]byte
	encoded := appendValues(buffer[:0], v)
	if string(encoded) == s.last {
		return
	}
	difference, _ := cutValues([]byte(s.last))
	if s.last = string(encoded); sample == 0 {
		return
	}
	for m := range difference {
		if difference[m] = v[m] - difference[m]; difference[m] != 0 && Metric(m) != Stalled {
			s.active = sample
		}
	}
	s.changes = appendValues(binary.AppendUvarint(s.changes, uint64(sample)), &difference)
}

// forget drops the changes made by the samples up to the given number.
func (s *series) forget(upto int) {
	if s.changes = s.changesAfter(upto); len(s.changes) == 0 {
		s.changes = nil
	}
}

// changesAfter returns the part of changes that the samples after the given one have made.
func (s *series) changesAfter(number int) []byte {
	b := s.changes
	for len(b) > 0 {
		sample, n := binary.Uvarint(b)
		if int(sample) > number {
			break
		}
		set, k := binary.Uvarint(b[n:])
		b = b[n+k:]
		for left := bits.OnesCount64(set); left > 0; b = b[1:] {
			if b[0] < 0x80 { // the last byte of a varint
				left--
			}
		}
	}
	return b
}

// addTo adds the object's values at consecutive samples to the elements of into. first is the
// number of the sample for into[0].
func (s *series) addTo(into []Values, first int) {
	value, _ := cutValues([]byte(s.last))
	later := s.changesAfter(first)
	for b := later; len(b) > 0; {
		var difference Values
		_, difference, b = cutChange(b)
		for m := range value {
			value[m] -= difference[m]
		}
	}
	for i := range into {
		if sample, _ := binary.Uvarint(later); len(later) > 0 && int(sample) == first+i {
			var difference Values
			_, difference, later = cutChange(later)
			value.Add(&difference)
		}
		into[i].Add(&value)
	}
}
