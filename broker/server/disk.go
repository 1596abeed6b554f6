package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/warrenmq/warren/broker/internal/limit/removal"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Limits derived from Config.MinDiskFree.
const (
	// The reserve file, which is released when the disk is full, takes MinDiskFree/reserveDivisor.
	reserveDivisor = 4
	// In-flight commands are limited to MinDiskFree/inFlightDivisor, because after a disk alarm
	// they must still be written twice: to the log and to message files.
	inFlightDivisor = 4
	minInFlight     = 1 << 20 // bytes
	// The log between two snapshots is limited to MinDiskFree/logDivisor, because its messages must
	// be copied to message files before it can be truncated.
	logDivisor  = 3
	minLogBytes = 1 << 20 // bytes
)

// Compaction may use 1/compactionDivisor of the free disk space for its copies.
const compactionDivisor = 2

// A snapshot waits for a burst of at most maxBurstBytes, which bounds the log that a restart replays,
// and of at most 1/burstDivisor of the disk space above MinDiskFree.
const (
	maxBurstBytes = 512 << 20
	burstDivisor  = 4
)

// Removed files are freed at full speed while less than this is free above twice MinDiskFree, where
// the node begins to throttle publishers.
const removalMargin = 512 << 20

// Names in the data directory.
const (
	reserveFile = "reserve"
	removedDir  = "removed"
)

// disk tracks the free space in the data directory's file system.
type disk struct {
	minFree uint64 // free bytes below which the disk counts as full; from Config.MinDiskFree
	dir     string
	space   vfs.Spacer // counts removed files as free; nil if the file system cannot report free space
	removal *removal.FS
	reserve *vfs.Reserve // nil if minFree is 0 or space is nil

	allowsBursts bool // no snapshot interval is configured

	mu        sync.Mutex // guards reclaimed and settled
	reclaimed uint64     // applied index of the last snapshot that was taken to free disk space
	settled   bool       // two snapshots have been taken at the index in reclaimed
}

// openDisk initializes s.disk. It wraps files with paced removal, and with the disk reserve if one
// is configured. The caller must close s.disk.removal, even after an error.
func (s *Server) openDisk(files vfs.FS) (vfs.FS, error) {
	c := s.config
	space, _ := c.Cluster.Files.(vfs.Spacer)
	paced := removal.New(files, removal.Options{Dir: filepath.Join(c.Cluster.DataDir, removedDir), Space: space,
		MinFree: 2*c.MinDiskFree + removalMargin, Logger: c.Logger})
	s.disk = &disk{minFree: c.MinDiskFree, dir: c.Cluster.DataDir, removal: paced}
	if space != nil {
		s.disk.space = paced
	}
	if space == nil || c.MinDiskFree == 0 {
		return paced, nil
	}
	var err error
	s.disk.reserve, err = vfs.NewReserve(paced, filepath.Join(c.Cluster.DataDir, reserveFile), int64(c.MinDiskFree/reserveDivisor))
	return s.disk.reserve, err
}

// free returns the bytes available to this process in the data directory's file system. It also
// regrows the reserve file if some of its space was released, provided that publishing is already
// blocked or that regrowing will not bring the disk close to the alarm threshold.
func (d *disk) free() (uint64, error) {
	if d.space == nil {
		return 0, errors.ErrUnsupported
	}
	free, err := d.space.Free(d.dir)
	if err != nil || d.reserve == nil {
		return free, err
	}
	missing := uint64(d.reserve.Missing())
	if missing == 0 || free < 2*missing || free >= d.minFree && free < 2*d.minFree+missing || d.reserve.Fill() != nil {
		return free, nil
	}
	return free - missing, nil
}

