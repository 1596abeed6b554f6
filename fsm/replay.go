package fsm

import (
	"io"
	"math"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// replayIndexMessages is Options.IndexMemoryMessages for a Replay, which delivers nothing.
const replayIndexMessages = 16 << 10

// Replay applies a cluster's log to an export of its state, outside the cluster. Messages are kept
// in files. It is not safe for concurrent use.
type Replay struct{ replayer }

// NewReplay loads an export. The caller must close the machine, and then remove dir.
func NewReplay(files vfs.FS, dir string, export io.Reader) (*Replay, error) {
	m := New(Options{Files: files, Dir: dir, BodyMemory: 1, IndexMemoryMessages: replayIndexMessages})
	if err := m.Replace(export); err != nil {
		_ = m.Close()
		return nil, err
	}
	return &Replay{replayer{machine: m}}, nil
}

// Machine returns the replayed state, for reading and exporting.
func (r *Replay) Machine() *Machine { return r.machine }

// Comparison is the result of comparing the replayed state's hash with a cluster's.
type Comparison struct {
	Index uint64 // 0 if nothing was compared
	Equal bool
}

// Apply applies a command entry and keeps its memory. It returns the result of the entry's Audit, if
// any. It cannot notice an omitted entry. After an error, the state is unusable.
func (r *Replay) Apply(index, term uint64, entry []byte) (c Comparison, err error) {
	m := r.machine
	audits := m.hashes.audits
	results, err := m.Apply(index, term, entry)
	if err != nil {
		return c, err
	}
	m.Recycle(results)
	if n := m.hashes.audits; n > audits {
		c = Comparison{Index: m.hashes.audited[(n-1)%auditedHashes].index, Equal: stateOf(m).entry.suspect == nil}
	}
	r.unwritten += len(entry)
	if r.unwritten >= replayFlushBytes || stateOf(m).memory.Unwritten >= replayFlushBytes {
		err = r.flush()
	}
	return c, err
}

// TimeOf returns the real time of the next entry in Unix ms. It returns 0 for an entry without a
// time, such as the first of a leadership.
func (r *Replay) TimeOf(term uint64, entry []byte) int64 {
	s, d := stateOf(r.machine), command.NewDecoder(entry)
	h := d.Header()
	if d.Failed() || h.Term != term || h.Clock == 0 || h.Clock < s.clock || s.realTime.Stopped {
		return 0
	}
	offset := s.realTime.Offset(h.Clock)
	for range h.Count { // the entry may record a new offset
		c, err := d.Command(Opcode(d.Byte()))
		if err != nil {
			break // Apply reports it
		}
		if recorded, ok := c.(*ClockOffset); ok {
			offset = recorded.Offset
		}
	}
	return h.Clock + offset
}

// InRestore reports whether the cluster was loading a backup, so that its state cannot be exported.
//
//go:noinline
func (r *Replay) InRestore() bool { return stateOf(r.machine).pending != nil }

// Expired counts the messages whose TTL has ended at a real time in Unix ms.
func (r *Replay) Expired(at int64) int { return r.machine.CountExpired(r.machine.ClusterTime(at)) }

// Delayed counts the delayed and deferred messages that the current bindings route to a queue.
func (r *Replay) Delayed(number uint64) (n uint64, _ error) {
	s := stateOf(r.machine)
	to := s.queues[number]
	if to == nil {
		return 0, nil
	}
	for q := range to.vhost.allDelayQueues {
		if q == to.deferral {
			n += q.messages.Len()
		}
		for from := uint64(1); from != 0 && q.target == nil; {
			batch, next, err := r.machine.ReadKept(q.number, from, math.MaxInt64, 1024, 1<<20)
			if err != nil {
				return 0, err
			}
			for _, m := range batch {
				if slices.Contains(s.route(q.delayingExchange(m.Exchange), m.RoutingKey, m.Properties, fromDelay), to) {
					n++
				}
			}
			from = next
		}
	}
	return n, nil
}
