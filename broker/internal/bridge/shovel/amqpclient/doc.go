// Package amqpclient is the AMQP 0-9-1 client of shovels. A connection has one channel for messages,
// and passes their properties on as the bytes that it received. Memory use is bounded whatever the
// server sends.
//
// A Conn runs one goroutine that reads frames and one that sends heartbeats. Close waits for both.
package amqpclient
