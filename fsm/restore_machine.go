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
	read, err := readSnapshot(r, m.root, &m.progress, m.localRecord)
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	next, err := read.machineState()
	if err == nil && repair && len(read.Corruptions) > 0 {
		err = read.Corruptions[0]
	}
	if err == nil {
		err = m.swap(next, read, repair)
	}
	if err != nil {
		if read.Files != nil {
			read.Files.dir.Retire()
		}
		return fmt.Errorf("restore: %w", err)
	}
	return nil
}

// buildState builds the state from a restored snapshot and verifies it against the hash recorded in
// the snapshot.
func (r *Restored) machineState() (*state, error) {
	i, err := decodeImage(r.State)
	if err != nil {
		return nil, err
	}
	s, err := i.state(r.Queues)
	if err != nil {
		return nil, err
	}
	if got := s.hash(); got != i.Hash && i.HashVersion == s.hashVersion() && len(r.Corruptions) == 0 {
		return nil, fmt.Errorf("%w: the state at index %d has hash %x, but the snapshot recorded %x", store.ErrManifest, i.Index, got, i.Hash)
	}
	return s, nil
}

// swap replaces the current state and message files with restored ones, and notifies the observer.
func (m *Machine) swap(next *state, read *Restored, repair bool) error {
	m.applying.Lock()
	defer m.applying.Unlock()
	if repair {
		if err := m.catchUp(next); err != nil {
			return err
		}
	}
	m.buffer = nil // later entries do not continue the buffered ones
	m.mu.Lock()
	if m.root != nil {
		read.Files.reportLost(read.Corruptions)
		read.Files.needsSnapshot.Store(read.needsSnapshot || repair)
		if err := m.root.CleanUp(read.stored); err != nil {
			m.mu.Unlock()
			return err
		}
	}
	old := m.files
	m.state, m.files, m.hashes, m.failed = next, read.Files, hashRing{}, nil
	m.featureLevel.Store(uint32(next.featureLevel))
	m.exchangesVersion.Add(1)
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
