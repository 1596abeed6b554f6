package cluster

import (
	"context"
	"fmt"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// CheckDataDir returns an error if the data directory needs a feature level above supported. It
// only reads, so call it before anything writes there. Corruption is left for Open to report.
func CheckDataDir(files vfs.FS, dir string, supported uint16) error {
	record, err := peer.StoredRecord(files, dir)
	if err != nil {
		return err
	}
	if level := record.FeatureLevel; level > supported {
		return fmt.Errorf("data directory %s is at feature level %d, this release supports up to %d: it was "+
			"written by a newer release of Warren and is unchanged; upgrade this node", dir, level, supported)
	}
	return nil
}

// featureLevel returns the highest feature level that this node knows its cluster has reached.
// The identity file supplies it while the log is still being replayed.
func (n *Node) featureLevel() uint16 {
	level := n.identity.Get().FeatureLevel
	if n.config.FeatureLevel != nil {
		level = max(level, n.config.FeatureLevel())
	}
	return level
}

// recordFeatureLevel stores a raised feature level in the identity file, where CheckDataDir finds
// it.
//
// Warren's first release ignores that field, but refuses to load a snapshot of a higher level. A
// node that started with existing data may have run that release, so it also takes a snapshot.
func (n *Node) recordFeatureLevel() error {
	level := n.featureLevel()
	if level == n.identity.Get().FeatureLevel {
		return nil
	}
	n.snapshots.outdated.Store(n.restarted)
	err := n.identity.Update(func(v *peer.Record) { v.FeatureLevel = max(v.FeatureLevel, level) })
	if err != nil {
		return fmt.Errorf("record feature level %d: %w", level, err)
	}
	return nil
}

// flushFeatureLevel finishes recording a level that rose just before the node stops.
func (n *Node) flushFeatureLevel(ctx context.Context) {
	err := n.recordFeatureLevel()
	if err == nil && n.snapshots.outdated.Load() {
		err = n.snapshots.take(ctx)
	}
	if err != nil {
		n.log.Warn("failed to store the feature level before stopping", "error", err)
	}
}

// checkPeerLevel refuses a peer whose release cannot apply this cluster's log.
func (n *Node) checkPeerLevel(m peer.Member) error {
	if level := n.featureLevel(); m.Commands < level {
		return fmt.Errorf("the cluster is at feature level %d, which the node's release does not "+
			"support: upgrade the node and keep its data directory", level)
	}
	return nil
}

// maxFeatureLevel returns the highest level that this node lets the cluster rise to.
func (n *Node) maxFeatureLevel() uint16 {
	if limit := n.config.MaxFeatureLevel; limit != nil {
		return min(*limit, n.config.Commands)
	}
	return n.config.Commands
}
