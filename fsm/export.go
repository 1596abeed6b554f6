package fsm

import (
	"errors"
	"io"
)

// Export writes the whole state at one index as a stream that Replace can read. Apply continues
// while the stream is written.
func (m *Machine) Export(w io.Writer) (index uint64, err error) {
	s, err := m.takeSnapshot()
	if err != nil {
		return 0, err
	}
	defer s.release()
	return s.index, s.Stream(w)
}

// Replace replaces the whole state with an exported one. Apply then skips entries up to that
// state's index. The current state is kept if Replace fails, which includes the case that the
// export is behind and the entries buffered by Keep do not close the gap.
func (m *Machine) Replace(r io.Reader) error {
	err := m.restore(m.abortOnOverflow(r), true)
	if errors.Is(err, ErrOutrun) {
		return ErrOutrun // drop the wrapping, which would report the aborted stream as corrupt
	}
	return err
}
