// Package broker implements the protocol-independent side of serving clients on the Raft leader.
// The front ends, such as broker/amqp and broker/native, translate their protocols into calls on a
// Session and its Channels.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// The broker keeps no durable state. Every change is a command in the Raft log, and takes effect
// only when the state machine (package fsm) has applied it. Sessions, consumers and unacknowledged
// deliveries last for one leadership: a change of term ends every session (rule 1).
//
// A resumable session has its front end in package holder, on any node. An attachment runs its
// operations on a Session here, and the next leader rebuilds that Session from the holder's report
// (rules 26 to 28). A native client reports its own session to Resume (rule 33), or to Reattach
// under the same leader. The unacknowledged deliveries of other sessions are redelivered.
//
// This package owns sessions, channels, delivery tags, transactions, topology requests and the
// leadership's lifecycle. Its internal packages do the rest:
//
//   - permit checks the permissions of each request.
//   - proposer batches commands into log entries and returns their results.
//   - dispatch decides which consumer receives which message.
//   - sweep expires, dead-letters, releases and trims messages in the background.
//   - flow throttles and blocks publishers when memory or disk space is short.
//   - repair replaces a diverged or corrupt state with another node's.
//   - connio bounds the memory of client connections.
//   - link carries the messages between holders and the leader, and receipt the outcomes to return.
//   - clientsession records the sessions of native clients, and checks their reports.
//   - term submits the leader's own commands: a term's first ones, feature levels and audits.
//   - unacked holds a channel's unacknowledged deliveries.
//   - largebody limits message sizes and admits uploads, and quota limits connections and channels.
//   - browse reads and filters stored messages, and redrive moves them.
//   - metering measures sessions and queues, and traffic derives rates and histories.
//
// Broker.newLeadership gives each component what it uses, instead of the Broker.
//
// # Concurrency
//
// Broker.Run starts goroutines for repair and flow control. Each leadership adds those of its
// proposer, sweeper and dispatchers, one for maintenance and one that samples traffic, those of its
// link to each member, and one for each running request of an attachment. It waits for them when it
// ends. Other requests run on the goroutines of the front ends.
//
// Locks are taken in this order: an attachment's handling, a dispatcher's, a channel's, and then
// the proposer's or a Receiver's own. The leadership's lock may be taken under a dispatcher's,
// never the reverse.
package broker
