// Package amqp is Warren's AMQP 0-9-1 front end. It owns the handshake, the connection and channel
// state machines, and the translation between frames and calls to package broker. Behaviour that
// all protocols share belongs in package broker. Reply codes and error texts follow RabbitMQ.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// A connection has one of two backends. With [Server.ServeConn], it has a broker.Session, which
// exists only on the leader and ends with the leadership. With [Server.ServeHeld], it has a
// holder.Session, which works on any node and sees a leader change as a pause. Package relay makes
// the choice.
//
// # Guarantees
//
// The requests of a channel take effect in order. The exception is that acks, and nacks and rejects
// while publishing is blocked or throttled, overtake queued requests, so that consumers can keep
// draining queues. One that covers multiple deliveries never overtakes another settlement.
//
// Requests received before a channel or connection closes still take effect, except for publishes
// that a resource alarm blocks. If a forced close interrupts a request, no later request of its
// channel runs. A channel.close-ok or connection.close-ok means that the earlier acknowledgements
// are applied (rule 10). A publish whose outcome is unknown gets no confirm, and its connection is
// closed (rule 6).
//
// # Goroutines and locks
//
// Each connection has a reader (the caller of [Server.ServeConn]), a writer (broker.Outgoing) and a
// watcher for alarms and the end of its session. A channel has a worker (broker.Requests) while it
// has queued requests. The broker calls the broker.Receiver and broker.Completer methods from its
// own goroutines, so these methods must not block.
//
// The lock order is the session's locks, Server.mu, connection.mu, the Outgoing's lock,
// confirms.mu. The locks channel.mu and uploads.mu are leaves within this package. Of the session's
// methods, only the Count methods may be called with one of this package's locks held.
package amqp
