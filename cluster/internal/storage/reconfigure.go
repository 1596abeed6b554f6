package storage

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/logstore"
	"github.com/warrenmq/warren/cluster/stablestore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Reconfigure appends a Raft configuration to the surveyed log, unless the log already has it. It
// first corrects flipped bits and moves corrupt stores aside, which sets the identity's quarantine.
// After a crash, a new survey finds the same data and can call it again.
//
// The entry has the term of its predecessor, so a leader of that term may have written another
// entry at its index. The identity must therefore already have a new cluster ID.
func (v *Survey) Reconfigure(identity *peer.Identity, c raft.Configuration) (err error) {
	s, err := offlineStores(v.opt.Files, v.opt, identity)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	for _, b := range v.FlippedBits {
		if err := vfs.FlipBit(v.opt.Files, b.File, b.Bit); err != nil {
			return fmt.Errorf("correct %v: %w", b, err)
		}
	}
	if v.LogError != nil {
		if err := s.moveAside(v.logName(), v.LogError); err != nil {
			return err
		}
	}
	if err := s.setAsideSnapshots(v.found); err != nil {
		return err
	}
	if err := v.raiseTerm(s); err != nil {
		return fmt.Errorf("store the term: %w", err)
	}
	log, err := v.openLog(s)
	if err != nil {
		return fmt.Errorf("open the raft log: %w", err)
	}
	usable := restoreResult{index: v.found.index, term: v.found.term}
	if err := usable.checkLog(log); err != nil || slices.Equal(c.Servers, v.Configuration.Servers) {
		return err
	}
	return log.StoreLog(&raft.Log{Index: v.Index + 1, Term: v.Term, Type: raft.LogConfiguration,
		Data: raft.EncodeConfiguration(c), AppendedAt: v.Time})
}

// raiseTerm makes the stored term at least that of the last entry. It is lower if the stable store
// was lost. The lost vote does not matter, because the node is about to be the only voter.
func (v *Survey) raiseTerm(s *Stores) error {
	stable := v.opt.Stable
	if stable == nil {
		dir := path.Join(v.opt.DataDir, "stable")
		store, err := stablestore.Open(v.opt.Files, dir, false)
		if corruption := new(stablestore.DamageError); errors.As(err, &corruption) {
			if err = s.moveAside("stable", corruption); err == nil {
				store, err = stablestore.Open(v.opt.Files, dir, false)
			}
		}
		if err != nil {
			return err
		}
		stable, s.closers = store, append(s.closers, store)
	}
	key := []byte("CurrentTerm")
	term, err := stable.GetUint64(key)
	if term >= v.Term || err != nil && err.Error() != "not found" {
		return err
	}
	return stable.SetUint64(key, v.Term)
}

// openLog opens or creates the log for writing, and adds it to the stores that s closes.
func (v *Survey) openLog(s *Stores) (raft.LogStore, error) {
	name := path.Join(v.opt.DataDir, v.logName())
	if v.opt.Identity.Log != "bolt" {
		log, err := logstore.Open(logstore.Options{FS: v.opt.Files, Dir: name, SnapshotIndex: v.found.index, MarkDelay: -1})
		if err != nil {
			return nil, err
		}
		s.closers = append(s.closers, log)
		return log, nil
	}
	// bbolt bypasses Files, which may have to set the owner of a new file.
	f, err := v.opt.Files.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(f.Close(), v.opt.Files.SyncDir(v.opt.DataDir)); err != nil {
		return nil, err
	}
	log, err := stablestore.OpenBoltLog(name)
	if err != nil {
		return nil, err
	}
	s.closers = append(s.closers, log)
	return log, nil
}
