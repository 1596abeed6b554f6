// Package transport carries all traffic on a node's Raft port.
//
// Streams accepts and dials connections. Each begins with a handshake that checks the server ID,
// cluster ID and feature level, and exchanges boot counters (rules 4, 13 and 18). The connection
// then carries Raft RPCs or is passed to the Handler for its Kind. The handshake and the RPC
// encoding must stay compatible with earlier releases.
//
// The handshake and all that follows may be inside mutual TLS 1.3, which the listener recognizes by
// the first byte.
//
// Transport is the raft.Transport on top of Streams. It enforces the node's Eligibility for
// elections, records follower contact, paces appends and snapshot transfers, and works around
// several defects of hashicorp/raft, each described where it is handled.
//
// # Goroutines and locks
//
// The caller runs Streams.Serve, Streams.WatchTrust and Transport.Run on one goroutine each. Serve
// spawns a goroutine per inbound connection. Each replication pipeline, inbound snapshot and dial
// has one more.
//
// Streams.mu is acquired before the address book's mutex, and a tlsConn's mutexes before its
// socket's. No other lock is acquired while one of the package's other mutexes is held.
package transport
