package fairshare

import "sync"

const (
	// freeBytes is what each Share may hold regardless of the others, so that it makes progress.
	freeBytes = 16 << 10
	// chargeStep is the unit in which a Share is charged.
	chargeStep = 4 << 10
)

// Memory divides a number of bytes among the queues of all vhosts. A vhost may use the last eighth,
// and a queue the last quarter, only while it holds no more than then remains. Safe for concurrent
// use.
type Memory struct {
	Limit uint64 // set before the first call

	mu      sync.Mutex
	used    uint64
	byVhost map[string]uint64
}

// Used returns the bytes that are charged to all shares.
func (m *Memory) Used() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.used
}

// Share is one queue's part of a Memory. Its owner must not use it concurrently.
type Share struct {
	memory *Memory
	vhost  string
	held   uint64
	full   bool
}

// NewShare returns a Share that holds nothing.
func (m *Memory) NewShare(vhost string) Share { return Share{memory: m, vhost: vhost} }

// Resize records what the share holds now, and reports whether it may grow further. Resize(0)
// releases it.
func (s *Share) Resize(bytes int) (mayGrow bool) {
	held := uint64(max(bytes-freeBytes+chargeStep-1, 0) / chargeStep * chargeStep)
	if held == s.held && !s.full {
		return true
	}
	m := s.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byVhost == nil {
		m.byVhost = map[string]uint64{}
	}
	m.used += held - s.held
	ofVhost := m.byVhost[s.vhost] + held - s.held
	if m.byVhost[s.vhost] = ofVhost; ofVhost == 0 {
		delete(m.byVhost, s.vhost)
	}
	fits := Fits(chargeStep, ofVhost, m.used, m.Limit) && m.Limit-m.used >= min(m.Limit/4, held)
	s.held, s.full = held, held > 0 && !fits
	return !s.full
}

// IsFull reports whether the last Resize returned false.
func (s *Share) IsFull() bool { return s.full }
