package cluster

import (
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// currentTermKey is the key under which Raft stores its term.
const currentTermKey = "CurrentTerm"

// termStore skips writes of an unchanged term. Raft repeats that write when a leader or candidate
// becomes a follower within a term, which must not wait for a slow or failed disk.
type termStore struct {
	raft.StableStore
	stored atomic.Uint64 // the last term that this process wrote; 0 if none
}

// SetUint64 implements raft.StableStore.
func (s *termStore) SetUint64(key []byte, value uint64) error {
	if string(key) != currentTermKey {
		return s.StableStore.SetUint64(key, value)
	}
	if value != 0 && value == s.stored.Load() {
		return nil
	}
	err := s.StableStore.SetUint64(key, value)
	if err == nil {
		s.stored.Store(value)
	}
	return err
}
