package cluster

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"sort"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/logadapter"
	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/logstore"
	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/cluster/stablestore"
	"github.com/warrenmq/warren/cluster/watchdog"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

const (
	// RetainedSnapshots is the number of snapshots kept. The older one is the fallback if the
	// newest is unreadable.
	keptSnapshots = 2
	// logCacheEntries is small because each entry is a whole batch of commands.
	logCacheEntries = 64
	// OpSync is the operation name that Options.Observe receives for an fsync of the segmented log.
	opSync = "Sync"
)

// Stores holds a node's open Raft stores. The watchdog monitors the log and the stable store.
type stores struct {
	Log       raft.LogStore // under watch, trimmed by bytes, with the newest entries in memory
	leaderLog *leaderLog    // the same; nil with bolt
	retained  *retainedLog  // below it
	Stable    raft.StableStore
	Snapshots *snapshotstore.Store
	watchdog  *watchdog.Watchdog
	segments  *logstore.Store // nil with bolt
	closers   []io.Closer     // in the order of opening
	lost      error           // what is missing from the restored state
}

// Open opens the stores and restores the newest readable snapshot. A corrupt log or stable store is
// moved aside, and the identity is then marked as quarantined.
func (n *Node) openStores() (s *stores, err error) {
	c := n.config
	s = &stores{}
	defer func() {
		if err != nil {
			_ = s.Close()
		}
	}()
	s.watchdog = watchdog.New(watchdog.Options{Limit: c.DiskTimeout, OnFailure: n.fail, Stopped: n.disconnected, Observe: n.observeDiskOp})
	if s.Snapshots, err = snapshotstore.New(c.Files, path.Join(c.DataDir, "snapshots"), keptSnapshots, logadapter.Raft(n.log)); err != nil {
		return s, fmt.Errorf("open the snapshots: %w", err)
	}
	found, err := n.restoreNewest(s.Snapshots)
	if err != nil {
		return s, err
	}
	s.lost = found.lost
	if err = n.openStable(s); err != nil {
		return s, err
	}
	log, err := n.openLog(s, found)
	if err != nil {
		return s, err
	}
	if err = n.setAsideSnapshots(s, found); err != nil {
		return s, err
	}
	watched := s.watchdog.Log
	if s.segments != nil {
		watched = s.watchdog.LogInParts
	}
	retained := &retainedLog{LogStore: watched(log), snapshots: s.Snapshots, segments: s.segments, trailing: c.SnapshotBytes}
	s.retained = retained
	if s.segments == nil {
		s.Log, err = raft.NewLogCache(logCacheEntries, retained)
		return s, err
	}
	s.leaderLog = &leaderLog{LogStore: retained, segments: s.segments, watchdog: s.watchdog, isLeader: n.isLeader, fail: n.fail, written: make(chan struct{}, 1)}
	s.Log = s.leaderLog
	return s, nil
}

// mustExist reports whether a missing log or stable store means data loss. During a quarantine, or
// before the node has a cluster, they may have been moved aside on purpose.
func (n *Node) mustExist() bool {
	v := n.identity.Get()
	return v.Log != "" && v.ClusterID != "" && v.Quarantined == ""
}

func (n *Node) openStable(s *stores) error {
	if n.config.Stable != nil {
		s.Stable = s.watchdog.Stable(n.config.Stable)
		return nil
	}
	dir := path.Join(n.config.DataDir, "stable")
	stable, err := stablestore.Open(n.config.Files, dir, n.mustExist())
	var corruption *stablestore.DamageError
	if errors.As(err, &corruption) {
		if err := n.moveAside("stable", s, corruption); err != nil {
			return err
		}
		stable, err = stablestore.Open(n.config.Files, dir, false)
	}
	if err != nil {
		return err
	}
	s.closers = append(s.closers, stable)
	s.Stable = s.watchdog.Stable(stable)
	return nil
}

// openLog opens the log. It moves the log aside and starts a new one if the log is corrupt, does
// not continue from the restored snapshot, or ends before entries that this node acknowledged.
func (n *Node) openLog(s *stores, found restoreResult) (raft.LogStore, error) {
	name, open := "log", func() (raft.LogStore, error) { return n.openSegments(s, found.index) }
	if n.config.LogStore == "bolt" {
		name, open = "log.db", func() (raft.LogStore, error) { return n.openBolt(s) }
	}
	log, err := open()
	if err == nil {
		err = found.checkLog(log)
	}
	if !isLogCorruption(err) {
		return log, err
	}
	if log != nil {
		if err := s.closeLast(); err != nil {
			return nil, err
		}
	}
	if found.cause != nil {
		err = fmt.Errorf("%w; and so: %w", found.cause, err)
	}
	if err := n.moveAside(name, s, err); err != nil {
		return nil, err
	}
	return open()
}

