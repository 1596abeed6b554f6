package peer

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

const (
	identityFile   = "identity"
	identityHeader = "warren identity 1 "
	// MaxBootRecords is the size of Record.Peers at which servers that are not cluster members are
	// dropped from it. The limit is needed because a node that loses its data directory at every
	// start appears as a new server each time.
	MaxBootRecords = 64
)

// Identity is the node's persistent identity, stored in one small file in the data directory. The
// file is replaced atomically, and a change is durable before it becomes visible. Identity is safe
// for concurrent use.
type Identity struct {
	files    vfs.FS
	dir      string
	isMember func(server string) bool

	running runningBoots

	mu     diskMutex              // serializes changes, including the disk write
	record atomic.Pointer[Record] // immutable once stored, so readers never wait for the disk
}

// Record is the content of the identity file. Its field names are the JSON keys on disk.
type Record struct {
	NodeID string
	// Incarnation is a random value created with the data directory, so a node that restarts with
	// an empty directory is a new Raft server (rule 4).
	Incarnation string
	// ClusterID is "" until the node forms or joins a cluster. It is cleared only if storage is
	// found corrupt before the node has taken part in that cluster, and replaced by a recovery.
	ClusterID string
	// Recovering is set while a recovery rewrites the Raft configuration. The node must not start.
	Recovering bool `json:",omitempty"`
	// SupersededBy is the ID of a recovered cluster that has replaced this node's cluster.
	SupersededBy string `json:",omitempty"`
	// Boots is the boot counter. It increases at every start and periodically while the log grows,
	// which lets peers detect a restored old copy of the directory (rule 18).
	Boots uint64
	// Founders lists the server IDs of the initial voters if this node bootstrapped the cluster. It
	// is written before Raft's first entry, so an interrupted bootstrap is repeated identically.
	Founders []string `json:",omitempty"`
	// Log is the type of log store in this directory, or "" until the stores have been created.
	// Once it is set, a missing store counts as data loss.
	Log string `json:",omitempty"`
	// Quarantined is the reason why this node must not vote, or "" if it may (rule 18).
	Quarantined string `json:",omitempty"`
	// FeatureLevel is the highest feature level that this node has applied.
	FeatureLevel uint16 `json:",omitempty"`
	// MajorityOf identifies the list of nodes of which this node's cluster has had more than half as
	// voters. The cluster may then shrink without being taken for a stray volume (rule 23).
	MajorityOf string `json:",omitempty"`
	// Secured is set if the node had credentials when it last opened its Raft and gossip ports, so
	// that a start without them can be refused.
	Secured bool `json:",omitempty"`
	// Peers holds the latest known boot counter and boot ID of each other server (rule 18).
	Peers map[string]Boot `json:",omitempty"`
}

// Boot identifies one start of a peer's process by its boot counter and boot ID.
type Boot struct {
	Boots uint64
	Boot  []byte // the random boot ID of the process
}

// OpenIdentity loads or creates the identity in dir and increments its boot counter. isNew reports
// whether it was created. isMember selects the peers whose boot records are always kept.
func OpenIdentity(files vfs.FS, dir, nodeID string, isMember func(server string) bool) (id *Identity, isNew bool, err error) {
	if err := files.MkdirAll(dir, 0o700); err != nil {
		return nil, false, fmt.Errorf("create the data directory: %w; choose another --data-dir or grant this user write access",
			err)
	}
	// Ignore a permission error: a directory cannot be fsynced without read access.
	if err := files.SyncDir(filepath.ToSlash(filepath.Dir(filepath.Clean(dir)))); err != nil &&
		!errors.Is(err, fs.ErrPermission) {
		return nil, false, fmt.Errorf("sync the parent of the data directory: %w", err)
	}
	id = &Identity{files: files, dir: dir, isMember: isMember}
	var v Record
	data, err := readFile(files, path.Join(dir, identityFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := checkNoState(files, dir); err != nil {
			return nil, false, err
		}
		isNew = true
		if nodeID == "" {
			nodeID = "node-" + randomHex(4)
		}
		v = Record{NodeID: nodeID, Incarnation: randomHex(8)}
	case err != nil:
		return nil, false, fmt.Errorf("read the node's identity: %w", err)
	default:
		if v, err = decodeIdentity(data); err != nil {
			return nil, false, fmt.Errorf("%s: %w; move the data directory aside and restart the node to join as a new member",
				path.Join(dir, identityFile), err)
		}
		if v.Recovering {
			return nil, false, fmt.Errorf("the recovery of %s was interrupted: run warren recover again to finish it", dir)
		}
		if nodeID != "" && nodeID != v.NodeID {
			return nil, false, fmt.Errorf("data directory %s belongs to node %q, not %q: a node keeps its ID, so start it "+
				"with --node-id %s or without --node-id; a different node needs its own directory", dir, v.NodeID, nodeID, v.NodeID)
		}
	}
	id.record.Store(&v)
	return id, isNew, id.Update(func(v *Record) { v.Boots++ })
}

// IdentityOf returns the identity in dir, given the record that ReadIdentity returned for it.
func IdentityOf(files vfs.FS, dir string, v Record) *Identity {
	id := &Identity{files: files, dir: dir, isMember: func(string) bool { return true }}
	id.record.Store(&v)
	return id
}

// checkNoState returns an error if a directory without an identity file holds Raft state. The
// identity is written first, so it must have been lost, and a new one would attribute the existing
// log to a different server.
func checkNoState(files vfs.FS, dir string) error {
	names, err := files.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read the data directory: %w", err)
	}
	for _, name := range names {
		if slices.Contains([]string{"log", "log.db", "stable", "snapshots"}, name) {
			return fmt.Errorf("%s is missing but %s exists: restore the missing file, or move the whole directory "+
				"aside to join as a new member",
				path.Join(dir, identityFile), path.Join(dir, name))
		}
	}
	return nil
}

