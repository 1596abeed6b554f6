package fsm

import (
	"slices"
	"sync"

	"github.com/warrenmq/warren/fsm/store"
)

// maxCorruptions limits the number of corruption reports that are retained.
const maxCorruptions = 1000

// corruptions lists the known corruption in a directory of message files.
type corruptions struct {
	mu      sync.Mutex
	list    []*store.Damage
	missing bool // a restore lost messages because of corruption
}

// ReportCorruption records corruption that makes a record unreadable, although its message is still
// in the index. It does nothing if f is nil.
func (f *Files) ReportCorruption(d *store.Damage) {
	if f == nil {
		return
	}
	f.corruptions.mu.Lock()
	defer f.corruptions.mu.Unlock()
	known := slices.ContainsFunc(f.corruptions.list, func(k *store.Damage) bool { return k.File == d.File && k.Offset == d.Offset })
	if !known && len(f.corruptions.list) < maxCorruptions {
		f.corruptions.list = append(f.corruptions.list, d)
	}
}

// reportLost records corruption found by a restore, whose messages are missing from the index.
func (f *Files) reportLost(damaged []*store.Damage) {
	for _, d := range damaged {
		f.ReportCorruption(d)
	}
	f.corruptions.mu.Lock()
	defer f.corruptions.mu.Unlock()
	f.corruptions.missing = f.corruptions.missing || len(damaged) > 0
}

// Lost returns a corruption error if a restore lost messages, and nil otherwise or if f is nil.
func (f *Files) Lost() error {
	if f == nil {
		return nil
	}
	f.corruptions.mu.Lock()
	defer f.corruptions.mu.Unlock()
	if f.corruptions.missing {
		return f.corruptions.list[0]
	}
	return nil
}

// Incomplete returns the corruption that caused messages to be missing from the state, or nil if
// the state is complete.
func (m *Machine) Incomplete() error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.files.Lost()
}

// FoundDamage records corruption that another component found in a message file, either directly or
// as part of a snapshot. Damaged reports it from then on. It is safe for concurrent use.
func (m *Machine) FoundDamage(file string, offset int64, what string) {
	m.mu.RLock()
	f := m.files
	m.mu.RUnlock()
	f.ReportCorruption(&store.Damage{File: file, Offset: offset, What: what})
}

// Damaged returns the known corruption in the message files, with file, offset and queue. missing
// is true if messages are missing from the state as a result, in which case this node must not
// become leader. Calling Replace with another node's Export repairs the state.
func (m *Machine) Damaged() (damaged []store.Damage, missing bool) {
	m.mu.RLock()
	f := m.files
	m.mu.RUnlock()
	if f == nil {
		return nil, false
	}
	f.corruptions.mu.Lock()
	defer f.corruptions.mu.Unlock()
	for _, d := range f.corruptions.list {
		damaged = append(damaged, *d)
	}
	return damaged, f.corruptions.missing
}
