// Package server assembles a complete Warren node: the state machine, the Raft node, the broker,
// the protocol front ends and the HTTP server. Use it to embed Warren in a program, as the
// serve command does, and broker/brokertest in tests.
//
// [New] opens a node and [Server.Run] serves it. The package also owns the node's process-level
// resources: the data directory lock, the disk reserve, the memory budget and the disk watchdog.
//
// Run starts one goroutine for the broker, one for each listener and one that checks the
// certificates for clients. A graceful stop transfers leadership, closes the front ends, the
// broker, the Raft node and the state machine in that order, and then unlocks the data directory.
// Shutdown has a timeout, so Run returns even if the disk hangs. If the state machine hits an
// unrecoverable read error, the package exits the process with [ExitDisk].
package server