func (n *Node) openBolt(s *stores) (raft.LogStore, error) {
	name := path.Join(n.config.DataDir, "log.db")
	if _, err := n.config.Files.Stat(name); errors.Is(err, fs.ErrNotExist) && n.mustExist() {
		return nil, &missingEntriesError{"the log " + name + " is gone"}
	}
	bolt, err := stablestore.OpenBoltLog(name)
	if err != nil {
		return nil, err
	}
	s.closers = append(s.closers, bolt)
	return bolt, nil
}

func (n *Node) openSegments(s *stores, restored uint64) (raft.LogStore, error) {
	files := vfs.Hook(n.config.Files, func(op vfs.Op, name string, size int, call func(int) error) error {
		return s.watchdog.Part(string(op)+" "+name, func() error { return call(size) })
	})
	store, err := logstore.Open(logstore.Options{FS: files, Dir: path.Join(n.config.DataDir, "log"),
		SegmentSize: n.config.SegmentBytes, Made: n.mustExist(), SnapshotIndex: restored, NewestSnapshot: s.NewestSnapshot,
		Watch: func(sync func() error) error { return s.watchdog.Do(opSync, sync) }})
	if err != nil {
		return nil, fmt.Errorf("open the raft log: %w", err)
	}
	if corruption := store.Dropped(); corruption != nil {
		n.log.Error("dropped a corrupt prefix of the log; the snapshot covers all its entries", "damage", corruption)
	}
	s.segments = store
	s.closers = append(s.closers, store)
	return store, nil
}

// moveAside renames a corrupt store and quarantines the node. Nothing is deleted. A node without a
// cluster has acknowledged nothing, so it starts empty instead of quarantined.
func (n *Node) moveAside(name string, s *stores, corruption error) error {
	if err := n.clearUnusedClusterID(s); err != nil {
		return err
	}
	hasCluster := n.ClusterID() != ""
	if hasCluster {
		if err := n.checkRecoverable(corruption); err != nil {
			return err
		}
		// Persist the quarantine first. Otherwise a crash after the rename would leave an empty log
		// that looks like a new node's.
		if err := n.identity.Update(func(v *peer.Record) { v.Quarantined = corruption.Error() }); err != nil {
			return err
		}
	}
	aside := fmt.Sprintf("%s.damaged-%d", name, n.identity.Get().Boots)
	// The store may be missing altogether.
	if err := n.config.Files.Rename(path.Join(n.config.DataDir, name), path.Join(n.config.DataDir, aside)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("move the damaged %s aside: %w", name, err)
	}
	if err := n.config.Files.SyncDir(n.config.DataDir); err != nil {
		return err
	}
	if !hasCluster {
		n.log.Warn("Raft storage was corrupted before this node joined a cluster; starting empty", "damage", corruption, "moved_to", aside)
		return nil
	}
	n.log.Error("Raft storage is corrupt; node is quarantined until it has fetched the state from its peers",
		"damage", corruption, "moved_to", aside)
	return nil
}

// clearUnusedClusterID clears the cluster ID of a node that adopted it but never took part in Raft.
// The leader adds only empty nodes, so such a node would stay quarantined forever. Term 0 proves
// that it took no part, because Raft persists the term before it votes or stores an entry.
func (n *Node) clearUnusedClusterID(s *stores) error {
	// A lost or recreated stable store proves nothing about the term.
	if v := n.identity.Get(); s.Stable == nil || v.ClusterID == "" || v.Quarantined != "" {
		return nil
	}
	if term, err := s.Stable.GetUint64([]byte("CurrentTerm")); term > 0 || err != nil && err.Error() != "not found" {
		return err
	}
	return n.identity.Update(func(v *peer.Record) { v.ClusterID, v.Founders = "", nil })
}

func (s *stores) NewestSnapshot() (uint64, error) {
	list, err := s.Snapshots.List()
	if err != nil || len(list) == 0 {
		return 0, err
	}
	return list[0].Index, nil
}

