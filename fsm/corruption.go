package fsm

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/tables/trash"
	"github.com/warrenmq/warren/fsm/store"
)

// localRecord returns this node's copy of a record that arrived corrupt in a snapshot stream, or
// nil if it has none. Records are immutable, so the local copy equals the original. Without it, an
// install could replace the last good copy with another node's corrupt one.
func (m *Machine) localRecord(queue uint64, corrupt []byte) []byte {
	m.corruptReceived.Add(1)
	sequence, hash, ok := store.Claims(corrupt)
	if !ok {
		return nil
	}
	local, localHash := m.frame(queue, sequence)
	if like := store.InFormOf(local, corrupt); sameFrameHead(like, corrupt) || len(like) == len(corrupt) && localHash == hash {
		return local
	}
	if local, _ := m.frame(queue, m.sequenceOf(queue, hash)); sameFrameHead(store.InFormOf(local, corrupt), corrupt) {
		return local
	}
	return nil
}

// sameFrameHead reports whether two frames have the same size and start with the same length and
// checksum.
func sameFrameHead(a, b []byte) bool {
	return len(a) == len(b) && bytes.Equal(a[:store.FrameHead], b[:store.FrameHead])
}

// sequenceOf returns the sequence of the message with the given hash in a queue, or 0 if there is
// none.
func (m *Machine) sequenceOf(queue, hash uint64) uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := stateOf(m).storedQueue(queue)
	if q == nil {
		return 0
	}
	return q.messages.FindHash(hash)
}

// frame returns the encoded record and the hash of a stored message, or nil if it is unavailable.
func (m *Machine) frame(queue, sequence uint64) (frame []byte, hash uint64) {
	m.mu.RLock()
	q, files := stateOf(m).storedQueue(queue), m.files
	if q == nil {
		m.mu.RUnlock()
		return nil, 0
	}
	ref, ok := q.messages.RecordOf(sequence)
	m.mu.RUnlock()
	if !ok {
		return nil, 0
	}
	return ref.Frame(files, queue)
}

// Mended reports whether a new snapshot should be taken soon. That is the case if the latest
// snapshot has corrupt records that this node has repaired. It is also the case if that snapshot
// was streamed from another node, because every restart must then copy its messages.
func (m *Machine) Mended() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.files != nil && m.files.NeedsSnapshot()
}

// Incomplete returns the corruption that caused messages to be missing from the state, or nil if
// the state is complete.
func (m *Machine) Incomplete() error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.files.Lost()
}

// FoundDamage records corruption that another component found in a message file, either directly or
// as part of a snapshot. Damaged reports it from then on. It is safe for concurrent use.
func (m *Machine) FoundDamage(file string, offset int64, what string) {
	m.mu.RLock()
	f := m.files
	m.mu.RUnlock()
	f.ReportCorruption(&store.Damage{File: file, Offset: offset, What: what})
}

// Damaged returns the known corruption in the message files, with file, offset and queue. missing
// is true if messages are missing from the state as a result, in which case this node must not
// become leader. Calling Replace with another node's Export repairs the state.
func (m *Machine) Damaged() (corrupt []store.Damage, missing bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.files == nil {
		return nil, false
	}
	m.files.ForgetRemoved(stateOf(m).storedMessages)
	return m.files.Corruptions()
}

// verifyStep is the number of messages that a verification lists each time it takes the lock.
const verifyStep = 256

// CorruptError lists the messages that a read has left out because they are corrupt.
type CorruptError = msgstore.CorruptError

// isPartial reports whether a read with this error has returned the intact messages.
func isPartial(err error) bool {
	_, ok := errors.AsType[*CorruptError](err)
	return ok
}

// keepIntact moves the messages that are not corrupt to the front, merges their annotations, clears
// the rest and returns the number kept.
func keepIntact(messages []Message, annotations [][]byte, corrupt *CorruptError) int {
	isCorrupt := func(m Message) bool {
		_, found := slices.BinarySearch(corrupt.Sequences, m.Sequence)
		return found
	}
	for i := range annotations {
		if isCorrupt(messages[i]) {
			annotations[i] = nil
		}
	}
	mergeAnnotations(messages, annotations)
	return len(slices.DeleteFunc(messages, isCorrupt))
}

// StoredQueue identifies anything that stores messages: a queue or a stream, a deleted queue that
// still has dead letters, the delayed messages of an exchange, the deferred or scheduled ones of
// a queue, or a part of the trash.
type StoredQueue struct {
	Number      uint64
	Vhost, Name string
	Delayed     bool // Name is that of an exchange
	Deferred    bool // Name is that of the queue for which the messages wait
	Trashed     bool // Name is that of the queue which the messages have left
}

func (q *queue) asStored() StoredQueue {
	stored := StoredQueue{Number: q.number, Name: q.name}
	if q.vhost == nil { // a queue that is being restored
		return stored
	}
	stored.Vhost = q.vhost.name
	if q.target != nil {
		stored.Name, stored.Deferred = q.target.name, true
	} else if stored.Delayed = q.isDelayQueue(); stored.Delayed {
		if e := q.delayingExchange(""); e != nil {
			stored.Name = e.name
		}
	}
	return stored
}

// StoredQueues lists where a vhost has messages, in ascending order of number.
func (m *Machine) StoredQueues(vhost uint64) (list []StoredQueue) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for e := stateOf(m).byNumber.Front(); e != nil; e = e.Next() {
		if q := e.Value.(*queue); q.vhost.number == vhost && q.messages.Len()+q.messages.DyingLen() > 0 {
			list = append(list, q.asStored())
		}
	}
	for _, e := range stateOf(m).trash.Entries() {
		for i := 0; e.Vhost == vhost && i < len(e.Parts); i++ {
			list = append(list, stateOf(m).storedInTrash(e, i))
		}
	}
	return list
}

