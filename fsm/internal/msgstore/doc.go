// Package msgstore stores the messages of queues, in memory and in message files.
//
// A [Queue] holds one queue's messages by sequence number, together with their priorities, claims,
// expiry times and retry delays. It knows nothing about routing, policies or commands; package fsm
// decides what happens to a message and calls the methods here. A message is live while consumers
// can receive it, and dying from its death until it has been dead-lettered. Times are batch clock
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
// intact.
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
