package cluster

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/storage"
)

// ErrNotInLog means that this node's log does not hold an entry, usually because a snapshot has
// replaced it.
var ErrNotInLog = errors.New("the entry is not in this node's log")

// LogEntry is a committed entry. Data must not be modified.
type LogEntry struct {
	Index, Term uint64
	Type        uint8 // a raft.LogType
	Data        []byte
}

// LogReader reads committed entries in order. It never delays the log's compaction, and holds nothing
// that must be closed. It is not safe for concurrent use.
type LogReader struct {
	stores   *storage.Stores
	machine  *machine
	installs uint64 // machine.installs before the log was checked
	next     uint64
}

// ReadLog returns a reader that begins at an index.
func (n *Node) ReadLog(from uint64) (*LogReader, error) {
	r := &LogReader{stores: n.stores, machine: n.machine, installs: n.machine.installs.Load(), next: from}
	return r, logReadError(n.stores.CheckHistory(from))
}

// ReadTo waits until this node has applied the command at an index, and visits the unread entries up
// to it. After a snapshot install, it returns ErrNotInLog.
func (r *LogReader) ReadTo(ctx context.Context, index uint64, visit func(LogEntry) error) error {
	if !r.machine.waitApplied(index, ctx.Done()) {
		return ctx.Err()
	}
	if r.machine.installs.Load() != r.installs {
		return ErrNotInLog
	}
	var l raft.Log
	for ; r.next <= index; r.next++ {
		l = raft.Log{}
		if err := r.stores.ReadApplied(r.next, &l); err != nil {
			return logReadError(err)
		}
		if err := visit(LogEntry{Index: l.Index, Term: l.Term, Type: uint8(l.Type), Data: l.Data}); err != nil {
			return err
		}
	}
	return nil
}

func logReadError(err error) error {
	if errors.Is(err, raft.ErrLogNotFound) {
		return ErrNotInLog
	}
	return err
}