// diskPolicy returns cluster.Config.DiskPolicy, which is nil without a disk alarm. The Raft node
// may call its functions before New has returned.
func (s *Server) diskPolicy() *cluster.DiskPolicy {
	d := s.disk
	if d.reserve == nil {
		return nil
	}
	return &cluster.DiskPolicy{
		MinFree: d.minFree,
		NeedAll: s.config.BlockOnAnyFullDisk,
		Free: func() (free, reserve uint64, err error) {
			free, err = d.space.Free(d.dir)
			return free, uint64(d.reserve.Left()), err
		},
		HandOver: func(ctx context.Context) error {
			if !s.running.Load() {
				return errors.New("the node is still starting")
			}
			return s.broker.HandOver(ctx)
		},
		// A new leader resumes only the sessions whose operations follow a recent index.
		LeaderApplied: func(index uint64) {
			if s.running.Load() {
				s.holder.NoteApplied(index)
			}
		},
	}
}

// compactionBudget returns the bytes that compaction may use for copies of message files, and
// whether disk space is low.
func (d *disk) compactionBudget() (bytes int64, low bool) {
	if d.space == nil || d.minFree == 0 {
		return math.MaxInt64, false
	}
	free, err := d.space.Free(d.dir)
	if err != nil {
		return math.MaxInt64, false
	}
	if d.reserve != nil {
		free += uint64(d.reserve.Left())
	}
	return int64(min(free/compactionDivisor, math.MaxInt64)), free < 2*d.minFree
}

// limitLogBytes caps the configured amount of log between two snapshots to fit MinDiskFree.
func (d *disk) limitLogBytes(bytes int64) int64 {
	if d.minFree == 0 {
		return bytes
	}
	return min(bytes, max(int64(min(d.minFree/logDivisor, math.MaxInt64)), minLogBytes))
}

// burstBytes returns cluster.Report.BurstBytes for the given free space.
func (d *disk) burstBytes(free uint64) uint64 {
	if !d.allowsBursts || free < d.minFree {
		return 0
	}
	return min(maxBurstBytes, (free-d.minFree)/burstDivisor)
}

// limitInFlight caps the configured in-flight bytes, so that they still fit on disk after an alarm
// has blocked publishing.
func (d *disk) limitInFlight(bytes int64) int64 {
	limit := max(int64(min(d.minFree/inFlightDivisor, math.MaxInt64)), minInFlight)
	if d.minFree == 0 || bytes > 0 && bytes < limit {
		return bytes
	}
	return limit
}

// reclaim takes a snapshot to free the disk space of consumed messages. Repeated calls take two
// snapshots at the same applied index, because the previous snapshot is retained and still refers
// to the old files. Further calls at that index take one only while compaction is incomplete for
// lack of space.
func (s *Server) reclaim() error {
	index, _ := s.machine.Hash()
	d := s.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	if index == d.reclaimed && d.settled && !s.machine.Uncollected() {
		return nil
	}
	if err := s.node.Snapshot(); err != nil {
		return err
	}
	d.settled = index == d.reclaimed
	d.reclaimed = index
	return nil
}

// resources returns this node's alarm and disk space for the cluster status.
func (s *Server) resources() cluster.Resources {
	var r cluster.Resources
	_, r.MinDiskFree = s.alarmLimits()
	r.Alarm, r.Short = s.broker.Alarm()
	if s.disk.space != nil {
		r.DiskFree, _ = s.disk.space.Free(s.disk.dir)
	}
	return r
}

// explainPermission adds advice to a permission error on a file in the data directory. Such a file
// usually belongs to another user after a manual first run or a restored backup.
func (s *Server) explainPermission(err error) error {
	var file *fs.PathError
	var link *os.LinkError
	dir := s.config.Cluster.DataDir
	if !errors.Is(err, fs.ErrPermission) || !(errors.As(err, &file) && file.Path != dir || errors.As(err, &link)) {
		return err
	}
	return fmt.Errorf("%w; all files in the data directory must belong to the user that runs the node: chown -R USER %s", err, dir)
}

// explainFullDisk adds advice for the operator to an error caused by a full disk.
func (s *Server) explainFullDisk(err error) error {
	if !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	return fmt.Errorf("the disk that holds %s is full and the node's reserve is used up; free some space "+
		"and restart the node (no confirmed message is lost): %w",
		s.config.Cluster.DataDir, err)
}
