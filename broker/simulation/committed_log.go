package simulation

import (
	"context"
	"sync"

	"github.com/warrenmq/warren/cluster"
)

// committedLog keeps the committed entries that the nodes compact. It is safe for concurrent use.
type committedLog struct {
	mu      sync.Mutex
	entries []cluster.LogEntry // from index 1, without gaps
}

// follow copies each entry as a node applies it, until ctx ends. No virtual time passes in between, so
// the first node to apply an entry still has it.
func (l *committedLog) follow(ctx context.Context, node *cluster.Node) {
	for ; ctx.Err() == nil; pause(ctx, poll) { // after a snapshot install, other nodes fill the gap
		index := uint64(len(l.read())) + 1
		reader, err := node.ReadLog(index)
		for ; err == nil; index++ {
			err = reader.ReadTo(ctx, index, l.add)
		}
	}
}

func (l *committedLog) add(e cluster.LogEntry) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if e.Index == uint64(len(l.entries))+1 {
		l.entries = append(l.entries, e)
	}
	return nil
}

// read returns the entries so far.
func (l *committedLog) read() []cluster.LogEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.entries
}

// awaitCommittedLog waits until the log has every entry that a node has applied so far.
func (n *Nemesis) awaitCommittedLog() {
	var applied uint64
	for _, i := range n.cluster.Up() {
		index, _ := n.cluster.Server(i).Machine().Applied()
		applied = max(applied, index)
	}
	if log := n.cluster.committed; !await(drainTimeout, func() bool { return uint64(len(log.read())) >= applied }) {
		n.history.Violation("no node's log had the committed entry %d", len(log.read())+1)
	}
}
