package msgstore

import (
	"sync/atomic"

	"github.com/warrenmq/warren/fsm/store"
)

// RestoreProgress counts the work of a restore. Any goroutine may read it while the restore runs.
type RestoreProgress struct{ messages, totalMessages, bytes, totalBytes atomic.Uint64 }

// begin resets the counters and takes the totals from the manifest.
func (p *RestoreProgress) begin(m *store.Manifest) {
	var messages, bytes uint64
	for i := range m.Queues {
		messages += m.Queues[i].Count
		bytes += m.Queues[i].Bytes
	}
	p.messages.Store(0)
	p.bytes.Store(0)
	p.totalMessages.Store(messages)
	p.totalBytes.Store(bytes)
}

func (p *RestoreProgress) add(entries []store.Entry) {
	var bytes uint64
	for i := range entries {
		bytes += uint64(entries[i].Body)
	}
	p.messages.Add(uint64(len(entries)))
	p.bytes.Add(bytes)
}

// Load returns the messages and body bytes restored so far, and their totals.
func (p *RestoreProgress) Load() (messages, totalMessages, bytes, totalBytes uint64) {
	return p.messages.Load(), p.totalMessages.Load(), p.bytes.Load(), p.totalBytes.Load()
}
