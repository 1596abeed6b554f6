// Package simulation runs a three-node Warren cluster and its clients in virtual time. The network,
// disks and gossip are in memory, so inside a [testing/synctest] bubble long runs of partitions and
// crashes finish in seconds.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// [Run] drives a [Workload] against a [Cluster] while a [Nemesis] injects faults, and checks what
// the clients observed with package history. A seed determines the random choices, so changing the
// order of random draws changes what every seed does. Goroutine scheduling is not deterministic.
//
// Each node and client runs in its own goroutines, which have exited when Run returns.
package simulation
