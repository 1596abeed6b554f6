package annotation

import "encoding/binary"

// These start an unsigned field of 32 or 64 bits with an empty name, which Merge never returns. The
// images of a Table of counts can therefore share a list with those of a Table of headers.
const (
	failuresPrefix = "\x00i"
	bothPrefix     = "\x00l"
)

// Counts divides the requeues of a message.
type Counts struct {
	Failures uint32 // failed deliveries
	Unseen   uint32 // deliveries that never reached an application
}

// Fields returns the fields of an entry that holds the counts instead of headers.
func (c Counts) Fields() []byte {
	if c.Unseen == 0 {
		return binary.BigEndian.AppendUint32([]byte(failuresPrefix), c.Failures)
	}
	return binary.BigEndian.AppendUint64([]byte(bothPrefix), uint64(c.Unseen)<<32|uint64(c.Failures))
}

// ParseCounts is the inverse of Counts.Fields. ok is false for any other fields.
func ParseCounts(fields []byte) (c Counts, ok bool) {
	switch {
	case len(fields) == len(failuresPrefix)+4 && string(fields[:2]) == failuresPrefix:
		return Counts{Failures: binary.BigEndian.Uint32(fields[2:])}, true
	case len(fields) == len(bothPrefix)+8 && string(fields[:2]) == bothPrefix:
		return Counts{Unseen: binary.BigEndian.Uint32(fields[2:]), Failures: binary.BigEndian.Uint32(fields[6:])}, true
	}
	return c, false
}
