package cluster

import (
	"errors"
	"io"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/committed"
	"github.com/warrenmq/warren/cluster/internal/storage"
	"github.com/warrenmq/warren/fsm/store/segment"
)

// machine wraps the state machine for Raft. It tracks the applied index and lets goroutines wait
// for it. Raft's own applied index runs ahead, because it counts entries when they are queued for
// the state machine.
type machine struct {
	fsm     raft.FSM
	observe func(time.Duration) // may be nil
	report  func() Report
	fatal   func(error)

	progress func() Progress // returns the progress of a restore; may be nil
	log      *slog.Logger

	// waitSynced blocks until the entry is fsynced locally, and returns false if it never will be.
	// A leader commits entries before its own fsync has finished.
	waitSynced func(index uint64) bool
	halted     bool // waitSynced has failed; used only on Raft's FSM goroutine

	stores    *storage.Stores   // set before Raft starts
	committed *committed.Record // likewise
	isLeader  func() bool

	onInstall func() // called after restoring a snapshot sent by the leader
	// recordLevel stores the state's feature level in the identity file.
	recordLevel func() error

	logBytes   atomic.Int64  // log bytes applied since the last snapshot began
	totalBytes atomic.Int64  // log bytes applied since the start
	applied    atomic.Uint64 // index of the last applied command
	waiting    atomic.Int32

	installs atomic.Uint64 // snapshots from the leader that have begun to replace the state

	mu      sync.Mutex // guards changed
	changed chan struct{}
}

var (
	_ raft.FSM                = (*machine)(nil)
	_ raft.ConfigurationStore = (*machine)(nil)
)

var errHalted = errors.New("the Raft log store has failed; restart the node once the disk is healthy")

func (m *machine) Apply(l *raft.Log) any {
	if m.halted = m.halted || !m.waitSynced(l.Index); m.halted {
		return errHalted
	}
	m.committed.Applied(l)
	began := time.Now()
	result := m.apply(l)
	if m.observe != nil {
		m.observe(time.Since(began))
	}
	if err, failed := result.(error); failed {
		m.fatal(err)
	}
	m.logBytes.Add(int64(len(l.Data)))
	m.totalBytes.Add(int64(len(l.Data)))
	m.advance(l.Index)
	return result
}

// segmentFSM is a state machine that can leave data in the log. Package fsm describes the method.
type segmentFSM interface {
	ApplyAt(l *raft.Log, at segment.Position, cache bool) (retained bool, err error)
}

func (m *machine) apply(l *raft.Log) any {
	fsm, ok := m.fsm.(segmentFSM)
	if !ok {
		return m.fsm.Apply(l)
	}
	retained, err := fsm.ApplyAt(l, m.stores.Locate(l.Index), m.isLeader())
	m.stores.Applied(l, retained)
	return err
}

func (m *machine) advance(index uint64) {
	m.applied.Store(index)
	if m.waiting.Load() == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.changed != nil {
		close(m.changed)
		m.changed = nil
	}
}

// StoreConfiguration implements raft.ConfigurationStore. Without it, Raft refuses to take a
// snapshot between a membership change and the next command (rule 16).
func (m *machine) StoreConfiguration(index uint64, c raft.Configuration) {
	if s, ok := m.fsm.(raft.ConfigurationStore); ok {
		s.StoreConfiguration(index, c)
	}
}

func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	if m.halted {
		return nil, errHalted
	}
	m.logBytes.Store(0)
	s, err := m.fsm.Snapshot()
	if err != nil {
		return nil, err
	}
	// The snapshot may use the formats of a level that has only just been reached.
	if err := m.recordLevel(); err != nil {
		s.Release()
		return nil, err
	}
	return s, nil
}

// Restore is called by Raft to install a snapshot from the leader.
func (m *machine) Restore(r io.ReadCloser) error {
	m.installs.Add(1)
	snapshot, err := m.stores.NewestSnapshotMeta()
	if err != nil {
		snapshot.Term = math.MaxUint64 // unknown, so the next command is not marked as the first of its term
	}
	m.committed.Restored(snapshot.Term)
	err = m.restore(r, snapshot.Index)
	if err == nil {
		m.onInstall()
	}
	return err
}

// restore replaces the state with a snapshot that was taken at index.
func (m *machine) restore(r io.ReadCloser, index uint64) error {
	done := m.logRestore()
	err := m.fsm.Restore(r)
	done(err)
	if err != nil {
		return err
	}
	m.logBytes.Store(0)
	if m.report != nil {
		index = m.report().AppliedIndex
	}
	m.advance(index)
	return nil
}

// waitApplied returns true once index is applied, or false if done is closed first.
func (m *machine) waitApplied(index uint64, done <-chan struct{}) bool {
	m.waiting.Add(1)
	defer m.waiting.Add(-1)
	for {
		m.mu.Lock()
		if m.changed == nil {
			m.changed = make(chan struct{})
		}
		changed := m.changed
		m.mu.Unlock()
		if m.applied.Load() >= index {
			return true
		}
		select {
		case <-changed:
		case <-done:
			return m.applied.Load() >= index
		}
	}
}
