// Package listener adds the PROXY protocol and TLS to a port for clients.
//
// Accept returns without reading from the client. A connection's first Read consumes the PROXY
// header, detects TLS and runs the handshake, under the caller's read deadline and connection
// limits. If that fails, the package logs the cause, tells the client where it can, and Read
// returns [io.EOF]. A client that sends nothing is not logged.
//
// # Guarantees
//
// Close, RemoteAddr, LocalAddr and TLSInfo never block. After the first Read, a read that times
// out can be repeated without losing data, and reads and writes of a plain-text connection go
// straight to the socket.
//
// # Goroutines and locks
//
// The package starts no goroutines. encrypted.writing is taken before the locks of crypto/tls, and
// records.mu after them. Only encrypted.writing is held during a write to the socket.
package listener
