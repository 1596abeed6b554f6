// Package amqp10 serves AMQP 1.0. Only package server can use it.
//
// A connection is a frontend.Session, a session is a frontend.Channel, and a link on which the client
// receives is a consumer whose delivery limit follows the link credit. Windows, handles and delivery
// IDs stay on the client's node, so a leader change does not affect them. The server uses the same
// channel numbers and handles as the client.
//
// # Goroutines and locks
//
// The connection's reader handles frames. What waits for the leader runs as a request of the session's
// channel, in order. A link has a goroutine while it drains or owes an echo, a session while it owes
// settlements, and a large message while it waits for the window.
//
// A transaction's work runs as requests of the session that declared it, whichever session carried it.
// A request waits only for requests that the reader queued earlier, so sessions cannot deadlock.
//
// connection.mu guards the flow state of all sessions and links. The holder's callbacks take it, so it
// is never held while calling the holder, and only for bounded work. It precedes the lock of the write
// buffer, which precedes outcomes.mu.
package amqp10
