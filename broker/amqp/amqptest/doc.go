// Package amqptest is a frame-level AMQP 0-9-1 client for tests. It can send any frame, including
// invalid ones, and exposes everything that the broker sends back. Its methods fail the test on an
// unexpected reply or a timeout instead of returning errors.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// The package starts no goroutines. A [Conn] and its channels must be used by one goroutine at a
// time.
package amqptest
