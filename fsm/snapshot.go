package fsm

import (
	"fmt"
	"io"
	"runtime"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// FileSink is implemented by a snapshot sink that can include files by reference instead of copying
// them. The snapshot's stream consists of the written bytes and the referenced ranges, in call
// order.
type FileSink interface {
	// Refer appends the ascending byte ranges [from, to) of an fsynced file to the stream. The sink
	// creates its own hard link, so the data outlives path. The file's base name is unique and the
	// ranges never change. A snapshot may refer to a file several times.
	Refer(path string, ranges [][2]int64) error
}

// FileSource is implemented by the reader of a snapshot that includes files by reference.
type FileSource interface {
	// Referred returns the path of the referenced file with the given base name. ok is false if the
	// snapshot has no such file.
	Referred(name string) (path string, ok bool)
}

// snapshot is the whole state at one index, captured by reference.
type snapshot struct {
	msgstore.Snapshot
	key     *string // the console's key in the view from which State is encoded
	index   uint64
	trashed uint64 // messages
	written func() // records that the snapshot's messages are in files
}

// release tells the message store that the snapshot no longer needs the message files. It must be
// called exactly once.
func (s *snapshot) release() {
	if s.Files != nil {
		s.Files.Release()
	}
}

// messageFiles returns the message files in use, creating them if necessary. It returns nil if
// messages are kept only in memory.
func (m *Machine) messageFiles() (*msgstore.Files, error) {
	m.mu.RLock()
	files := m.files
	m.mu.RUnlock()
	if m.root == nil || files != nil {
		return files, nil
	}
	files, err := m.root.NewFiles()
	if err != nil {
		return nil, err
	}
	if err := m.root.CleanUp(false); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.files != nil { // a concurrent restore installed its own files
		files.Retire()
	} else {
		m.files = files
	}
	return m.files, nil
}

// Uncollected reports whether the last snapshot left compaction for the next one: for lack of disk
// space, or because releasing a linked log segment takes several snapshots.
func (m *Machine) Uncollected() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.files != nil && m.files.CompactionPending()
}

// Received is like Taken, but counts a message once however many queues it reached. recent is the
// part since the last written snapshot began, which bounds the memory of unwritten contents.
func (m *Machine) Received() (all, recent uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	all = stateOf(m).enqueuedBytes - stateOf(m).copiedBytes
	return all, all - stateOf(m).writtenBytes
}

// Close closes the message files. The machine must not be used afterwards.
func (m *Machine) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.files != nil {
		m.files.Close()
	}
	return nil
}

// takeSnapshot captures the whole state by reference. Any goroutine may persist the result, and the
// caller must release it. Apply is blocked only while one pointer per 256 messages of the
// changed queues, about 100 bytes per queue and the small parts of the state are copied.
func (m *Machine) takeSnapshot() (*snapshot, error) {
	if _, err := m.messageFiles(); err != nil {
		return nil, err
	}
	// Large allocations can wait for the garbage collector, so they precede the lock.
	m.mu.RLock()
	n := len(stateOf(m).queues) + len(stateOf(m).pendingQueues())
	m.mu.RUnlock()
	n += n/16 + 16
	queues, messages := make([]queueView, 0, n), make([]msgstore.QueueView, 0, n)
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failed != nil {
		return nil, fmt.Errorf("cannot take a snapshot: %w", m.failed)
	}
	if err := m.files.Lost(); err != nil {
		return nil, fmt.Errorf("cannot take a snapshot: messages are missing until the state is repaired from another node: %w", err)
	}
	return captureSnapshot(m, queues, messages), nil
}

// captureSnapshot implements takeSnapshot, appending to the given buffers. The caller must hold m.mu.
func captureSnapshot(m *Machine, queues []queueView, messages []msgstore.QueueView) *snapshot {
	files, view := m.files, stateOf(m).viewWithoutQueues()
	s := &snapshot{key: &view.console.Key, index: view.index, trashed: stateOf(m).trash.Sizes().Count}
	s.State, s.Files, s.Views, view.queues = view.pieces, files, messages, queues
	add := func(q *queue) {
		s.Views = append(s.Views, q.messages.View(q.number))
		if q.messages.MemoryUsage().Index != q.memoryUsage.Index { // taking the view freed the queue's empty index
			stateOf(m).updateMemoryUsage(q)
		}
	}
	for e := stateOf(m).byNumber.Front(); e != nil; e = e.Next() {
		q := e.Value.(*queue)
		view.queues = append(view.queues, q.view())
		add(q)
	}
	for _, q := range stateOf(m).pendingQueues() {
		add(q)
	}
	s.KeepContents = stateOf(m).memory.Contents <= m.bodyMemory()
	s.ShareFiles = stateOf(m).featureLevel >= feature.SharedFiles
	s.ShareBodies = stateOf(m).featureLevel >= feature.SharedBodies
	s.Urgent = m.options.SnapshotIsUrgent
	s.WithQueues = func(numbers []uint64, f func(int, *msgstore.Queue)) {
		runtime.Gosched() // let a waiting Apply take the lock first
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.files != files {
			return // the state was replaced after the capture
		}
		for i, number := range numbers {
			if q := stateOf(m).storedQueue(number); q != nil {
				f(i, &q.messages)
				stateOf(m).updateMemoryUsage(q)
			}
		}
	}
	state, received := stateOf(m), stateOf(m).enqueuedBytes-stateOf(m).copiedBytes
	s.written = func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		state.writtenBytes = received
		m.bodies.Evict(s.index)
	}
	s.Memory = func() (used, budget uint64) {
		m.mu.RLock()
		defer m.mu.RUnlock()
		return stateOf(m).memory.Contents, m.bodyMemory()
	}
	if files != nil {
		files.Lease()
	}
	return s
}

// CheckSnapshot verifies a snapshot that is stored in files, without writing anything or building
// the state. It returns an error if a node could not restore all messages from it; see Unreadable.
// warning is not "" if a node could, but would find a corrupt message when delivering it.
func CheckSnapshot(files vfs.FS, r io.Reader) (warning string, err error) {
	var state *image
	corrupt, err := msgstore.Check(files, r, func(encoded []byte) (err error) {
		if err = refuseNewerImage(encoded); err == nil {
			state, err = decodeImage(encoded)
		}
		return err
	})
	if corrupt == nil {
		return "", err
	}
	for i := range state.Queues {
		if q := &state.Queues[i]; q.Number == corrupt.Queue {
			return fmt.Sprintf("queue %q has a corrupt message (%s)", q.Name, corrupt.What), nil
		}
	}
	return fmt.Sprintf("a message is corrupt (%s)", corrupt.What), nil
}
