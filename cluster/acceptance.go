package cluster

import (
	"sync"

	"github.com/hashicorp/raft"
)

// acceptances holds the callbacks of proposals that Raft has neither accepted nor refused yet.
// Raft passes a proposal's bytes to the log store without copying them, so the address of the
// first byte identifies the proposal. The zero value is ready for use.
type acceptances struct {
	mu        sync.Mutex
	callbacks map[*byte]func()
}

// add registers the callback of an entry.
func (a *acceptances) add(entry []byte, accepted func()) {
	if len(entry) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.callbacks == nil {
		a.callbacks = map[*byte]func(){}
	}
	a.callbacks[&entry[0]] = accepted
}

// take removes and returns the callback of an entry, or nil if it has none.
func (a *acceptances) take(entry []byte) func() {
	if len(entry) == 0 {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	accepted := a.callbacks[&entry[0]]
	delete(a.callbacks, &entry[0])
	return accepted
}

// acceptanceLog reports when Raft assigns a log index to a proposal, which Raft's futures reveal
// only after the commit.
type acceptanceLog struct {
	raft.LogStore
	waiting   *acceptances
	appending func(last uint64)
}

func (l acceptanceLog) IsMonotonic() bool {
	store, ok := l.LogStore.(raft.MonotonicLogStore)
	return ok && store.IsMonotonic()
}

func (l acceptanceLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs runs the entries' acceptance callbacks before it writes them, so that the proposer can
// encode its next entry during the write. If the write fails, Raft steps down and appends nothing
// more in this term.
func (l acceptanceLog) StoreLogs(logs []*raft.Log) error {
	for _, log := range logs {
		if accepted := l.waiting.take(log.Data); accepted != nil {
			accepted()
		}
	}
	if len(logs) > 0 {
		l.appending(logs[len(logs)-1].Index)
	}
	return l.LogStore.StoreLogs(logs)
}
