// Package proposer batches commands into Raft log entries and returns their results.
//
// Each session has a submission Queue, and the broker has its own. The commands of one queue are
// applied in submission order. To "cut" an entry is to take commands until it is full by size,
// number or estimated work. Vhosts take turns, and so do the queues of each vhost.
//
// Results come only from the state machine, never from Raft's callbacks. When the
// leadership ends, every unfinished command fails with NotLeader if it was not written, or with
// LeadershipLost if its outcome is unknown (rule 6).
//
// A Proposer needs two goroutines. Run cuts and proposes entries and calls Submission.Prepare.
// DeliverResults calls the Completers in log order. Whatever either of them waits for delays every
// client.
//
// One mutex guards a Proposer and all of its queues. Callers may hold their own locks. Only the
// Pacer's, the state machine's and those of package waits are taken under it, and it is released
// before Prepare functions and Completers run.
//
// # When an entry is cut
//
// An entry costs an fsync and several wake-ups on each node, whatever its size. The proposer
// therefore keeps one entry of up to 1,000 KiB in flight, and batches what arrives meanwhile. The next
// entry is cut when it has 64 KiB, or when one of its commands is due and the expected responses to
// the previous entry have arrived; see returns. No command waits for more than 10 ms for that.
//
//   - A command that a client waits for is due at once.
//   - A publish is due 2 ms after the previous entry if its client will keep publishing, that is, if
//     it has fewer unconfirmed than at its peak in the last second. This saves a third of the CPU at
//     2,000 messages/s. RPC messages are due at once.
//   - Acknowledgements and other commands that no client waits for are due after 10 ms.
//
// # How large an entry is
//
// A command waits for the entry in flight and then for its own. A queue is light if it has had at most
// 32 KiB and 31 publishes in flight for a second, and bulk otherwise. While clients wait for light
// queues beside bulk ones, entries are short: they are sized to commit in four times the time of a
// small entry, or in 4 ms if that is longer. A limit in bytes would cost too much with slow disks or
// links. Light queues that a short entry has not reached share one further turn.
//
// Otherwise entries are full, and one may overlap the previous one when there are no consumers, or when
// messages average 16 KiB or more.
//
// A client that publishes in bulk to one queue misses its turns while that queue's consumerlag.Governor
// holds publishers back for its consumers.
package proposer
