// Package netio holds the socket handling that the protocol front ends share.
//
// [DeadlineReader] enforces handshake deadlines and heartbeat timeouts. It guarantees that a pause
// of the server process alone does not time out a client that kept sending during the pause.
//
// The package starts no goroutines. Its only lock is a leaf: it is not held during a read or a
// callback.
package netio
