// Package relay lets AMQP and HTTP clients connect to any node of a cluster. [Server] passes a
// connection to this node's AMQP front end if that can resume it after a leader change (see
// [ResumingFront]), or if this node is the leader. Otherwise it forwards the connection's bytes to
// the leader through the Raft port. A connection that arrives while no leader is known waits for
// one before this choice is made. [Web] forwards HTTP requests to the leader, and
// [Server.ServeNative] the native clients that cannot reach it themselves.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// # Guarantees
//
// The front end sees the original client's addresses and TLS details; the client's TLS connection
// ends on the follower. A client cannot supply either. The relay does not interpret AMQP beyond
// frame boundaries and the opening and closing handshakes. If the leader is lost before it has
// responded, the relay tries the next leader without involving the client. If it is lost later, the
// relay sends connection.close with code 320 (CONNECTION_FORCED), unless that would interrupt a
// partly forwarded frame, and closes the connection.
//
// # Goroutines and locks
//
// A relayed connection has one goroutine for each direction. A Server also runs one goroutine that
// watches for leader changes and one that detects unresponsive followers. A Web runs an HTTP server
// for the requests of other nodes.
//
// Server.mu and connection.mu are never held together.
package relay
