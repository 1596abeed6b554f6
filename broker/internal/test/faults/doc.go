// Package faults tests whole nodes against disk faults, on in-memory disks and mostly in virtual
// time.
//
// On a single node, each file operation of a scripted workload fails or hangs once, and each file
// of the data directory is corrupted at several offsets. In a cluster of three, a corrupted node
// must be repaired from its peers under load. By default the tests try a sample of these faults;
// -all tries every one.
//
// An operation fails by an error, a short write, a hang or a power failure, and a file by a flipped
// bit, zeros, truncation or deletion. The resulting state must match a model. bbolt does its own
// I/O, so its pages are corrupted externally.
package faults
