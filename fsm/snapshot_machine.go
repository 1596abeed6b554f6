package fsm

import (
	"fmt"
	"runtime"
)

// Files returns the message files in use, creating them if necessary. It returns nil if
// messages are kept only in memory.
func (m *Machine) messageFiles() (*Files, error) {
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
		files.dir.Retire()
	} else {
		m.files = files
	}
	return m.files, nil
}

// Uncollected reports whether the last snapshot lacked the disk space to finish compaction. The
// next snapshot continues it.
func (m *Machine) Uncollected() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.files != nil && m.files.compactionPending.Load()
}

// Close closes the message files. The machine must not be used afterwards.
func (m *Machine) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.files != nil {
		m.files.dir.Close()
	}
	return nil
}

// takeSnapshot captures the whole state by reference. Any goroutine may persist the result, and the
// caller must release it. Apply is blocked only while one pointer per 256 messages and the small
// parts of the state are copied.
func (m *Machine) takeSnapshot() (*snapshot, error) {
	if _, err := m.messageFiles(); err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failed != nil {
		return nil, fmt.Errorf("cannot take a snapshot: %w", m.failed)
	}
	if err := m.files.Lost(); err != nil {
		return nil, fmt.Errorf("cannot take a snapshot: messages are missing until the state is repaired from another node: %w", err)
	}
	return m.capture(), nil
}

// capture implements takeSnapshot. The caller must hold m.mu.
func (m *Machine) capture() *snapshot {
	files, view := m.files, m.state.view()
	s := &snapshot{files: files, state: view.encode, index: view.Index, term: view.Term, views: make([]QueueView, 0, len(m.state.queues))}
	for e := m.state.byNumber.Front(); e != nil; e = e.Next() {
		q := e.Value.(*queue)
		s.views = append(s.views, QueueView{q.number, q.messages.view()})
		if q.messages.index != q.memoryUsage.Index { // an empty queue's chunk is gone
			m.state.updateMemoryUsage(q)
		}
	}
	s.keep = m.state.memory.Contents <= m.bodyMemory()
	s.withQueue = func(queue uint64, f func(*Queue)) {
		runtime.Gosched() // see appendQueue: who waits for mu is to have it first
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.files != files {
			return // the state has been replaced
		}
		if q := m.state.anyQueue(queue); q != nil {
			f(&q.messages)
			m.state.updateMemoryUsage(q)
		}
	}
	s.damaged = files.ReportCorruption
	s.written = func() {
		m.letGo(s.views, s.withQueue)
		files.pager.pageOut(s.views, s.withQueue)
	}
	s.release = func() {}
	if files != nil {
		files.dir.Lease()
		s.release = files.dir.Release
	}
	return s
}

// letGo packs what has changed since it was packed, and lets bodies that are in files leave memory until at most
// bodyMemory bytes are left: each queue keeps its share of them, from the head on.
func (m *Machine) letGo(views []QueueView, withQueue func(uint64, func(*Queue))) {
	for i := range views {
		for _, c := range views[i].chunks {
			if c.packable() {
				withQueue(views[i].number, func(q *Queue) { q.packAt(c.first()) })
			}
		}
	}
	m.mu.RLock()
	total, budget := m.state.memory.Contents, m.bodyMemory()
	m.mu.RUnlock()
	if total <= budget {
		return
	}
	share := float64(budget) / float64(total)
	for i := range views {
		const chunksAtOnce = 16
		var keep uint64
		for end, first := 1<<62, true; end > 0; first = false {
			at := end
			end = 0
			withQueue(views[i].number, func(q *Queue) {
				if first {
					keep = uint64(float64(q.memory) * share)
				}
				end = q.evict(keep, at, chunksAtOnce)
			})
		}
	}
}
