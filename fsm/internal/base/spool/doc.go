// Package spool queues log entries in temporary files, so that a node can replay any number of them
// on a state that it received from another node.
//
// The files do not outlive the process and are never fsynced. The package starts no goroutines.
package spool
