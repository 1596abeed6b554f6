package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/logadapter"
	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/logstore"
	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/cluster/stablestore"
	"github.com/warrenmq/warren/cluster/watchdog"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Options configures Open. All fields are required unless stated otherwise.
type Options struct {
	Files    vfs.FS
	DataDir  string
	Identity *peer.Identity // persists the reason if the node has to be quarantined
	Logger   *slog.Logger

	LogStore      string           // "segments" or "bolt"
	SegmentBytes  int64            // size of a log segment
	TrailingBytes int64            // size of the log that compaction keeps behind the newest snapshot
	LogAge        time.Duration    // see Stores.ExpireLog; 0 for no limit
	SnapshotBytes int64            // usual size of the log between two snapshots
	DiskTimeout   time.Duration    // longest allowed disk operation; 0 selects the watchdog's default
	Stable        raft.StableStore // optional replacement for the stable store on disk

	// SpareSpace returns the bytes by which the log may grow for TrailingBytes and for other voters.
	// If that is negative, the log shrinks, but keeps up to SnapshotBytes behind the snapshot.
	SpareSpace func() int64

	// Standalone means that the configuration names no peers to recover lost data from.
	Standalone bool

	// Restore loads a snapshot that ends at index into the state machine.
	Restore func(r io.ReadCloser, index uint64) error
	// Receive, if set, stores the stream of a leader's snapshot in sink. base is the newest snapshot or
	// nil, and dir is the path for a temporary directory.
	Receive func(sink io.Writer, stream, base io.Reader, dir string) error
	// Reset, if set, empties the state machine after every snapshot has failed to restore.
	Reset func() error
	// Unreadable reports whether an error from Restore means that the snapshot is corrupt. If it is
	// nil, every error does.
	Unreadable func(error) bool
	// Incomplete returns an error describing the data that a partial restore left out, or nil.
	Incomplete func() error

	// IsLeader reports whether Raft is in the leader state.
	IsLeader func() bool
	// OnFailure is called when a store fails or hangs. The node must then stop (rule 19).
	OnFailure func(error)
	// Disconnected is closed once the node no longer talks to its peers and Raft is shutting down.
	Disconnected <-chan struct{}
	// Observe receives the name and duration of store operations. It must not block.
	Observe func(op string, d time.Duration)

	// OnCorruptFile, if set, is called for corruption in a state machine file that a snapshot
	// references.
	OnCorruptFile func(name string, offset int64, what string)
	// OnSnapshotLost is called after a snapshot was found corrupt while Raft was reading it. The
	// node should take a new one.
	OnSnapshotLost func()
}

// Open opens the stores and restores the newest readable snapshot. A corrupt log or stable store is
// moved aside, and the identity is then marked as quarantined.
func Open(opt Options) (*Stores, error) {
	s := &Stores{opt: opt}
	if err := s.open(); err != nil {
		_ = s.Close()
		return nil, err
	}
	return s, nil
}

func (s *Stores) open() (err error) {
	c := s.opt
	s.watchdog = watchdog.New(watchdog.Options{Limit: c.DiskTimeout, OnFailure: c.OnFailure,
		Stopped: c.Disconnected, Observe: c.Observe})
	if s.Snapshots, err = snapshotstore.New(c.Files, path.Join(c.DataDir, "snapshots"),
		RetainedSnapshots, logadapter.Raft(s.opt.Logger)); err != nil {
		return fmt.Errorf("open the snapshots: %w", err)
	}
	found, err := s.restoreNewest()
	if err != nil {
		return err
	}
	s.lost = found.lost
	if err = s.openStable(); err != nil {
		return err
	}
	log, err := s.openLog(found)
	if err != nil {
		return err
	}
	if err = s.setAsideSnapshots(found); err != nil {
		return err
	}
	watched := s.watchdog.Log
	if s.segments != nil {
		watched = s.watchdog.LogInParts
	}
	retained := &retainedLog{LogStore: watched(log), snapshots: s.Snapshots, segments: s.segments,
		trailing: c.TrailingBytes, minTrailing: min(c.TrailingBytes, c.SnapshotBytes), segmentBytes: c.SegmentBytes,
		leaseMargin: c.SnapshotBytes, spareSpace: c.SpareSpace}
	s.retained = retained
	if list, _ := retained.listSnapshots(); len(list) > 0 {
		retained.compactable.Store(list[len(list)-1].Index)
	}
	if s.segments == nil {
		s.Log, err = raft.NewLogCache(logCacheEntries, retained)
		return err
	}
	s.leaderLog = &leaderLog{LogStore: retained, segments: s.segments, watchdog: s.watchdog,
		entries: &s.Entries, isLeader: c.IsLeader, fail: c.OnFailure, written: make(chan struct{}, 1)}
	s.Log = s.leaderLog
	return nil
}

