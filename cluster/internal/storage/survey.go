package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/logstore"
	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// SurveyOptions configures NewSurvey.
type SurveyOptions struct {
	Files    vfs.FS
	DataDir  string
	Identity peer.Record
	// Check verifies a snapshot in place of Options.Restore. It must fail if messages are missing.
	Check func(io.Reader) error
	// Unreadable and Stable are as in Options.
	Unreadable func(error) bool
	Stable     raft.StableStore
}

// Survey describes the usable data in the stores of a stopped node: the newest readable snapshot,
// and the log if it is intact and continues from there.
type Survey struct {
	Index, Term   uint64    // of the last usable entry; 0 if there is none
	Time          time.Time // when a leader appended that entry; zero if it is only in a snapshot
	Configuration raft.Configuration
	SnapshotIndex uint64
	SnapshotError error // why a newer snapshot is unreadable, or nil
	LogError      error // why the log is unusable, or nil
	// FlippedBits are what Reconfigure corrects in the log. The other fields assume that it has.
	FlippedBits []FlippedBit

	opt   SurveyOptions
	found restoreResult
}

// NewSurvey reads a stopped node's stores as Open would, but changes nothing.
func NewSurvey(opt SurveyOptions) (*Survey, error) {
	s, err := offlineStores(discardFS{opt.Files}, opt, nil)
	if err != nil {
		return nil, err
	}
	found, err := s.restoreNewest()
	if err != nil {
		return nil, err
	}
	v := Survey{SnapshotIndex: found.index, SnapshotError: found.cause, opt: opt, found: found,
		Index: found.index, Term: found.term, Configuration: found.configuration}
	withLog := v
	switch err := withLog.readLog(); {
	case isLogCorruption(err):
		v.LogError = err
		return &v, nil
	case err != nil:
		return nil, fmt.Errorf("read the raft log: %w", err)
	}
	return &withLog, nil
}

// offlineStores opens the snapshots of a stopped node. The result has no watchdog.
func offlineStores(files vfs.FS, opt SurveyOptions, identity *peer.Identity) (s *Stores, err error) {
	s = &Stores{opt: Options{Files: files, DataDir: opt.DataDir, Identity: identity,
		Logger: slog.New(slog.DiscardHandler), Unreadable: opt.Unreadable,
		Restore:    func(r io.ReadCloser, _ uint64) error { return opt.Check(r) },
		Incomplete: func() error { return nil }}}
	s.Snapshots, err = snapshotstore.New(files, path.Join(opt.DataDir, "snapshots"), RetainedSnapshots, nil)
	if err != nil {
		return nil, fmt.Errorf("open the snapshots: %w", err)
	}
	return s, nil
}

// logName returns the name of the log in the data directory.
func (v *Survey) logName() string {
	if v.opt.Identity.Log == "bolt" {
		return "log.db"
	}
	return "log"
}

func (v *Survey) readLog() error {
	name := path.Join(v.opt.DataDir, v.logName())
	mustExist := v.opt.Identity.Quarantined == ""
	if v.opt.Identity.Log == "bolt" {
		switch _, err := v.opt.Files.Stat(name); {
		case !errors.Is(err, fs.ErrNotExist):
			return readBolt(name, v.scan)
		case mustExist:
			return &missingEntriesError{"the log file " + name + " is missing"}
		}
		return nil
	}
	log, bits, err := openCorrected(logstore.Options{FS: v.opt.Files, Dir: name, Made: mustExist,
		SnapshotIndex: v.found.index, MarkDelay: -1})
	if err != nil {
		return err
	}
	v.FlippedBits = bits
	return errors.Join(v.scan(log), log.Close())
}

// scan reads the entries after the snapshot, one at a time.
func (v *Survey) scan(log raft.LogStore) error {
	if err := v.found.checkLog(log); err != nil {
		return err
	}
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	var entry raft.Log
	if last == v.Index && log.GetLog(last, &entry) == nil {
		v.Time = entry.AppendedAt
	}
	for v.Index < last {
		entry = raft.Log{}
		if err := log.GetLog(v.Index+1, &entry); err != nil {
			return err
		}
		v.Index, v.Term, v.Time = v.Index+1, entry.Term, entry.AppendedAt
		if entry.Type == raft.LogConfiguration {
			v.Configuration = raft.DecodeConfiguration(entry.Data)
		}
	}
	return nil
}

// HasOtherMembers reports whether the cluster of a stopped node has, or may have, other members.
func HasOtherMembers(files vfs.FS, dir string, v peer.Record) bool {
	if len(v.Peers) == 0 && len(v.Founders) < 2 {
		return false
	}
	found, err := NewSurvey(SurveyOptions{Files: files, DataDir: dir, Identity: v,
		Check: func(io.Reader) error { return nil }})
	if err != nil || found.LogError != nil || found.SnapshotError != nil || v.Quarantined != "" {
		return true
	}
	self := raft.ServerID(v.NodeID + "@" + v.Incarnation)
	servers := found.Configuration.Servers
	return len(servers) == 0 || slices.ContainsFunc(servers, func(m raft.Server) bool { return m.ID != self })
}
