package storage

import (
	"io"
	"math"
	"path"

	"github.com/hashicorp/raft"
)

// receiveDir holds the state machine's files while a snapshot arrives. After a crash, the snapshot
// store removes it because of its suffix.
const receiveDir = "snapshots/receiving.tmp"

// fileSink is a sink of the snapshot store.
type fileSink interface {
	raft.SnapshotSink
	Refer(file string, ranges [][2]int64) error
}

// trackedSink tells the log about its snapshot.
type trackedSink struct {
	fileSink
	stores *Stores
}

func (k trackedSink) Close() error {
	err := k.fileSink.Close()
	_, _ = k.stores.retained.listSnapshots() // the next compaction reports an error
	return err
}

// receivingSink passes a snapshot from the leader through Options.Receive.
type receivingSink struct{ trackedSink }

func (s *servedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, transport raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.Store.Create(version, index, term, configuration, configurationIndex, transport)
	if err != nil {
		return nil, err
	}
	tracked := trackedSink{sink.(fileSink), s.stores}
	if s.stores.opt.Receive == nil {
		return tracked, nil
	}
	return receivingSink{tracked}, nil
}

// ReadFrom is called by the io.Copy with which Raft stores a snapshot from the leader.
func (k receivingSink) ReadFrom(stream io.Reader) (int64, error) {
	s := k.stores
	dir := path.Join(s.opt.DataDir, receiveDir)
	if err := s.opt.Files.RemoveAll(dir); err != nil {
		return 0, err
	}
	defer func() { _ = s.opt.Files.RemoveAll(dir) }() // the sink has its own links
	var base io.Reader
	if id := s.retained.newestSnapshot().ID; id != "" {
		if _, r, err := s.Snapshots.Open(id); err == nil { // the transfer can do without it
			defer r.Close()
			base = r
		}
	}
	counted := &io.LimitedReader{R: stream, N: math.MaxInt64}
	err := s.opt.Receive(k.fileSink, counted, base, dir)
	return math.MaxInt64 - counted.N, err
}

// SnapshotBytes returns the size of the newest snapshot, or 0 if there is none. It does no I/O.
func (s *Stores) SnapshotBytes() int64 { return s.retained.newestSnapshot().Size }

// RetainsInstall reports whether a retained snapshot was received from a leader, or precedes one
// that was. The log includes the last entry of any other snapshot.
func (s *Stores) RetainsInstall() bool {
	first, _ := s.Log.FirstIndex()
	list, _ := s.Snapshots.List()
	return len(list) > 0 && (first == 0 || first > list[len(list)-1].Index)
}
