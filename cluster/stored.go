package cluster

import (
	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/internal/storage"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Stored tells what a data directory records about the node's peers. It never writes.
type Stored struct {
	files  vfs.FS
	dir    string
	record peer.Record
}

// ReadStored reads a data directory, which need not exist. Corruption is left for Open to report.
func ReadStored(files vfs.FS, dir string) (Stored, error) {
	record, err := peer.StoredRecord(files, dir)
	return Stored{files, dir, record}, err
}

// FeatureLevel returns the highest feature level that the node has recorded.
func (s Stored) FeatureLevel() uint16 { return s.record.FeatureLevel }

// Secured reports whether the node had credentials when it last opened its Raft and gossip ports.
func (s Stored) Secured() bool { return s.record.Secured }

// HasOtherMembers reports whether the node's cluster has, or may have, other members. If the node
// has ever met another, that takes reading its log.
func (s Stored) HasOtherMembers() bool { return storage.HasOtherMembers(s.files, s.dir, s.record) }

// recordSecurity keeps peer.Record.Secured current. It is called before the ports open.
func (n *Node) recordSecurity() error {
	secured := n.config.TLS.Mode != TLSOff
	if n.config.Alone || secured == n.identity.Get().Secured {
		return nil
	}
	return n.identity.Update(func(v *peer.Record) { v.Secured = secured })
}
