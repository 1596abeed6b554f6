package committed

import "encoding/binary"

const (
	version  = 1
	maxMarks = 64
	markSize = 25 // bytes
)

// mark identifies one entry of a history.
type mark struct {
	Index, Term uint64
	// Appended tells the entries of two leaders with the same term apart. It is 0 if it is unknown.
	Appended int64
	First    bool // no earlier command has this term
}

// contradicts reports whether no log can hold both entries. If b is First, a must be a command.
func (a mark) contradicts(b mark) bool {
	if a.Index == b.Index {
		return a.Term != b.Term || a.Appended != 0 && b.Appended != 0 && a.Appended != b.Appended
	}
	if a.Index > b.Index {
		a, b = b, a
	}
	return a.Term > b.Term || a.Term == b.Term && b.First
}

func encodeMarks(marks []mark) []byte {
	data, _ := binary.Append([]byte{version, byte(len(marks))}, binary.BigEndian, marks) // the size is fixed
	return data
}

// decodeMarks returns nil unless data begins with marks of a known version.
func decodeMarks(data []byte) []mark {
	if len(data) < 2 || data[0] != version || data[1] > maxMarks {
		return nil
	}
	marks := make([]mark, data[1])
	if _, err := binary.Decode(data[2:], binary.BigEndian, marks); err != nil {
		return nil
	}
	return marks
}
