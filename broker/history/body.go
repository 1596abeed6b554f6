package history

import (
	"bytes"
	"fmt"
	"math/rand/v2"
)

// Body returns a message body of random size that encodes id. Most bodies are small, some are up to
// 20 KiB, and a few are large enough to be sent in parts.
func Body(r *rand.Rand, id string) []byte {
	size := r.IntN(200)
	switch n := r.IntN(1000); {
	case n < 1: // large bodies are rare, because one costs as much to simulate as 1,000 small ones
		size = 1<<20 + r.IntN(300<<10)
	case n < 50:
		size = r.IntN(20 << 10)
	}
	return Small(id, size)
}

// Small returns a message body that encodes id, followed by size bytes of padding.
func Small(id string, size int) []byte {
	return append(fmt.Appendf(nil, "%s|%d|", id, size), bytes.Repeat([]byte{'x'}, size)...)
}

// Read returns the ID in a body created by [Body] or [Small], or "" if the body is corrupt.
func Read(body []byte) (id string) {
	name, rest, _ := bytes.Cut(body, []byte("|"))
	_, padding, _ := bytes.Cut(rest, []byte("|"))
	if len(bytes.Trim(padding, "x")) > 0 || !bytes.HasPrefix(body, fmt.Appendf(nil, "%s|%d|", name, len(padding))) {
		return ""
	}
	return string(name)
}