// Synced returns the highest index, up to the given one, that is fsynced locally.
func (s *stores) Synced(index uint64) uint64 {
	if s.leaderLog == nil {
		return index
	}
	return s.leaderLog.segments.Synced(index)
}

// WaitSynced returns true once the entry at index is fsynced locally. After a store failure it
// waits until the node is disconnected from its peers and returns false. The entry must not be
// applied then, because the watchdog may have given Raft a no-op in place of an unreadable entry.
func (s *stores) WaitSynced(index uint64) bool {
	if s.watchdog.Err() == nil && (s.leaderLog == nil || s.leaderLog.waitSynced(index) == nil) {
		return true
	}
	s.watchdog.Hold()
	return false
}

func (s *stores) LogBytes() int64 {
	if s.segments == nil {
		return 0
	}
	return s.segments.Size()
}

// closeLast closes the most recently opened store.
func (s *stores) closeLast() error {
	last := len(s.closers) - 1
	c := s.closers[last]
	s.closers = s.closers[:last]
	return c.Close()
}

// Close closes the stores in reverse order of opening and stops the watchdog.
func (s *stores) Close() error {
	var errs []error
	for i := len(s.closers) - 1; i >= 0; i-- {
		errs = append(errs, s.closers[i].Close())
	}
	if s.watchdog != nil {
		s.watchdog.Close()
	}
	return errors.Join(errs...)
}

// retainedLog compacts the log less than Raft requests. Raft counts entries, whose sizes vary a
// millionfold. retainedLog keeps:
//
//   - All entries after the oldest retained snapshot, which is the fallback if the newest is
//     unreadable (rule 16).
//   - The entry at that snapshot's index, whose term Raft needs to replicate to a follower that
//     installed the snapshot.
//   - A minimum number of trailing bytes, so that the entries written during a follower's snapshot
//     install are still available afterwards.
type retainedLog struct {
	raft.LogStore
	snapshots   *snapshotstore.Store
	segments    *logstore.Store
	trailing    int64       // minimum bytes of log to retain
	missingTail atomic.Bool // Raft's last index is beyond the stored log; cleared by the next append
}

// GetLog substitutes a term-0 no-op for an entry that Raft believes it has but that is not stored.
// The no-op conflicts with any leader's entry, so Raft replaces it.
func (k *retainedLog) GetLog(index uint64, log *raft.Log) error {
	err := k.LogStore.GetLog(index, log)
	if errors.Is(err, raft.ErrLogNotFound) && k.missingTail.Load() {
		*log = raft.Log{Index: index, Type: raft.LogNoop}
		return nil
	}
	return err
}

func (k *retainedLog) StoreLogs(logs []*raft.Log) error {
	k.missingTail.Store(false) // clear before any of the entries can be applied
	return k.LogStore.StoreLogs(logs)
}

// IsMonotonic returns true for every store type, so that Raft empties the log after a snapshot
// install. The earlier entries may belong to a divergent history.
func (k *retainedLog) IsMonotonic() bool { return true }

// DeleteRange limits a prefix compaction to the retention rules, and passes a suffix truncation
// through. After a snapshot install, Raft deletes the whole log but still counts the entries beyond
// the snapshot. Those entries are kept; the next append removes them if they conflict.
func (k *retainedLog) DeleteRange(lo, hi uint64) error {
	last, err := k.LastIndex()
	if err != nil {
		return err
	}
	list, err := k.snapshots.List()
	if err != nil {
		return err
	}
	if hi == last {
		if len(list) > 0 && list[0].Index >= lo {
			hi = min(hi, list[0].Index)
		}
		return k.LogStore.DeleteRange(lo, hi)
	}
	end := hi + 1 // exclusive, so that it cannot underflow
	for _, s := range list {
		end = min(end, s.Index)
	}
	if end = k.keepTrailing(lo, end); end <= lo {
		return nil
	}
	return k.LogStore.DeleteRange(lo, end-1)
}

// keepTrailing lowers end until at least the trailing bytes remain from end onwards. For an empty
// log, lo is 0, and Raft may still pass a higher end.
func (k *retainedLog) keepTrailing(lo, end uint64) uint64 {
	if k.segments == nil || end <= lo {
		return end
	}
	return lo + uint64(sort.Search(int(end-lo), func(i int) bool { return k.segments.BytesSince(lo+uint64(i)) < k.trailing }))
}
