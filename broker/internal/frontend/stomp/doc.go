// Package stomp serves STOMP 1.0 to 1.2 over TCP and WebSocket, with the destinations and headers of
// RabbitMQ's plugin. A connection is one session in the holder, with one channel.
//
// # Guarantees
//
// Frames are answered in order. A frame gets its receipt once it is applied, and once every earlier
// frame is applied or has been refused. After a frame whose outcome is unknown, or whose error closes
// the connection, no receipt follows.
//
// # Goroutines and locks
//
// The reader checks each frame, and queues what has to wait for the leader on the channel's worker.
// The holder calls the handlers for deliveries and confirms. The lock order is the holder's locks,
// connection.mu, answers.mu, the lock of the output buffer.
package stomp
