package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

const (
	// stallThreshold is how long a disk operation must run before the disk counts as stalled.
	stallThreshold = time.Second
	// stallHold is how long a stall lasts after its last long operation if the disk stays busy. It
	// exceeds stallThreshold, so that consecutive long operations count as one stall.
	stallHold = stallThreshold + stallThreshold/4
	// stallTick is how often the disk is checked.
	stallTick = 50 * time.Millisecond
	// maxOperationName limits the bytes of an operation's name, which must fit a status reply.
	maxOperationName = 200
)

// timedDisk is the part of *storage.Stores that a diskMonitor uses.
type timedDisk interface {
	OldestOperation() (op string, running time.Duration)
	ProbeDisk() error
}

// diskMonitor decides when a stall of the disk begins and ends (rule 19). It is safe for concurrent
// use, and only probe waits for the disk.
type diskMonitor struct {
	disk    timedDisk
	log     *slog.Logger
	probing chan struct{} // semaphore; capacity 1

	mu       sync.Mutex // guards the fields below
	op       string     // the latest long operation; "" if there is no stall
	began    time.Time  // when the first long operation of the stall began
	lastSeen time.Time  // when a long operation was last seen running
	stalls   uint64
}

// check updates the state. It returns whether the disk counts as stalled, and how long its oldest
// operation has been running.
func (m *diskMonitor) check() (stalled bool, running time.Duration) {
	op, running := m.disk.OldestOperation()
	now := time.Now()
	m.mu.Lock()
	was := m.op != ""
	switch {
	case running >= stallThreshold:
		if !was {
			m.began = now.Add(-running)
			m.stalls++
		}
		m.op, m.lastSeen = shorten(op, maxOperationName), now
	case running == 0 || now.Sub(m.lastSeen) >= stallHold:
		m.op = ""
	}
	stalled, took := m.op != "", m.lastSeen.Sub(m.began)
	m.mu.Unlock()
	switch {
	case stalled && !was:
		m.log.Warn("disk stalled; node is not ready until it responds", "call", op)
	case was && !stalled:
		m.log.Info("disk stall ended", "took", took.Round(stallTick))
	}
	return stalled, running
}

// stall describes the current stall, or returns "" if there is none.
func (m *diskMonitor) stall() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.op == "" {
		return ""
	}
	return fmt.Sprintf("waiting for %s (%v so far)", m.op, m.lastSeen.Sub(m.began).Round(2*stallTick))
}

// fillStats sets the stall fields of stats.
func (m *diskMonitor) fillStats(stats *Stats) {
	m.mu.Lock()
	defer m.mu.Unlock()
	stats.DiskStalled, stats.DiskStalls = m.op != "", m.stalls
}

var errDiskBusy = errors.New("the disk is stalled or has not finished the previous probe")

// probe measures the disk's latency: the time of one fsync, or the age of a running operation if
// that is longer. One probe runs at a time, so a stall blocks at most one caller for long.
func (m *diskMonitor) probe() (time.Duration, error) {
	if m.stall() != "" {
		return 0, errDiskBusy
	}
	select {
	case m.probing <- struct{}{}:
		defer func() { <-m.probing }()
	case <-time.After(stallThreshold):
		return 0, errDiskBusy
	}
	began := time.Now()
	err := m.disk.ProbeDisk()
	_, running := m.disk.OldestOperation()
	return max(time.Since(began), running), err
}
