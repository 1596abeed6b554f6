// Package closes decides whether a cluster was allowed to close a resumable AMQP connection.
//
// A [Timeline] records the faults that a run injects and what the nodes log about leaders, pauses
// and snapshots. A close is justified only by what the timeline holds for the time between the
// connection's last answered request and the close:
//
//   - The connection's node stopped.
//   - A node replaced its state by a snapshot or a repair, and then became the leader.
//   - A fault separated a new leader from the node, and the connection consumes.
//   - The node had no serving leader for about 10 s.
//
// Native clients are judged by package nativecheck, which gets the same timeline.
//
// The package starts no goroutines.
package closes
