package msgstore

import (
	"slices"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Run is an inclusive range of sequence numbers. It has the same fields as fsm.Run.
type Run struct{ From, To uint64 }

// Message is a message as listed from a queue. It has the same fields as fsm.Message, which
// documents them. Its slices must not be modified.
type Message struct {
	Sequence      uint64
	Exchange      string
	RoutingKey    string
	Properties    []byte
	Body          []byte
	DeliveryCount uint32
	Redelivered   bool
	ID            [2]uint64
	// Expires is the time, in Unix ms, at which the message expires, or 0 for never. It is negated
	// for a TTL of 0, which still allows immediate delivery.
	Expires   int64
	Deaths    uint8
	Claimed   bool
	NotBefore int64
}

// Status is the state of a stored message, as returned by Queue.ListStored.
type Status struct {
	Dying     bool  // awaits dead-lettering
	Reason    uint8 // why the message is to be dead-lettered; 0 unless Dying is set
	Claimed   bool  // reserved for or delivered to a consumer
	Deferred  bool  // has a retry delay
	LevelCode uint8 // code of the message's priority level; 0 for the default level
}

// Options configures the storage of messages on disk.
type Options struct {
	// Files and Dir locate the message files. If either is unset, messages stay in memory.
	Files vfs.FS
	Dir   string
	// IndexMemoryMessages is the number of messages at the head of each queue whose index stays on
	// the heap. The rest is paged to disk.
	IndexMemoryMessages int
	// PageBytes is the size of an index page. Zero means 1 MiB.
	PageBytes int
	// End is called when a page of the index cannot be read back. It must not return. If it is nil,
	// the read panics.
	End func(error)
	// CompactRecords and CompactBytes are the record count and size above which a queue's files are
	// compacted if they consist mostly of removed messages. Zero selects the default.
	CompactRecords int
	CompactBytes   int64
	// Room returns the disk space available for compaction and whether space is low. Nil means
	// unlimited space.
	Room func() (bytes int64, low bool)
	// Free returns the free disk space, which Restore checks before it copies a stream. Nil means
	// unlimited space.
	Free func() (uint64, error)
}

// NormalizeRuns returns runs sorted, with overlaps merged and empty runs removed. It returns the
// same slice if the runs are already in that form.
func NormalizeRuns(runs []Run) []Run {
	good := true
	for i, r := range runs {
		good = good && r.From <= r.To && (i == 0 || r.From > runs[i-1].To)
	}
	if good {
		return runs
	}
	sorted := slices.Clone(runs)
	sorted = slices.DeleteFunc(sorted, func(r Run) bool { return r.From > r.To })
	slices.SortFunc(sorted, func(a, b Run) int {
		if a.From < b.From {
			return -1
		}
		return 1
	})
	out := sorted[:0]
	for _, r := range sorted {
		if n := len(out); n > 0 && r.From <= out[n-1].To {
			out[n-1].To = max(out[n-1].To, r.To)
		} else {
			out = append(out, r)
		}
	}
	return out
}
