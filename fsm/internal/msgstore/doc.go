// Package msgstore stores the messages of queues, in memory and in message files.
//
// A [Queue] holds one queue's messages by sequence number, together with their priorities, claims,
// expiry times and retry delays. It knows nothing about routing, policies or commands; package fsm
// decides what happens to a message and calls the methods here. A message is live while consumers
// can receive it, and dying from its death until it has been dead-lettered. Times are cluster clock
// values in Unix ms that the caller passes in, so the same calls give the same [Queue.Digest] on
// every node. Where contents and index are kept differs between nodes and never affects the digest.
//
// # Memory and disk
//
// The index of a queue consists of chunks of 256 slots. A new message is only in memory, where it
// refers to the log entry that published it. A [Snapshot] appends such messages to per-queue files,
// evicts contents beyond the memory budget, packs chunks whose contents are all on disk to about
// ten bytes per message, pages out the chunks of very long queues, and compacts mostly dead files.
// Small queues share files. Messages that are consumed between two snapshots are never written.
// [Restore] rebuilds the queues in a new directory, so a failed restore leaves the current one
// intact. A [Receiver] first turns a snapshot from the leader into a local one.
//
// # Bodies in the log
//
// [Entries] replaces a larger body with its position in the log. A snapshot then either links that
// segment and writes a reference, or copies the body; see linkedSegments. A slot's length is that of
// the whole record either way, because limits depend on it.
//
// # Packing and paging
//
// A slot takes about 48 bytes. Every node reads the index to apply an acknowledgement, so paging
// all of it would put disk reads in apply. A packed chunk holds each message's hash, and varints
// for the fields that differ from the previous message. Acknowledgements leave it packed, though an
// isolated one must decode it. A requeue unpacks it until the next snapshot.
//
// Pages are checksummed, memory-mapped, unlinked files of 1 MiB, which are rebuilt at startup and
// never fsynced. About 1 byte per message stays on the heap, and one to three more with a queue TTL
// or in a stream. If a page cannot be written, the chunk stays on the heap.
//
// # Expiry
//
// A policy must change the TTL of a million messages in one fast entry. Messages therefore store
// their arrival time, and the queue's TTL is added on each check. Arrival times rise with
// sequences, so only a message's own expiration needs a heap. Queues without a TTL save those 8
// bytes per message, and keep [Arrivals] instead.
//
// # Trash
//
// A [Batch] holds messages that have left their queue, but stay in its files; see trash.go.
//
// # Concurrency
//
// A Queue has no lock. The caller serializes changes, and methods that only read may run
// concurrently. Chunks are copied on write, so a [QueueView] stays valid without a lock. Listing
// messages does no file reads: it returns [PendingRead] values for [Files.Load], which the caller
// runs after releasing its lock.
//
// The lock order is Files.mu, then the caller's lock (taken through Snapshot.WithQueues), then
// Root.mu or the lock of the corruption list. Snapshot.Persist starts goroutines to fsync files,
// and Restore starts goroutines to link files and read indexes. Both wait for them before
// returning.
package msgstore
