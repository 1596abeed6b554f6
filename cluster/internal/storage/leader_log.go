package storage

import (
	"errors"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/entrypool"
	"github.com/warrenmq/warren/cluster/logstore"
	"github.com/warrenmq/warren/cluster/watchdog"
)

// maxUnsynced is the size in bytes of the largest batch that a leader replicates before its own
// fsync.
const maxUnsynced = 4 << 20

// leaderLog overlaps the leader's fsync with replication (Raft thesis, section 10.2.1).
// hashicorp/raft makes a leader fsync an entry before sending it, so each confirm would wait for
// two fsyncs in sequence. Instead, leaderLog writes a leader's commands, returns at once, and
// fsyncs in the background. Raft then counts the entries as stored too early, so every consequence
// of that is held back:
//
//   - The state machine applies only locally fsynced entries (Stores.WaitSynced), so no confirm,
//     read or snapshot includes an unsynced one.
//   - The commit index sent to followers is capped at the last fsynced entry (Stores.Synced).
//   - A deposed leader lets Raft read such an entry only after its fsync, because the new leader
//     then counts this node's copy.
//
// Until the fsync, the entry is in this process's memory, so no candidate without it gets this
// node's vote. If the process dies, everything that Raft concluded from the entry is lost with it.
// Configuration entries and the first entry of a term are fsynced immediately, because Raft acts on
// their commit internally.
type leaderLog struct {
	raft.LogStore // fsyncs before StoreLogs returns
	segments      *logstore.Store
	watchdog      *watchdog.Watchdog
	entries       *entrypool.Pool
	isLeader      func() bool   // reports Raft's state; exact in StoreLogs, which runs on Raft's main goroutine
	fail          func(error)   // fails the node
	written       chan struct{} // signals syncLoop; capacity 1
}

func (l *leaderLog) IsMonotonic() bool { return true }

func (l *leaderLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

func (l *leaderLog) StoreLogs(logs []*raft.Log) error {
	if !l.isLeader() {
		l.entries.Storing(logs)
		return l.LogStore.StoreLogs(logs)
	}
	size := 0
	for _, log := range logs {
		size += len(log.Data)
		if log.Type != raft.LogCommand || size > maxUnsynced {
			return l.LogStore.StoreLogs(logs)
		}
	}
	if err := l.watchdog.Do("WriteLogs", func() error { return l.segments.WriteLogs(logs) }); err != nil {
		return err
	}
	select {
	case l.written <- struct{}{}:
	default:
	}
	return nil
}

// GetLog reads an entry. Unless this node is the leader, it first waits for the entry's fsync. Raft
// calls it from several goroutines.
func (l *leaderLog) GetLog(index uint64, log *raft.Log) error {
	if !l.isLeader() {
		_ = l.waitSynced(index) // if the store has failed, the read below returns the error
	}
	l.entries.Reading(index)
	return l.LogStore.GetLog(index, log)
}

// waitSynced returns once all written entries up to index are fsynced. Usually syncLoop is already
// doing that.
func (l *leaderLog) waitSynced(index uint64) error {
	if l.segments.Synced(index) == index {
		return nil
	}
	return l.segments.SyncTo(index)
}

// syncLoop fsyncs written entries until done is closed. After that, waitSynced does the fsync
// itself.
func (l *leaderLog) syncLoop(done <-chan struct{}) {
	for {
		select {
		case <-l.written:
			// Report a failure here, because Sync also returns errors of background writes, which
			// the watchdog does not see.
			if err := l.segments.Sync(); err != nil && !errors.Is(err, logstore.ErrClosed) {
				l.fail(err)
			}
		case <-done:
			return
		}
	}
}
