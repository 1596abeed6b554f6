// Package history records what the clients of a cluster observe and checks it against Warren's
// guarantees: confirmed messages are not lost, acknowledged ones do not return, first deliveries
// are in order, redeliveries are marked, and transactions are atomic.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// Both the simulation and the chaos runs with real processes use it. A [History] has one lock and
// no goroutines.
package history
