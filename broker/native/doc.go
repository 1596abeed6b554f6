// Package native is the front end for Warren's native protocol. It validates requests, translates
// between frames and calls to package broker, and redirects the clients of a follower to the leader.
// It takes its sockets from package frontend, but needs no holder, because its clients resume
// their own sessions.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// # Guarantees
//
// The requests of a channel take effect in order, except that acks and nacks overtake publishes
// that are blocked or throttled. An invalid request gets an error response and leaves the channel
// open; a frame that cannot be decoded closes the connection. Names and message properties are
// accepted only if AMQP 0-9-1 can represent them.
//
// A session ends with its connection, unless its client has moved it to a new one. If only the node
// that relays the connection fails, the session waits for that as it does for a silent client.
//
// # Goroutines and locks
//
// Each connection has a reader, a writer (broker.Outgoing) and a watcher for leader changes,
// membership changes and alarms. A channel has a worker (broker.Requests) while it has queued
// requests. The broker calls the broker.Receiver and broker.Completer methods from its own
// goroutines, so these methods must not block.
package native
