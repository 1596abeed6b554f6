// Package usercheck keeps a node that lacks the disk space to follow the log from admitting users who
// have since been changed or deleted.
//
// The node sends the leader the digest of its record of a user, the length of the name as two bytes,
// and the name. The leader answers with one byte, which is 1 if its own record is the same. That needs
// no commit, so it also works while the cluster waits for the full node.
//
// The package starts no goroutine and has no lock.
package usercheck
