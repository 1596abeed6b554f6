package committed

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// ErrConflict means that a leader lacks entries that this node has applied. The leader recognizes its
// text, which therefore must not change.
var ErrConflict = errors.New("the leader lacks committed entries of this node")

// Record holds a node's marks. The zero value is empty, and it is safe for concurrent use.
type Record struct {
	mu      sync.Mutex
	marks   []mark // ascending
	term    uint64 // at least that of the command before the next one to be applied
	refused bool   // a leader was refused, and nothing new has been applied since
	changes uint64
}

// Restored must be called with the term of a snapshot that has replaced the state.
func (r *Record) Restored(term uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.term = term
}

// Forget removes the marks after last, the end of the stored log. A node that has lost those entries
// has nothing to protect.
func (r *Record) Forget(last uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.marks = slices.DeleteFunc(r.marks, func(m mark) bool { return m.Index > last })
}

// Applied must be called with every applied command, in order.
func (r *Record) Applied(l *raft.Log) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := markOf(l)
	m.First, r.term = l.Term > r.term, l.Term
	switch n := len(r.marks); {
	case n > 0 && m.Index <= r.marks[n-1].Index: // the log is being replayed
		return
	case n > 1 && r.marks[n-2].Term == r.marks[n-1].Term:
		r.marks = r.marks[:n-1]
	case n == maxMarks:
		r.marks = slices.Delete(r.marks, 0, 1)
	}
	r.marks, r.refused = append(r.marks, m), false
	r.changes++
}

func markOf(l *raft.Log) mark {
	m := mark{Index: l.Index, Term: l.Term}
	if !l.AppendedAt.IsZero() {
		m.Appended = l.AppendedAt.UnixNano()
	}
	return m
}

// Encode returns the marks for a follower's Check.
func (r *Record) Encode() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return encodeMarks(r.marks)
}

// Claim is what one RPC tells about a leader's log.
type Claim struct {
	Marks       []byte // from the leader's Encode; other content is ignored
	Index, Term uint64 // of an entry in that log, or 0
	Entries     []*raft.Log
}

// Check returns an error that wraps ErrConflict if a leader's log cannot hold this node's applied
// entries. The leader must not have been deposed, since its uncommitted entries prove nothing then.
// isCurrent is called under the lock, so that it covers the latest mark.
func (r *Record) Check(c Claim, isCurrent func() bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.marks) == 0 {
		return nil
	}
	latest := r.marks[len(r.marks)-1]
	latest.First = false // the leader's entries need not be commands
	conflict := c.Index > 0 && latest.contradicts(mark{Index: c.Index, Term: c.Term}) ||
		slices.ContainsFunc(c.Entries, func(l *raft.Log) bool { return latest.contradicts(markOf(l)) }) ||
		slices.ContainsFunc(decodeMarks(c.Marks), func(m mark) bool { return slices.ContainsFunc(r.marks, m.contradicts) })
	if !conflict || !isCurrent() {
		return nil
	}
	r.refused = true
	r.changes++
	return fmt.Errorf("%w, which reach index %d of term %d", ErrConflict, latest.Index, latest.Term)
}

// Refused reports whether the node has refused a leader, and has not followed another one since.
func (r *Record) Refused() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.refused
}
