// Package amqp is Warren's AMQP 0-9-1 front end. It owns the handshakes, and the translation between
// frames and calls to package frontend, which orders a channel's requests and owns the goroutines.
// Reply codes and error texts follow RabbitMQ.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// A connection of [Server.ServeHeld] works on any node and sees a leader change as a pause. One of
// [Server.ServeConn] works only on the leader and ends with the leadership. Package relay uses the
// latter while a cluster is not fully upgraded.
//
// A channel.close-ok or connection.close-ok means that the earlier acknowledgements are applied
// (rule 10).
//
// The lock confirms.mu follows that of the write buffer, and channel.mu is a leaf.
//
// The tests check the protocol frame by frame. Each has its own node in virtual time, unless it
// needs TCP, a real disk or the resource usage of the process.
package amqp
