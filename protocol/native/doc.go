// Package native implements the wire format of Warren's native protocol, which is specified in
// docs/reference/native-protocol.md. It opens no sockets and starts no goroutines.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// A frame is a type and a payload length, both big-endian uint32, followed by the payload: one
// MessagePack array that holds a struct's fields in order. Decoding skips unknown trailing elements
// and leaves missing ones at their zero value, so either side can add fields.
//
// Each frame struct has one fields method, which drives both encoding and decoding. Decoded strings
// are copies, but decoded byte slices alias the payload and must not be modified. Reader never
// overwrites a payload, so the slices stay valid; retaining one keeps its whole chunk in memory.
package native
