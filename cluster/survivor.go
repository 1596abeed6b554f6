package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/committed"
	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/internal/storage"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// SurvivorConfig configures InspectSurvivor. Except for CheckSnapshot, its fields are as in Config.
type SurvivorConfig struct {
	DataDir  string
	Commands uint16
	// CheckSnapshot returns an error unless the state machine could restore a snapshot completely,
	// and otherwise an optional warning. It must not write anything.
	CheckSnapshot func(io.Reader) (warning string, err error)
	Unreadable    func(error) bool
	Files         vfs.FS
	Stable        raft.StableStore
}

// Survivor is the data directory of a stopped node, from which a cluster that has lost its majority
// can be recovered.
type Survivor struct {
	NodeID, ClusterID string
	Server            string   // Raft server ID
	Members           []Member // in the latest configuration; only NodeID, Server and Voter are set
	// LastIndex and LastTerm identify the last entry that a recovery keeps. LastTime is when a
	// leader appended it, or zero if that is unknown.
	LastIndex, LastTerm uint64
	LastTime            time.Time
	SnapshotIndex       uint64 // last index of the newest readable snapshot; 0 if there is none

	Quarantined   string // why the node may not vote; "" if it may
	SupersededBy  string // the ID of a cluster that was already recovered from another member, or ""
	Interrupted   bool   // an earlier recovery of this directory has not finished
	RefusedLeader bool   // it has committed entries that its last leader lacked (rule 34)
	SnapshotError error  // why a newer snapshot is unreadable, or nil
	LogError      error  // why the entries after the snapshot are lost, or nil
	Warning       string // from CheckSnapshot
	// FlippedBits names the bits that Recover corrects in the log, which it then keeps whole.
	FlippedBits []string

	config SurvivorConfig
	record peer.Record
	survey *storage.Survey
}

// InspectSurvivor reads a data directory without changing it. It returns an error if no cluster can
// be recovered from it. No node may run on the directory until the Survivor is no longer used.
func InspectSurvivor(c SurvivorConfig) (*Survivor, error) {
	if c.Files == nil {
		c.Files = vfs.OS{}
	}
	v, err := peer.ReadIdentity(c.Files, c.DataDir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%s has no identity file, so it is not a node's data directory; check --data-dir", c.DataDir)
	case err != nil:
		return nil, fmt.Errorf("read the node's identity: %w", err)
	case v.ClusterID == "":
		return nil, fmt.Errorf("node %s in %s never joined a cluster and has no data; recover from another node", v.NodeID, c.DataDir)
	}
	if err := CheckDataDir(c.Files, c.DataDir, c.Commands); err != nil {
		return nil, err
	}
	s := &Survivor{NodeID: v.NodeID, ClusterID: v.ClusterID, Server: v.NodeID + "@" + v.Incarnation,
		Quarantined: v.Quarantined, SupersededBy: v.SupersededBy, Interrupted: v.Recovering, config: c, record: v}
	s.RefusedLeader = committed.Load(c.Files, c.DataDir, v.ClusterID).Refused()
	found, err := storage.NewSurvey(storage.SurveyOptions{Files: c.Files, DataDir: c.DataDir, Identity: v,
		Unreadable: c.Unreadable, Stable: c.Stable, Check: func(r io.Reader) (err error) {
			s.Warning, err = c.CheckSnapshot(r)
			return err
		}})
	if err != nil {
		return nil, err
	}
	if found.Index == 0 {
		return nil, noDataError(v, found)
	}
	s.survey, s.SnapshotError, s.LogError = found, found.SnapshotError, found.LogError
	s.LastIndex, s.LastTerm, s.LastTime, s.SnapshotIndex = found.Index, found.Term, found.Time, found.SnapshotIndex
	for _, bit := range found.FlippedBits {
		s.FlippedBits = append(s.FlippedBits, bit.String())
	}
	for _, m := range found.Configuration.Servers {
		s.Members = append(s.Members, Member{NodeID: peer.NodeID(string(m.ID)), Server: string(m.ID), Voter: m.Suffrage == raft.Voter})
	}
	slices.SortFunc(s.Members, func(a, b Member) int { return cmp.Compare(a.Server, b.Server) })
	return s, nil
}

func noDataError(v peer.Record, found *storage.Survey) error {
	cause := "it has neither log entries nor a snapshot"
	switch {
	case found.SnapshotError != nil:
		cause = fmt.Sprintf("no snapshot is intact, and the log cannot replace one (%v)", found.SnapshotError)
	case found.LogError != nil:
		cause = fmt.Sprintf("it has no snapshot, and its log is unusable (%v)", found.LogError)
	case v.Quarantined != "":
		cause += fmt.Sprintf(" (it was quarantined: %s)", v.Quarantined)
	}
	return fmt.Errorf("node %s has no usable data: %s; recover from another node, or restore a backup into a new cluster",
		v.NodeID, cause)
}

// NeedsRecovery reports whether Recover would change anything. It is false if the node is the only
// voter and can lead by itself, as it can after a recovery.
func (s *Survivor) NeedsRecovery() bool {
	voters := slices.DeleteFunc(slices.Clone(s.Members), func(m Member) bool { return !m.Voter })
	return len(voters) != 1 || voters[0].Server != s.Server || len(s.FlippedBits) > 0 ||
		s.Interrupted || s.Quarantined != "" || s.SupersededBy != "" || s.LogError != nil || s.SnapshotError != nil
}

// Recover makes the node the only member of a new cluster that has all of its data, and returns
// that cluster's ID. All its log entries become committed. Call it at most once.
//
// The new ID is stored first, which separates the node from the former members before its log
// changes. Until the last step, Open refuses the directory and another recovery finishes this one.
func (s *Survivor) Recover() (clusterID string, err error) {
	c := s.config
	if now, err := peer.ReadIdentity(c.Files, c.DataDir); err != nil || now.Boots != s.record.Boots {
		return "", cmp.Or(err, fmt.Errorf("%s was used after it was inspected; run the recovery again", c.DataDir))
	}
	if !s.NeedsRecovery() {
		return s.ClusterID, c.Files.SyncDir(c.DataDir) // the last step of a recovery may not be durable yet
	}
	identity := peer.IdentityOf(c.Files, c.DataDir, s.record)
	err = identity.Update(func(v *peer.Record) {
		v.Boots++ // makes the names of the stores that are moved aside unique
		if !v.Recovering {
			v.ClusterID, v.Recovering = v.RecoveredClusterID(), true
			v.Founders, v.Peers, v.SupersededBy, v.MajorityOf = nil, nil, "", ""
		}
	})
	if err == nil {
		self := raft.Server{ID: raft.ServerID(s.Server), Address: raft.ServerAddress(s.Server)}
		err = s.survey.Reconfigure(identity, raft.Configuration{Servers: []raft.Server{self}})
	}
	if err == nil {
		err = identity.Update(func(v *peer.Record) { v.Recovering, v.Quarantined = false, "" })
	}
	if err != nil {
		return "", fmt.Errorf("the recovery did not finish; fix the cause and run it again: %w", err)
	}
	return identity.Get().ClusterID, nil
}
