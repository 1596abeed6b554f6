// Package entrypool reuses the memory of the large log entries that a follower receives.
//
// Raft does not report when it has finished with an entry, so the pool counts who obtains one. A
// buffer is reused only if Raft read the entry from the log exactly once, that read was for the
// state machine, and the state machine kept no reference. In any other case the buffer is left to
// the garbage collector. A leader's own entries are never reused: deliveries refer to them.
package entrypool

import (
	"bytes"
	"slices"
	"sync"
	"testing"

	"github.com/hashicorp/raft"
)

const (
	minBytes     = 1 << 10 // the state machine retains any smaller entry that has a message
	maxFreeBytes = 8 << 20
	maxFree      = 8
	maxStored    = 16   // entries tracked between their append and their apply
	maxOffered   = 2    // buffers per append; a leader has two entries in flight
	poison       = 0xdb // fills released buffers in tests, so that an early release corrupts the state
)

// Pool is safe for concurrent use. The zero value is ready to use.
type Pool struct {
	mu        sync.Mutex
	free      [][]byte
	freeBytes int
	stored    []entry // oldest first
}

type entry struct {
	index uint64
	data  []byte
	reads int
}

// Receive calls decode, which must fill r and may reuse the entries that it finds there.
func (p *Pool) Receive(r *raft.AppendEntriesRequest, decode func() error) error {
	offered := p.take()
	for _, b := range offered {
		r.Entries = append(r.Entries, &raft.Log{Data: b[:0]})
	}
	if err := decode(); err != nil {
		return err
	}
	for i, b := range offered {
		if i < len(r.Entries) && r.Entries[i] != nil {
			if len(r.Entries[i].Data) >= minBytes {
				continue // the entry has the buffer, or a larger one that takes its place
			}
			r.Entries[i].Data = bytes.Clone(r.Entries[i].Data)
		}
		p.put(b)
	}
	return nil
}

func (p *Pool) take() (buffers [][]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for n := len(p.free); n > 0 && len(buffers) < maxOffered; n-- {
		buffers, p.freeBytes = append(buffers, p.free[n-1]), p.freeBytes-cap(p.free[n-1])
		p.free = slices.Delete(p.free, n-1, n)
	}
	return buffers
}

func (p *Pool) put(b []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.free) < maxFree && p.freeBytes+cap(b) <= maxFreeBytes {
		p.free, p.freeBytes = append(p.free, b), p.freeBytes+cap(b)
	}
}

// Storing must be called before a follower appends entries that it has received.
func (p *Pool) Storing(logs []*raft.Log) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range logs {
		if len(l.Data) >= minBytes && cap(l.Data) <= maxFreeBytes && len(p.stored) < maxStored {
			p.stored = append(p.stored, entry{index: l.Index, data: l.Data})
		}
	}
}

// Reading must be called before every read of an entry from the log.
func (p *Pool) Reading(index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range p.stored {
		if p.stored[i].index == index {
			p.stored[i].reads++
		}
	}
}

// Applied releases the buffer of an applied entry, if nothing else can refer to it. uncache must
// keep the log from returning that buffer again.
func (p *Pool) Applied(l *raft.Log, retained bool, uncache func(index uint64)) {
	if !retained && p.readOnce(l) {
		uncache(l.Index)
		if p.readOnce(l) { // nothing has read it meanwhile
			if testing.Testing() {
				copy(l.Data, bytes.Repeat([]byte{poison}, len(l.Data)))
			}
			p.put(l.Data)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stored = slices.DeleteFunc(p.stored, func(e entry) bool { return e.index <= l.Index })
}

func (p *Pool) readOnce(l *raft.Log) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(l.Data) > 0 && slices.ContainsFunc(p.stored, func(e entry) bool {
		return e.index == l.Index && &e.data[0] == &l.Data[0] && e.reads == 1
	})
}
