package listener

import (
	"io"
	"slices"
)

// lookaheadStep is the number of bytes that a lookahead reads at a time. It fits the first message
// of most plain-text clients, which then need no additional read.
const lookaheadStep = 512

// lookahead is a reader whose next bytes can be inspected. It holds no buffer once they are read.
type lookahead struct {
	from io.Reader
	data []byte // received but not yet returned by Read
}

func (a *lookahead) Read(b []byte) (int, error) {
	if len(a.data) == 0 {
		return a.from.Read(b)
	}
	n := copy(b, a.data)
	a.skip(n)
	return n, nil
}

func (a *lookahead) skip(n int) {
	if a.data = a.data[n:]; len(a.data) == 0 {
		a.data = nil
	}
}

// fill waits until data holds at least n bytes.
func (a *lookahead) fill(n int) error {
	for len(a.data) < n {
		a.data = slices.Grow(a.data, lookaheadStep)
		got, err := a.from.Read(a.data[len(a.data):cap(a.data)])
		if a.data = a.data[:len(a.data)+got]; err != nil && len(a.data) < n {
			return err
		}
	}
	return nil
}

// startsWith reports whether the next bytes are prefix. It waits for no more than it needs to tell.
func (a *lookahead) startsWith(prefix string) (bool, error) {
	for i := range len(prefix) {
		if err := a.fill(i + 1); err != nil || a.data[i] != prefix[i] {
			return false, err
		}
	}
	return true, nil
}
