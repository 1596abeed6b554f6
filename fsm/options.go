package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Options configures a Machine. The zero value keeps everything in memory, which suits tests.
type Options struct {
	Observer Observer
	// OnFatal is called when the state can no longer be trusted, and again for each later entry. It
	// must end the process. If it is nil, the machine panics.
	OnFatal func(error)
	// Files and Dir locate the message files. If either is unset, messages stay in memory.
	Files vfs.FS
	Dir   string
	// BodyMemory limits the bytes of message bodies that stay cached after they are written to
	// files. Zero means DefaultBodyMemory.
	BodyMemory int64
	// Memory limits the combined bytes of cached bodies and the message index. Zero means no limit.
	// As the index grows, the body cache shrinks, down to an eighth of BodyMemory.
	Memory int64
	// IndexMemoryMessages is the number of messages at the head of each queue whose index always
	// stays on the heap. The rest of the index is paged to disk and read on demand. Zero means
	// DefaultIndexMemoryMessages.
	IndexMemoryMessages int
	pageBytes           int // size of an index page; set only by tests
	// End is called, with locks held, when part of the index that was paged to disk cannot be read
	// back. It must end the process and not return. If it is nil, the machine panics.
	End func(error)
	// CollectRecords (default 2000) and CollectBytes (default 64 MiB) are the compaction
	// thresholds. A snapshot compacts a queue whose message files exceed either threshold, and any
	// single file larger than CollectBytes, if more than half of the contents belong to removed
	// messages.
	CollectRecords int
	CollectBytes   int64
	// Room returns the disk space available for compaction, in bytes, and whether the disk is so
	// full that smaller files should be compacted too. Nil means unlimited space.
	Room func() (bytes int64, short bool)
	// Free returns the free disk space in bytes. Replace fails early if the new state would not
	// fit. Nil means unlimited space.
	Free func() (uint64, error)
}

// DefaultBodyMemory is the default of Options.BodyMemory.
const DefaultBodyMemory = 512 << 20

// DefaultIndexMemoryMessages is the default of Options.IndexMemoryMessages.
const DefaultIndexMemoryMessages = 1_000_000

// storeOptions returns the options that configure the message store.
func (o *Options) storeOptions() msgstore.Options {
	indexMemory := o.IndexMemoryMessages
	if indexMemory <= 0 {
		indexMemory = DefaultIndexMemoryMessages
	}
	return msgstore.Options{Files: o.Files, Dir: o.Dir, IndexMemoryMessages: indexMemory, PageBytes: o.pageBytes, End: o.End,
		CompactRecords: o.CollectRecords, CompactBytes: o.CollectBytes, Space: o.Room, Free: o.Free}
}

// bodyMemory returns the budget in bytes for cached bodies. The budget shrinks as the index grows,
// because both share Options.Memory. The caller must hold m.mu.
func (m *Machine) bodyMemory() uint64 {
	maxBytes := uint64(DefaultBodyMemory)
	if m.options.BodyMemory > 0 {
		maxBytes = uint64(m.options.BodyMemory)
	}
	if m.options.Memory <= 0 {
		return maxBytes
	}
	index := m.state.memory.Index + m.state.topologyMemory() + m.state.annotations.Bytes() +
		m.state.failures.Bytes() // none can be evicted
	minBytes := maxBytes / minBodyDivisor
	if total := uint64(m.options.Memory); index+minBytes < total {
		return min(maxBytes, total-index)
	}
	return minBytes
}

// minBodyDivisor sets the minimum body cache to BodyMemory / minBodyDivisor.
const minBodyDivisor = 8

// entryCacheDivisor limits the leader's cache of recent log entries to a share of the body cache.
const entryCacheDivisor = 4
