// Package proposer batches commands into Raft log entries and returns their results.
//
// Each session has a submission Queue, and the broker has its own. The commands of one queue are
// applied in submission order. To "cut" an entry is to take commands from the queues, round robin,
// until it is full. Results come only from the state machine, never from Raft's callbacks. When the
// leadership ends, every unfinished command fails with NotLeader if it was not written, or with
// LeadershipLost if its outcome is unknown (rule 6).
//
// A Proposer needs two goroutines. Run cuts and proposes entries and calls Submission.Prepare.
// DeliverResults calls the Completers in log order. Whatever either of them waits for delays every
// client.
//
// One mutex guards a Proposer and all of its queues. It is a leaf: callers may hold their own
// locks, and it is released before Prepare functions and Completers run.
package proposer
