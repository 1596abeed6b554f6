package command

import (
	"encoding/binary"
	"math/bits"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
)

// Run is an inclusive range of sequence numbers.
type Run = msgstore.Run

// appendRuns encodes runs, sorted and merged, as a msgpack bin of uvarint pairs: the gap to the
// previous run, and the run's length minus one.
func appendRuns(b []byte, runs []Run) []byte {
	runs = msgstore.NormalizeRuns(runs)
	size, after := 0, uint64(0)
	for _, r := range runs {
		size += uvarintLen(r.From-after) + uvarintLen(r.To-r.From)
		after = r.To
	}
	b = binary.BigEndian.AppendUint32(append(b, 0xc6), uint32(size))
	after = 0
	for _, r := range runs {
		b = binary.AppendUvarint(b, r.From-after)
		b = binary.AppendUvarint(b, r.To-r.From)
		after = r.To
	}
	return b
}

func uvarintLen(v uint64) int { return (bits.Len64(v|1) + 6) / 7 }

// runs decodes the output of appendRuns and appends the runs to into.
func (d *Decoder) runs(into []Run) []Run {
	b, after, start := d.Take(d.Fixed(0xc6, 4)), uint64(0), len(into)
	for len(b) > 0 {
		gap, n := binary.Uvarint(b)
		if n <= 0 {
			d.Fail()
			return into
		}
		length, m := binary.Uvarint(b[n:])
		from := after + gap
		to := from + length
		if m <= 0 || from < after || to < from || gap == 0 && len(into) > start || n+m != uvarintLen(gap)+uvarintLen(length) {
			d.Fail()
			return into
		}
		into, after, b = append(into, Run{From: from, To: to}), to, b[n+m:]
	}
	return into
}
