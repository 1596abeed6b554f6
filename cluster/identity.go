package cluster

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
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

const (
	identityFile   = "identity"
	identityHeader = "warren identity 1 "
	// maxPeers is how many servers' starts are kept before those are forgotten that are no members: a node that loses its data directory at
	// each start is another server each time.
	maxPeers = 64
)

// identity is who this node is, kept in one small file of the data directory. The file is replaced whole and is
// durable before a change is used.
type identity struct {
	files    vfs.FS
	dir      string
	isMember func(server string) bool // set before anybody is met

	mu     sync.Mutex                     // held from a look at the record until its change is on the disk
	record atomic.Pointer[identityRecord] // replaced, never changed: who reads it does not wait for the disk
}

// identityRecord is the file's content.
type identityRecord struct {
	NodeID      string
	Incarnation string // random, made with the data directory: an emptied node is a new server (rule 4)
	ClusterID   string // "" before a cluster was formed or joined; never changes after, but for forgetUnused
	Boots       uint64 // starts of this directory, and what counts as such: see Node.countAnew (rule 18)
	// Founders are the server ids of the first voters when this node bootstraps. They are written before Raft's
	// first entry, so that a start after a crash in between does the same again.
	Founders []string `json:",omitempty"`
	// Log is the kind of log that this directory was made with, "" until its stores were made: from then on none of them may be missing.
	Log string `json:",omitempty"`
	// Quarantined says why this node must not vote, "" when it may (rule 18).
	Quarantined string `json:",omitempty"`
	// FeatureLevel is the highest level that this node has applied: see CheckDataDir.
	FeatureLevel uint16 `json:",omitempty"`
	// Peers holds the latest start seen of each server (rule 18).
	Peers map[string]peerStart `json:",omitempty"`
}

// peerStart is a start of another node's data directory.
type peerStart struct {
	Boots uint64
	Boot  []byte // the process's boot id
}

// openIdentity reads or makes the identity and counts this start. isNew says that it was made.
func openIdentity(files vfs.FS, dir, nodeID string) (id *identity, isNew bool, err error) {
	if err := files.MkdirAll(dir, 0o755); err != nil {
		return nil, false, fmt.Errorf("make the data directory: %w; choose another --data-dir, or let this user write there", err)
	}
	// An error only means that this system does not sync directories that one may not read.
	if err := files.SyncDir(filepath.ToSlash(filepath.Dir(filepath.Clean(dir)))); err != nil && !errors.Is(err, fs.ErrPermission) {
		return nil, false, fmt.Errorf("sync the parent of the data directory: %w", err)
	}
	id = &identity{files: files, dir: dir}
	var v identityRecord
	data, err := readFile(files, path.Join(dir, identityFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := refuseWithout(files, dir); err != nil {
			return nil, false, err
		}
		isNew = true
		if nodeID == "" {
			nodeID = "node-" + randomHex(4)
		}
		v = identityRecord{NodeID: nodeID, Incarnation: randomHex(8)}
	case err != nil:
		return nil, false, fmt.Errorf("read the node's identity: %w", err)
	default:
		if v, err = decodeIdentity(data); err != nil {
			return nil, false, fmt.Errorf("%s: %w; move the data directory aside and start again, the node then joins as new", path.Join(dir, identityFile), err)
		}
		if nodeID != "" && nodeID != v.NodeID {
			return nil, false, fmt.Errorf("data directory %s belongs to node %q, not %q: a node keeps its id, so start it "+
				"with --node-id %s or without --node-id; a different node needs its own directory", dir, v.NodeID, nodeID, v.NodeID)
		}
	}
	id.record.Store(&v)
	return id, isNew, id.change(func(v *identityRecord) { v.Boots++ })
}

// refuseWithout refuses a directory that holds a node's state but no identity. The identity is written before anything
// else, so it was lost; if a new one was made, the next start would take the log for another node's.
func refuseWithout(files vfs.FS, dir string) error {
	names, err := files.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read the data directory: %w", err)
	}
	for _, name := range names {
		if slices.Contains([]string{"log", "log.db", "stable", "snapshots"}, name) {
			return fmt.Errorf("%s is missing beside %s: restore that file, or move the whole directory aside to join as new",
				path.Join(dir, identityFile), path.Join(dir, name))
		}
	}
	return nil
}

