// Package snapshotstore stores Raft snapshots. Besides bytes, the state machine can add ranges of
// existing files to a snapshot, at the cost of one hard link per file. A reader sees the bytes and
// the ranges as a single stream.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// Each snapshot is a directory that contains:
//
//	stream  the bytes that were written
//	files/  hard links to the files whose ranges were added
//	layout  the checksum of stream, and the order of the bytes and ranges
//	meta    the raft.SnapshotMeta, as JSON
//
// The directory's name ends in ".tmp" until all of its contents are durable, so a crash leaves
// either a complete snapshot or none. Reading detects corruption in stream, layout and meta; linked
// files must carry their own checksums. The directory of an old snapshot with many links is reused
// for a new one. The package starts no goroutines.
package snapshotstore
