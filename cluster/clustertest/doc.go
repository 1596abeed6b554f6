// Package clustertest provides in-memory networking and discovery for cluster tests. A Network
// connects named machines and can simulate partitions, latency, connection resets and crashes. A
// Directory replaces gossip.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// The package makes no system calls and runs no background goroutines, so a whole cluster can run
// inside a testing/synctest bubble.
package clustertest