func decodeIdentity(data []byte) (v identityRecord, err error) {
	head, body, ok := bytes.Cut(data, []byte("\n"))
	sum, isOurs := strings.CutPrefix(string(head), identityHeader)
	if !ok || !isOurs {
		return v, errors.New("is not an identity file of this version")
	}
	if sum != checksum(body) {
		return v, errors.New("the checksum is wrong, the file is damaged")
	}
	if err := json.Unmarshal(body, &v); err != nil {
		return v, err
	}
	if v.NodeID == "" || v.Incarnation == "" {
		return v, errors.New("names no node")
	}
	return v, nil
}

func checksum(b []byte) string {
	return fmt.Sprintf("%08x", crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
}

// get returns a copy; its map must not be written.
func (id *identity) get() identityRecord { return *id.record.Load() }

// server returns the Raft server id.
func (id *identity) server() string {
	v := id.get()
	return v.NodeID + "@" + v.Incarnation
}

// nodeIDOf returns the node id in a Raft server id.
func nodeIDOf(server string) string {
	if i := strings.LastIndexByte(server, '@'); i >= 0 {
		return server[:i]
	}
	return server
}

// change edits the record and returns when that is durable. After an error nothing has changed.
func (id *identity) change(edit func(*identityRecord)) error {
	id.mu.Lock()
	defer id.mu.Unlock()
	return id.changeLocked(edit)
}

func (id *identity) changeLocked(edit func(*identityRecord)) error {
	v := id.get()
	edit(&v)
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if err := replaceFile(id.files, id.dir, identityFile, []byte(identityHeader+checksum(body)+"\n"+string(body))); err != nil {
		return fmt.Errorf("write the node's identity: %w", err)
	}
	id.record.Store(&v)
	return nil
}

// adopt takes a cluster id if there is none yet and reports whether the node belongs to that cluster now.
func (id *identity) adopt(cluster string) (adopted, belongs bool, err error) {
	if mine := id.get().ClusterID; mine != "" { // it never changes
		return false, mine == cluster, nil
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	if mine := id.get().ClusterID; mine != "" {
		return false, mine == cluster, nil
	}
	err = id.changeLocked(func(v *identityRecord) { v.ClusterID = cluster })
	return err == nil, err == nil, err
}

// seenStart records a start of a peer's data directory and returns the highest boot counter known of it. One more than its own says that
// another process has counted as far: an old copy that had been started once since it was made is started for the second time.
func (id *identity) seenStart(server string, boots uint64, boot [16]byte) (known uint64, err error) {
	if last := id.get().Peers[server]; last.Boots == boots && bytes.Equal(last.Boot, boot[:]) {
		return boots, nil // as nearly always: no handshake waits for the disk then
	}
	id.mu.Lock()
	defer id.mu.Unlock()
	switch last := id.get().Peers[server]; {
	case last.Boots > boots:
		return last.Boots, nil
	case last.Boots == boots && !bytes.Equal(last.Boot, boot[:]):
		return boots + 1, nil
	case last.Boots == boots:
		return boots, nil
	}
	return boots, id.changeLocked(func(v *identityRecord) {
		v.Peers = maps.Clone(v.Peers)
		if v.Peers == nil {
			v.Peers = map[string]peerStart{}
		}
		if len(v.Peers) >= maxPeers {
			maps.DeleteFunc(v.Peers, func(s string, _ peerStart) bool { return !id.isMember(s) })
		}
		v.Peers[server] = peerStart{boots, boot[:]}
	})
}

// replaceFile writes a file so that after a crash either the old or the new one is there, and returns when the new
// one is durable.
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

func randomHex(n int) string {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails
	return hex.EncodeToString(b)
}
