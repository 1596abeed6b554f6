// Package localcluster runs Warren nodes and other programs as child processes on loopback
// addresses, for the cluster local, demo, bench and chaos commands and for tests.
//
// One goroutine per process waits for it to exit. On Linux, children are killed if the parent dies.
package localcluster
