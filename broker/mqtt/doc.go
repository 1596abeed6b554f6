// Package mqtt serves MQTT 3.1, 3.1.1 and 5, also over WebSocket. A connection is a resumable session
// with one channel. What outlives it is replicated state; see fsm.ConnectMQTT and docs/use/mqtt.md.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// # Goroutines and locks
//
// Besides the goroutines of package frontend, a connection has one while it has steps to apply; see
// steps.go. It has another while it waits for a feature level, and one for $SYS topics.
// Subscriptions change on the channel's worker, where a timer also queues the attempts of postponed.go.
// The holder calls the connection with its locks held, so connection.mu follows those, and is not held
// while calling the channel, except for Abort and the counters.
package mqtt
