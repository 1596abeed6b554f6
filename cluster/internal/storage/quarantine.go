package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// moveAside renames a corrupt store and quarantines the node. Nothing is deleted. A node without a
// cluster has acknowledged nothing, so it starts empty instead of quarantined.
func (s *Stores) moveAside(name string, corruption error) error {
	if err := s.clearUnusedClusterID(); err != nil {
		return err
	}
	hasCluster := s.opt.Identity.Get().ClusterID != ""
	if hasCluster {
		if err := s.checkRecoverable(corruption); err != nil {
			return err
		}
		// Persist the quarantine first. Otherwise a crash after the rename would leave an empty log
		// that looks like a new node's.
		if err := s.opt.Identity.Update(func(v *peer.Record) { v.Quarantined = corruption.Error() }); err != nil {
			return err
		}
	}
	aside := fmt.Sprintf("%s.damaged-%d", name, s.opt.Identity.Get().Boots)
	// The store may be missing altogether.
	if err := s.opt.Files.Rename(path.Join(s.opt.DataDir, name), path.Join(s.opt.DataDir, aside)); err != nil &&
		!errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("move the corrupt %s aside: %w", name, err)
	}
	if err := s.opt.Files.SyncDir(s.opt.DataDir); err != nil {
		return err
	}
	if !hasCluster {
		s.opt.Logger.Warn("Raft storage was corrupted before this node joined a cluster; starting empty",
			"damage", corruption, "moved_to", aside)
		return nil
	}
	s.opt.Logger.Error("Raft storage is corrupt; node is quarantined until it has fetched the state from its peers",
		"damage", corruption, "moved_to", aside)
	return nil
}

// clearUnusedClusterID clears the cluster ID of a node that adopted it but never took part in Raft.
// The leader adds only empty nodes, so such a node would stay quarantined forever. Term 0 proves
// that it took no part, because Raft persists the term before it votes or stores an entry.
func (s *Stores) clearUnusedClusterID() error {
	// Keep the ID if the stable store was lost or recreated, because the old term is then unknown.
	if v := s.opt.Identity.Get(); s.Stable == nil || v.ClusterID == "" || v.Quarantined != "" {
		return nil
	}
	if term, err := s.Stable.GetUint64([]byte("CurrentTerm")); term > 0 || err != nil && err.Error() != "not found" {
		return err
	}
	return s.opt.Identity.Update(func(v *peer.Record) { v.ClusterID, v.Founders = "", nil })
}

// checkRecoverable returns an error if the node has no peer to fetch lost data from. The first node
// of a cluster may be configured as standalone even though others joined later, so peers recorded
// in the identity count too.
func (s *Stores) checkRecoverable(corruption error) error {
	if s.opt.Standalone && len(s.opt.Identity.Get().Peers) == 0 {
		return fmt.Errorf("%w; this node runs alone, so no peer has the lost entries: check with 'warren recover --dry-run "+
			"--data-dir %s' whether a recovery can repair it without loss, or restore the data directory from a backup",
			corruption, s.opt.DataDir)
	}
	return nil
}
