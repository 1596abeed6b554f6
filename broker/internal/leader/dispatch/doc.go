// Package dispatch decides which consumer receives which message of a queue. It deals in consumers,
// credit and sequence numbers; delivery tags, channels and sessions belong to its caller.
//
// A Dispatcher reads one queue from the replicated state and passes each message to the Sink of a
// Consumer that has credit. A Window holds the credit that several consumers share. A delivered
// message is unacknowledged until its settlement is applied, and is not delivered again meanwhile.
// A requeued message regains its original position. Consumer priorities, single active consumers,
// message priorities, message groups, TTLs and retry delays are all handled here.
// A consumer may have LinkCredit instead of a prefetch count. The queue's fsm.DeliveryRules may pause
// or limit all deliveries (deliveryLimits), and make the keys of its messages take turns (fairKeys).
// A message that is read before its due time is scheduled instead of delivered (earlyMessages).
//
// Deliveries are not written to the log. Two kinds of commands make that safe. A delivery mark
// (rule 11) covers messages before they are delivered, so that a new leader flags them
// as redelivered. On a queue with a length limit, a claim (rule 3) exempts each delivered message
// from the limit.
//
// Logging deliveries would make consuming as expensive as publishing. Marks are written ahead
// instead, so a crash can flag the first deliveries that were about to happen; see markDemand.
// There is one claim per unit of credit, for a ready or a future message. Claims go first in their
// entry, so no later publish overtakes them.
//
// The consumers of a stream read independently. Each has a StreamReader with its own position and
// goroutine, and the Dispatcher only tracks them. A named cursor replicates a reader's position.
// Readers that are behind share replay.Limits.
//
// When connections survive a leader change, Adopt gives the new leader's Dispatcher their consumers
// and unacknowledged deliveries. Hold keeps the queue as it is until their clients have reported
// them.
//
// A Dispatcher has a goroutine only while it has work or a retry is due; see connio.Worker. Locks
// are taken in this order: the dispatcher's, a stream reader's, a window's, the proposer's. A
// dispatcher may hold its lock during a disk read, so methods that run when a result arrives queue
// their work instead of waiting for the lock.
package dispatch