func (s *state) storedInTrash(e *trash.Entry, part int) StoredQueue {
	return StoredQueue{Number: trashPartNumber(e, part), Vhost: s.vhosts[e.Vhost].name, Name: e.Name, Trashed: true}
}

// placeOfMessage returns the part of the trash that has a message of q, or else q itself.
func (s *state) placeOfMessage(q *queue, sequence uint64) StoredQueue {
	for _, e := range s.trash.Entries() {
		for i, p := range e.Parts {
			if p.Queue == q.number && p.Messages.Has(sequence) {
				return s.storedInTrash(e, i)
			}
		}
	}
	return q.asStored()
}

// storedMessages returns the messages of storedQueue, or nil.
func (s *state) storedMessages(number uint64) *msgstore.Queue {
	if q := s.storedQueue(number); q != nil {
		return &q.messages
	}
	return nil
}

// CorruptMessage is a stored message whose copy on this node's disk is corrupt.
type CorruptMessage struct {
	Queue    StoredQueue
	Sequence uint64
}

// Corruption describes what this node has found. It is not replicated, and a restart forgets it.
type Corruption struct {
	Messages int              // corrupt messages that are still stored, counted once per queue
	First    []CorruptMessage // some of them, in order of queue and sequence
	Found    uint64           // corrupt places found in message files so far
	Received uint64           // corrupt records received in snapshots and exports so far
}

// Corruption returns the known corruption, and lists up to limit messages. It reads no file.
func (m *Machine) Corruption(limit int) (c Corruption) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if c.Received = m.corruptReceived.Load(); m.files == nil {
		return c
	}
	m.files.ForgetRemoved(stateOf(m).storedMessages)
	c.Found = m.root.Corruptions()
	c.Messages = m.files.CorruptMessages(limit, func(queue, sequence uint64) {
		if q := stateOf(m).storedQueue(queue); q != nil {
			c.First = append(c.First, CorruptMessage{stateOf(m).placeOfMessage(q, sequence), sequence})
		}
	})
	return c
}

// IsCorrupt reports whether a message is still stored, and known to be corrupt. It reads no file.
func (m *Machine) IsCorrupt(queue, sequence uint64) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := stateOf(m).storedMessages(queue)
	if q == nil {
		return false
	}
	return q.Stores(sequence) && m.files.IsCorrupt(queue, sequence)
}

// VerifyMessage reads a message from disk, which updates IsCorrupt. Corruption is not an error.
func (m *Machine) VerifyMessage(queue, sequence uint64) error {
	_, err := m.verifyFrom(queue, sequence, 1)
	return err
}

// VerifyMessages is like VerifyMessage for all messages. If forget is set and it succeeds, Damaged
// no longer reports the earlier corruption that has turned out to affect no message.
func (m *Machine) VerifyMessages(ctx context.Context, forget bool) (failed error) {
	reports, _ := m.Damaged()
	m.mu.RLock()
	files := m.files
	numbers := slices.AppendSeq(slices.Collect(maps.Keys(stateOf(m).queues)), maps.Keys(stateOf(m).dying))
	numbers = slices.AppendSeq(numbers, maps.Keys(stateOf(m).trashHolders))
	m.mu.RUnlock()
	slices.Sort(numbers)
	for _, number := range slices.Compact(numbers) {
		var err error
		for from, last := uint64(1), m.LastSequence(number); from != 0 && from <= last && err == nil; {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			from, err = m.verifyFrom(number, from, verifyStep)
		}
		failed = cmp.Or(failed, err)
	}
	if failed == nil && forget && files != nil {
		files.ForgetReports(reports)
	}
	return failed
}

// verifyFrom verifies up to count messages. next is 0 at the end of the queue.
func (m *Machine) verifyFrom(number, from uint64, count int) (next uint64, err error) {
	for range readAttempts {
		m.mu.RLock()
		q, files := stateOf(m).storedMessages(number), m.files
		if q == nil || files == nil {
			m.mu.RUnlock()
			return 0, nil
		}
		out, next, loads := q.ListOnDisk(from, count)
		m.mu.RUnlock()
		if err = files.Verify(number, out, loads); !errors.Is(err, store.ErrGone) {
			return next, err
		}
	}
	return 0, err
}

func (s *state) applyDeleteCorrupt(c *DeleteCorrupt) (r Result) {
	if e, p := s.trashPart(c.Queue); p != nil {
		return s.deleteCorruptTrash(e, p, c.Runs)
	}
	q := s.anyQueue(c.Queue)
	if q == nil {
		return r
	}
	s.touch(q)
	for _, run := range c.Runs {
		for at, ok := q.messages.NextStored(run.From); ok && at <= run.To; at, ok = q.messages.NextStored(at + 1) {
			if q.messages.IsClaimed(at) {
				r.Routed++
			}
			s.steps.one(MessageDeleted, "its stored copy is corrupt", q, at, false)
			if !s.remove(q, at, removal.Corrupt) {
				s.removeDying(q, at, removal.Corrupt)
			}
			r.Messages++
		}
	}
	if q.isDelayQueue() {
		s.pruneDelayed(q)
		s.counters.delayedDiscarded += r.Messages
	} else {
		s.counters.discarded += r.Messages
	}
	s.finishDying(q)
	return r
}
