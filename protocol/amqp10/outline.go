package amqp10

import (
	"io"
	"slices"
)

const (
	maxSectionHead  = 1024      // bytes of a section's descriptors, constructor and size
	maxOutlineBytes = 512 << 10 // of a message without the contents of its body sections
)

// Outline is ParseMessage for a message that is not in memory. It neither reads nor validates the
// contents of the body sections, which are placeholders in m. body has the content of a single data
// section, or else all body sections. An error of r is returned unchanged.
func Outline(r io.ReaderAt, size int64) (m Message, body *io.SectionReader, err error) {
	var outline []byte
	var from, to, content int64 // of the body sections, and of the last one's content
	buffer := make([]byte, maxSectionHead)
	for at := int64(0); at < size; {
		b := buffer[:min(maxSectionHead, size-at)]
		if n, err := r.ReadAt(b, at); n < len(b) {
			return m, nil, err
		}
		descriptors, length, err := measure(b)
		if err != nil {
			return m, nil, err
		}
		d, code := Value(b).Descriptor(), b[descriptors]
		isBody := d >= TypeData && d <= TypeAMQPValue
		switch {
		case length > size-at:
			return m, nil, errTruncated
		case len(outline) > maxOutlineBytes || !isBody && length > maxOutlineBytes-int64(len(outline)):
			return m, nil, Errorf(ResourceLimitExceeded, "the message exceeds %d bytes without its body", maxOutlineBytes)
		case isBody:
			if to == 0 {
				from = at
			}
			to, content = at+length, at+int64(descriptors+1+width(code))
			outline = appendEmpty(append(outline, b[:descriptors]...), code)
		default:
			start := len(outline)
			outline = slices.Grow(outline, int(length))[:start+int(length)]
			if n, err := r.ReadAt(outline[start:], at); n < int(length) {
				return m, nil, err
			}
		}
		at += length
	}
	if m, err = ParseMessage(outline); m.IsData {
		from = content
	}
	return m, io.NewSectionReader(r, from, to-from), err
}

// measure returns the size of the descriptors, and the whole size, of the value that starts in b.
func measure(b []byte) (descriptors int, size int64, err error) {
	rest := b
	for len(rest) > 0 && rest[0] == codeDescribed {
		if _, rest, err = Split(rest[1:]); err != nil {
			return 0, 0, err
		}
	}
	if len(rest) == 0 || len(rest) <= width(rest[0]) {
		return 0, 0, errTruncated
	}
	descriptors = len(b) - len(rest)
	return descriptors, int64(descriptors) + 1 + int64(extent(rest[0], rest[1:])), nil
}

// appendEmpty appends the zero or empty value of a constructor.
func appendEmpty(b []byte, code byte) []byte {
	b = append(b, code)
	if code >= firstCounted {
		b = appendUnsigned(b, width(code), uint64(width(code)))
	}
	return appendUnsigned(b, width(code), 0)
}
