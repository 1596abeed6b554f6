package cluster

import (
	"errors"
	"io"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/snapshotstore"
)

// servedSnapshots is the snapshot store that Raft uses. It detects corruption while a snapshot is
// read. Raft would otherwise resend an unreadable snapshot forever, and the followers that need it
// would never catch up (hashicorp/raft issue 522).
type servedSnapshots struct {
	*snapshotstore.Store
	onError func(id string, err error)
}

func (s *servedSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, r, err := s.Store.Open(id)
	if err != nil {
		s.onError(id, err)
		return nil, nil, err
	}
	return meta, &servedSnapshot{r, s, id}, nil
}

type servedSnapshot struct {
	io.ReadCloser
	store *servedSnapshots
	id    string
}

// WrappedReadCloser gives the state machine access to the snapshot store's own reader.
func (s *servedSnapshot) WrappedReadCloser() io.ReadCloser { return s.ReadCloser }

func (s *servedSnapshot) Read(b []byte) (int, error) {
	n, err := s.ReadCloser.Read(b)
	if err != nil && err != io.EOF {
		s.store.onError(s.id, err)
	}
	return n, err
}

// snapshotReadFailed sets a snapshot aside if a read found it corrupt, and requests a new one.
// Until then, followers receive the previous snapshot. Corruption in a file that the next snapshot
// would share is also reported to the state machine.
func (n *Node) snapshotReadFailed(id string, err error) {
	var corruption *snapshotstore.ErrDamaged
	if !errors.As(err, &corruption) {
		return
	}
	if corruption.Referred() && n.config.DamagedFile != nil {
		n.config.DamagedFile(corruption.File, corruption.Offset, corruption.What)
	}
	to, aside := n.stores.Snapshots.SetAside(id)
	n.log.Error("snapshot is corrupt; taking a new one", "error", err, "moved_to", to, "aside", aside)
	n.machine.logBytes.Add(n.config.SnapshotBytes)
}