// mustExist reports whether a missing log or stable store means data loss. During a quarantine, or
// before the node has a cluster, they may have been moved aside on purpose.
func (s *Stores) mustExist() bool {
	v := s.opt.Identity.Get()
	return v.Log != "" && v.ClusterID != "" && v.Quarantined == ""
}

func (s *Stores) openStable() error {
	if s.opt.Stable != nil {
		s.Stable = s.watchdog.Stable(s.opt.Stable)
		return nil
	}
	dir := path.Join(s.opt.DataDir, "stable")
	stable, err := stablestore.Open(s.opt.Files, dir, s.mustExist())
	if corruption, ok := errors.AsType[*stablestore.DamageError](err); ok {
		if err := s.moveAside("stable", corruption); err != nil {
			return err
		}
		stable, err = stablestore.Open(s.opt.Files, dir, false)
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
func (s *Stores) openLog(found restoreResult) (raft.LogStore, error) {
	name, open := "log", func() (raft.LogStore, error) { return s.openSegments(found.index) }
	if s.opt.LogStore == "bolt" {
		name, open = "log.db", func() (raft.LogStore, error) { return s.openBolt() }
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
		err = fmt.Errorf("%w; the log cannot replace that snapshot: %w", found.cause, err)
	}
	if err := s.moveAside(name, err); err != nil {
		return nil, err
	}
	return open()
}

func (s *Stores) openBolt() (raft.LogStore, error) {
	name := path.Join(s.opt.DataDir, "log.db")
	if _, err := s.opt.Files.Stat(name); errors.Is(err, fs.ErrNotExist) && s.mustExist() {
		return nil, &missingEntriesError{"the log file " + name + " is missing"}
	}
	bolt, err := stablestore.OpenBoltLog(name)
	if err != nil {
		return nil, err
	}
	s.closers = append(s.closers, bolt)
	return bolt, nil
}

func (s *Stores) openSegments(restored uint64) (raft.LogStore, error) {
	files := vfs.Hook(s.opt.Files, func(op vfs.Op, name string, size int, call func(int) error) error {
		return s.watchdog.Part(string(op)+" "+name, func() error { return call(size) })
	})
	store, err := logstore.Open(logstore.Options{FS: files, Dir: path.Join(s.opt.DataDir, "log"),
		SegmentSize: s.opt.SegmentBytes, SegmentSpan: s.opt.LogAge / segmentsPerAge,
		Made: s.mustExist(), SnapshotIndex: restored, NewestSnapshot: s.NewestSnapshot,
		Watch: func(sync func() error) error { return s.watchdog.Do(OpSync, sync) }})
	if err != nil {
		return nil, fmt.Errorf("open the raft log: %w", err)
	}
	if corruption := store.Dropped(); corruption != nil {
		s.opt.Logger.Error("dropped a corrupt prefix of the log; the snapshot covers all its entries",
			"damage", corruption)
	}
	last := store.LastWrite()
	if last.FlippedBit != 0 {
		s.opt.Logger.Warn("corrected a flipped bit in the last write of the log", "file", last.File, "byte", last.FlippedBit/8)
	}
	if last.Discarded != 0 {
		s.opt.Logger.Warn("discarded the last write of the log, which a crash interrupted or the disk corrupted",
			"file", last.File, "index", last.Discarded)
	}
	s.segments = store
	s.closers = append(s.closers, store)
	return store, nil
}

// UndoPartialBootstrap lets a bootstrap that was interrupted by a crash run again. Raft writes term
// 1 before the first log entry, and would treat that term alone as existing state. A bootstrapping
// node in term 1 with no vote, log or snapshot was never part of a running cluster, so its term can
// be reset.
func (s *Stores) UndoPartialBootstrap() error {
	v := s.opt.Identity.Get()
	if len(v.Founders) == 0 || v.Quarantined != "" {
		return nil
	}
	last, err := s.Log.LastIndex()
	if err != nil || last > 0 {
		return err
	}
	newest, err := s.NewestSnapshot()
	if err != nil || newest > 0 {
		return err
	}
	term, voted := uint64(0), uint64(0)
	for key, value := range map[string]*uint64{"CurrentTerm": &term, "LastVoteTerm": &voted} {
		if *value, err = s.Stable.GetUint64([]byte(key)); err != nil && err.Error() != "not found" {
			return err
		}
	}
	if term != 1 || voted != 0 {
		return nil
	}
	return s.Stable.SetUint64([]byte("CurrentTerm"), 0)
}
