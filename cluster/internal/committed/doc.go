// Package committed remembers which log entries a node has applied, so that the node can refuse a
// leader that lacks them (rule 34). Raft would replace them without notice, because it assumes that no
// voter ever forgets an entry, and does not store its commit index.
//
// A record holds marks: the first applied command of each recent term, and the latest one. Any subset
// of them is still true, so a missing, outdated or torn file only makes the check weaker.
//
// The file "committed" in the data directory has a fixed size, and is overwritten in place. Numbers
// are big-endian, and their sizes are given in bytes:
//
//	file   CRC-32C 4 · refused 1 · marks · zeros
//	marks  version (1) 1 · count 1 · mark ...
//	mark   index 8 · term 8 · Unix nanoseconds of the append 8 · first of its term 1
//
// The checksum covers the cluster ID and the rest of the file, so a recovery discards the marks.
package committed
