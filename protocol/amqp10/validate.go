package amqp10

// Limits of one value.
const (
	maxDepth     = 64   // nested lists, maps, arrays and descriptors
	maxZeroWidth = 4096 // array elements that take no bytes, in total
)

var errTruncated = Errorf(DecodeError, "a value is truncated")

// Split validates the value at the start of b, in time proportional to its size.
func Split(b []byte) (v Value, rest []byte, err error) { return new(validator).split(b) }

type validator struct {
	shallow   bool // skip the elements of lists, maps and arrays
	zeroWidth uint64
}

func (c *validator) split(b []byte) (v Value, rest []byte, err error) {
	if rest, err = c.values(b, 1, 0); err != nil {
		return nil, nil, err
	}
	n := len(b) - len(rest)
	return b[:n:n], rest, nil
}

// values validates a constructor and count values that share it.
func (c *validator) values(b []byte, count uint64, depth int) (rest []byte, err error) {
	if len(b) > 2 && b[0] == codeDescribed && b[1] == codeSmallUlong {
		b, depth = b[3:], depth+1
	}
	switch {
	case depth > maxDepth:
		return nil, Errorf(DecodeError, "values are nested more than %d levels deep", maxDepth)
	case len(b) == 0:
		return nil, errTruncated
	case kindOf[b[0]] == 0:
		return nil, Errorf(DecodeError, "unknown type constructor 0x%02x", b[0])
	case b[0] == codeDescribed:
		if b, err = c.values(b[1:], 1, depth+1); err != nil {
			return nil, err
		}
		return c.values(b, count, depth+1)
	}
	code, w, b := b[0], width(b[0]), b[1:]
	if w == 0 && count > 1 {
		c.zeroWidth += count
		if c.zeroWidth > maxZeroWidth {
			return nil, Errorf(DecodeError, "arrays have more than %d elements of zero width", maxZeroWidth)
		}
		return b, nil
	}
	for ; count > 0 && err == nil; count-- {
		if len(b) < w || extent(code, b) > uint64(len(b)) {
			return nil, errTruncated
		}
		n := extent(code, b)
		if code >= firstCounted && !c.shallow {
			err = c.compound(kindOf[code], w, b[w:n], depth+1)
		}
		b = b[n:]
	}
	return b, err
}

// compound validates a count of w bytes and the elements that follow it.
func (c *validator) compound(k Kind, w int, b []byte, depth int) (err error) {
	if len(b) < w {
		return errTruncated
	}
	count, b := unsigned(b[:w]), b[w:]
	switch {
	case k == Map && count%2 != 0:
		return Errorf(DecodeError, "a map has a key without a value")
	case k == Array && (count > 0 || len(b) > 0): // some clients omit an empty array's constructor
		b, err = c.values(b, count, depth)
	default:
		for ; count > 0 && err == nil; count-- {
			b, err = c.values(b, 1, depth)
		}
	}
	if err == nil && len(b) > 0 {
		return Errorf(DecodeError, "%d bytes follow the last element of a value of type %s", len(b), k)
	}
	return err
}
