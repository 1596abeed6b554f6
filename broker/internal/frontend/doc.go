// Package frontend is what the client protocols share: sockets, logins, alarms, the order of a
// channel's requests, publishing and closing. A protocol adds its frames, its state machine and its
// error codes. broker/internal/test/frontend/line_protocol_test.go holds a complete small one.
//
// A [Server] passes each client to the protocol as a [Conn]. The protocol logs it in, and opens a
// [Session] with one or more of [Channel]. A session in a holder works on any node and sees a leader
// change as a pause. One without a holder exists only on the leader and ends with the leadership;
// it serves clusters that are not fully upgraded, and new protocols do not use it.
//
// # Guarantees
//
// The requests of a channel take effect in order, except as [Channel.Settle] describes. Requests
// received before a channel or session closes still take effect, except for publishes that an alarm
// blocks. If the end of the connection interrupts a request, no later request of its channel runs.
// A publish whose outcome is unknown gets no confirm, and its connection ends (rule 6).
//
// A request's error ends the connection, unless it is a [ScopedError] that ends only the channel.
//
// # Goroutines and locks
//
// A connection has a reader, which runs the protocol's function. With [Conn.RunReader], that only
// waits for input, and a second goroutine takes the reader's role while frames arrive. The others
// exist only while they have work: the connection's writer, a channel's worker for queued requests,
// and a session's watcher after an alarm has changed or the session has ended. Only the reader may
// call methods, unless their comments say otherwise.
//
// The lock order is the backend session's locks, Acceptor.mu, Conn.mu, Session.mu, the lock of
// Conn.Out. Channel.mu and uploads.mu are leaves. queuedSettlements.mu precedes all of them.
package frontend
