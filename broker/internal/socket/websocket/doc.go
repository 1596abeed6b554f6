// Package websocket turns a client's connection into a byte stream over WebSocket messages.
//
// A connection has two goroutines, and Close waits for both. One copies messages to a pipe, so that
// a read deadline never interrupts a frame. The other answers pings, so that input is still read
// while the client applies backpressure.
//
// Pongs and the server's close frame are written here. The library would drop a client whose pong
// is blocked for five seconds, and wait as long for the answer to a close frame.
package websocket