func decodeIdentity(data []byte) (v Record, err error) {
	head, body, ok := bytes.Cut(data, []byte("\n"))
	sum, isOurs := strings.CutPrefix(string(head), identityHeader)
	if !ok || !isOurs {
		return v, errors.New("not an identity file of a supported version")
	}
	if sum != checksum(body) {
		return v, errors.New("checksum mismatch: the file is corrupt")
	}
	if err := json.Unmarshal(body, &v); err != nil {
		return v, err
	}
	if v.NodeID == "" || v.Incarnation == "" {
		return v, errors.New("the node ID or incarnation is missing")
	}
	return v, nil
}

func checksum(b []byte) string {
	return fmt.Sprintf("%08x", crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

// Get returns a copy of the record. The caller must not modify its map or slice.
func (id *Identity) Get() Record { return *id.record.Load() }

// ServerID returns the Raft server ID: the node ID and the incarnation, joined by "@".
func (id *Identity) ServerID() string {
	v := id.Get()
	return v.NodeID + "@" + v.Incarnation
}

// Update edits the record and returns once the change is durable. On error, Get still returns the
// old record.
func (id *Identity) Update(edit func(*Record)) error {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.updateLocked(edit)
}

func (id *Identity) updateLocked(edit func(*Record)) error {
	v := id.Get()
	edit(&v)
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if err := replaceFile(id.files, id.dir, identityFile,
		[]byte(identityHeader+checksum(body)+"\n"+string(body))); err != nil {
		return fmt.Errorf("write the node's identity: %w", err)
	}
	id.record.Store(&v)
	return nil
}

// AdoptCluster stores the cluster ID if the node has none yet. adopted reports whether it did, and
// belongs whether the node is now part of that cluster.
func (id *Identity) AdoptCluster(cluster string) (adopted, belongs bool, err error) {
	return id.ReplaceCluster("", cluster)
}

// ReplaceCluster is like AdoptCluster for a node whose cluster ID is previous. It forgets that
// cluster's boot counters, because the new one may have been recovered from an older copy.
func (id *Identity) ReplaceCluster(previous, cluster string) (adopted, belongs bool, err error) {
	if mine := id.Get().ClusterID; mine != previous { // fast path: the ID is already set
		return false, mine == cluster, nil
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	if mine := id.Get().ClusterID; mine != previous {
		return false, mine == cluster, nil
	}
	err = id.updateLocked(func(v *Record) { v.ClusterID, v.Peers = cluster, nil })
	return err == nil, err == nil, err
}

// ObserveBoot records a peer's boot and returns the highest boot counter known for that server. A
// result above boots means that the peer runs on an old copy of its data directory. If a different
// process already reported the same counter, the result is boots+1: the copy was taken exactly one
// start ago.
func (id *Identity) ObserveBoot(server string, boots uint64, boot [16]byte) (known uint64, err error) {
	if known, ok := id.observeRunning(server, boots, boot); ok {
		return known, nil // the common case, in which a handshake does not wait for the disk
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	switch last := id.lastBoot(server); {
	case last.Boots > boots:
		return last.Boots, nil
	case last.Boots == boots && !bytes.Equal(last.Boot, boot[:]):
		return boots + 1, nil
	case last.Boots == boots:
		return boots, nil
	}
	return boots, id.updateLocked(func(v *Record) {
		v.Peers = maps.Clone(v.Peers)
		if v.Peers == nil {
			v.Peers = map[string]Boot{}
		}
		if len(v.Peers) >= MaxBootRecords {
			maps.DeleteFunc(v.Peers, func(s string, _ Boot) bool { return !id.isMember(s) })
		}
		v.Peers[server] = Boot{boots, boot[:]}
	})
}

// replaceFile atomically replaces a file and returns once the new content is durable.
func replaceFile(files vfs.FS, dir, name string, data []byte) error {
	tmp := path.Join(dir, name+".tmp")
	f, err := files.OpenFile(tmp, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := files.Rename(tmp, path.Join(dir, name)); err != nil {
		return err
	}
	return files.SyncDir(dir)
}

func readFile(files vfs.FS, name string) ([]byte, error) {
	f, err := files.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(f, 1<<20))
	return data, errors.Join(err, f.Close())
}

// StoredRecord returns the record in dir without writing anything. It returns the zero record if the
// file is missing or corrupt; OpenIdentity reports corruption.
func StoredRecord(files vfs.FS, dir string) (Record, error) {
	data, err := readFile(files, path.Join(dir, identityFile))
	if errors.Is(err, fs.ErrNotExist) {
		return Record{}, nil
	} else if err != nil {
		return Record{}, fmt.Errorf("read the node's identity: %w", err)
	}
	if record, err := decodeIdentity(data); err == nil {
		return record, nil
	}
	return Record{}, nil
}

// ReadIdentity returns the record in dir without writing anything. The error wraps fs.ErrNotExist
// if there is no identity file.
func ReadIdentity(files vfs.FS, dir string) (Record, error) {
	name := path.Join(dir, identityFile)
	data, err := readFile(files, name)
	if err != nil {
		return Record{}, err
	}
	v, err := decodeIdentity(data)
	if err != nil {
		return v, fmt.Errorf("%s: %w", name, err)
	}
	return v, nil
}

// randomHex returns n random bytes in hexadecimal.
func randomHex(n int) string {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return hex.EncodeToString(b)
}
