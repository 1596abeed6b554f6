package msgstore

import (
	"slices"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Run is an inclusive range of sequence numbers. It is public as fsm.Run.
type Run struct{ From, To uint64 }

// Message is a message as read from a queue. Callers must not modify its slices. It is public as
// fsm.Message, with every exported method.
type Message struct {
	Sequence      uint64
	Exchange      string
	RoutingKey    string
	Properties    []byte // without the BCC header
	Body          []byte
	DeliveryCount uint32
	Redelivered   bool      // requeued, or possibly delivered in an earlier term
	ID            [2]uint64 // log index (offset after a restore) and position in the entry; unique in the cluster
	// Expires is the time at which the message expires, in Unix ms, or 0 for never. A negative
	// value stands for a TTL of 0: the message expires at -Expires unless it is delivered
	// immediately.
	Expires int64
	Deaths  uint8 // number of leading x-death entries that the broker wrote; see fsm.DeadLetter
	Claimed bool  // reserved for delivery; see fsm.Claim
	// Uncounted is the number of requeues that DeliveryCount omits; see fsm.Requeue. Every requeue
	// changes their sum, which may wrap around.
	Uncounted uint32
	// NotBefore is the time, in Unix ms, before which the message must not be redelivered. It is 0
	// if there is no retry delay.
	NotBefore int64
	WithBCC   *[]byte // Properties before the BCC header was removed; nil without one, or outside MQTT's queues
	// OtherLast is the last sequence in the other queue of the same MQTT session, or 0 if that is empty.
	OtherLast uint64
}

// ExpiredAt reports whether the message has expired at time now, in Unix ms.
func (m *Message) ExpiredAt(now int64) bool {
	return m.Expires != 0 && max(m.Expires, -m.Expires) <= now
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
	// Space returns the disk space available for compaction and whether space is low. Nil means
	// unlimited space.
	Space func() (bytes int64, low bool)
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
