package fsm

import (
	"errors"
	"fmt"
	"io"

	"github.com/warrenmq/warren/fsm/store"
)

// restore reads a snapshot or an export, builds a new state and swaps it in. On error the old state
// is kept and the new files are removed. With repair set, it refuses a state that is corrupt or
// cannot catch up with the current one.
func (m *Machine) restore(r io.Reader, repair bool) (err error) {
	defer func() {
		// Retrying cannot help, and the entries after such a state could not be applied either.
		if errors.Is(err, store.ErrNewerFormat) && m.options.OnFatal != nil {
			m.options.OnFatal(err)
		}
	}()
	read, err := readSnapshot(r, m.root, &m.progress, m.ownRecord)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	next, err := read.machineState()
	if err == nil && repair && len(read.damaged) > 0 {
		err = read.damaged[0]
	}
	if err == nil {
		err = m.swap(next, read, repair)
	}
	if err != nil {
		if read.files != nil {
			read.files.dir.Retire()
		}
		return fmt.Errorf("restore: %w", err)
	}
	return nil
}

// buildState builds the state from a restored snapshot and verifies it against the hash recorded in
// the snapshot.
func (r *restored) machineState() (*state, error) {
	i, err := decodeImage(r.state)
	if err != nil {
		return nil, err
	}
	s, err := i.state(r.queues)
	if err != nil {
		return nil, err
	}
	if got := s.hash(); got != i.Hash && i.HashVersion == s.hashVersion() && len(r.damaged) == 0 {
		return nil, fmt.Errorf("%w: the state at index %d has hash %x, but the snapshot recorded %x", store.ErrManifest, i.Index, got, i.Hash)
	}
	return s, nil
}

// swap replaces the current state and message files with restored ones, and notifies the observer.
func (m *Machine) swap(next *state, read *restored, repair bool) error {
	m.applying.Lock()
	defer m.applying.Unlock()
	if repair {
		if err := m.catchUp(next); err != nil {
			return err
		}
	}
	m.kept = nil // later entries do not continue the buffered ones
	m.mu.Lock()
	if m.root != nil {
		read.files.lose(read.damaged)
		read.files.mended.Store(read.mended || repair)
		if err := m.root.settle(read.stored); err != nil {
			m.mu.Unlock()
			return err
		}
	}
	old := m.files
	m.state, m.files, m.hashes, m.failed = next, read.files, hashRing{}, nil
	m.featureLevel.Store(uint32(next.featureLevel))
	m.exchanges.Add(1)
	m.hashes.put(next.index, next.hash())
	m.mu.Unlock()
	if old != nil {
		old.dir.Retire()
	}
	if m.options.Observer != nil {
		m.options.Observer.Applied(Applied{Index: next.index, Term: next.term, Replaced: true})
	}
	return nil
}
