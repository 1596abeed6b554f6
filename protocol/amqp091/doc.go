// Package amqp091 implements the wire format of AMQP 0-9-1, including RabbitMQ's extensions. It
// opens no sockets and starts no goroutines. The front end decides which methods are valid in
// which connection state.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// # Reading
//
// A Reader reads frames from a stream. Method frames decode into structs generated from
// methods.txt, and a Content assembles header and body frames into a message. Memory use follows
// the bytes received, never the size that a peer declares. A protocol violation is an *Error, which
// specifies how to close the channel or connection.
//
// # Writing
//
// Encoders append to a slice that the caller provides. Every method has AppendFrame, and
// AppendContent writes a message's header and body frames.
//
// # Properties and tables
//
// Message properties (PropertyBytes) and field tables (Table) stay in wire format. They are
// validated on receipt in one pass without allocation, and read in place, which preserves field
// order, field types and duplicate names (the first one wins). Log entries and the native protocol
// carry the same bytes, so a message looks the same over both protocols. Properties and Map are the
// decoded forms, for callers that want Go values.
package amqp091

//go:generate go run ./generate
