// Package holder keeps client sessions alive across leader changes, on the node that accepted their
// connections. Its Session and Channel offer a front end the methods of their namesakes in package
// broker. The leader makes every decision; see package link for the messages.
//
// A session owns what its client has seen: delivery tags, unacknowledged deliveries, consumers, and
// a log of the operations that the leader has not answered. When a new leader links to the node, the
// holder stops listening to the old one and reports its sessions. The leader returns a receipt for
// each unanswered operation that took effect. The holder completes those, and sends the others again
// in order (rule 26). It never waits for its own node's replica, which may lag.
//
// # Goroutines and locks
//
// Run resumes sessions, ends them after too long a pause, and sends the operations that arise while
// the leader's messages are handled. A session has a goroutine while direct replies wait for memory.
// One goroutine tells the sessions' watchers about alarms. During a pause, another asks whether the
// leader is waiting for a snapshot.
//
// Session.sending is held while calling the leader, so it precedes all of the broker's locks.
// Session.mu follows them, and is never held while calling the leader. The front end's Receiver and
// Completers run under Session.mu. The Holder's locks are leaves.
package holder
