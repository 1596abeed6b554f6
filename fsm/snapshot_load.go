package fsm

import (
	"errors"
	"fmt"
	"io"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/store"
)

// restore reads a snapshot or an export, builds a new state and swaps it in. On error the old state
// is kept and the new files are removed. With repair set, it refuses a state that is corrupt, or
// that is older than the current one and cannot be brought up to date from buffered entries.
func (m *Machine) restore(r io.Reader, repair bool) (err error) {
	defer func() {
		// A state in a newer format is fatal: retrying cannot help, and this release could not
		// apply the entries that follow it either.
		if errors.Is(err, store.ErrNewerFormat) && m.options.OnFatal != nil {
			m.options.OnFatal(err)
		}
	}()
	restored, err := msgstore.Restore(r, msgstore.RestoreOptions{Root: m.root, Progress: &m.progress,
		CheckState: refuseNewerImage, ShareFiles: allowsSharedFiles, LocalRecord: m.localRecord})
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	next, err := buildState(restored)
	if err == nil && repair && len(restored.Corruptions) > 0 {
		err = restored.Corruptions[0]
	}
	if err == nil {
		err = swapState(m, next, restored, repair)
	}
	if err != nil {
		restored.Discard()
		return fmt.Errorf("restore: %w", err)
	}
	return nil
}

// buildState builds the state from a restored snapshot and verifies it against the hash recorded in
// the snapshot.
func buildState(r *msgstore.Restored) (*state, error) {
	i, err := decodeImage(r.State)
	if err != nil {
		return nil, err
	}
	s, err := i.state(r.Queues)
	if err != nil {
		return nil, err
	}
	if got := s.hash(); got != i.Hash && i.HashVersion == hashVersion(s.featureLevel) && len(r.Corruptions) == 0 {
		return nil, fmt.Errorf("%w: the state at index %d has hash %x, but the snapshot recorded %x",
			store.ErrManifest, i.Index, got, i.Hash)
	}
	return s, nil
}

// swapState replaces the current state and message files with restored ones, and notifies the observer.
func swapState(m *Machine, next *state, restored *msgstore.Restored, repair bool) error {
	replay := newReplayer(m.options, m.root, next, restored.Files)
	if repair {
		if err := replay.approach(m.currentBuffer()); err != nil {
			return err
		}
	}
	m.applying.Lock()
	defer m.applying.Unlock()
	if repair {
		if err := replay.finish(m.buffer, stateOf(m).index); err != nil {
			return err
		}
		next = stateOf(replay.machine)
	}
	m.buffer = nil // the entries buffered so far belong to the replaced state
	m.mu.Lock()
	if err := restored.Commit(repair); err != nil {
		m.mu.Unlock()
		return err
	}
	old := m.files
	m.opaqueState, m.files, m.hashes, m.failed = next, restored.Files, hashRing{}, nil
	m.featureLevel.Store(uint32(next.featureLevel))
	publishDueHeaders(m)
	m.exchangesVersion.Add(1)
	m.access++
	m.hashes.put(next.index, next.hash())
	m.mu.Unlock()
	if old != nil {
		old.Retire()
	}
	if m.options.Observer != nil {
		m.options.Observer.Applied(Applied{Index: next.index, Term: next.term, Replaced: true})
	}
	return nil
}

// Progress reports the messages and body bytes that a restore has processed, and their totals.
type Progress struct{ Messages, Of, Bytes, OfBytes uint64 }

// Restoring returns the progress of the current or most recent restore.
func (m *Machine) Restoring() Progress {
	var p Progress
	p.Messages, p.Of, p.Bytes, p.OfBytes = m.progress.Load()
	return p
}
