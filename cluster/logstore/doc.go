// Package logstore stores Warren's Raft log in append-only segment files. An append normally costs
// one write and one fsync, and several WriteLogs calls can share an fsync. Open distinguishes a
// torn write, which it discards, from lost or corrupt acknowledged data, which it reports
// (rule 17).
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// raft-boltdb, the alternative, writes each entry into a B+ tree, which takes two to five times as
// long as an append. It cannot tell when acknowledged entries are missing, and a leader that uses
// it cannot replicate during its own fsync. The cost of segments is that Open reads all of them.
//
// # Files
//
// The log directory holds the segments (seg-<generation>), a few emptied segments kept for reuse
// (free-<generation>), and a file named mark. Generations are never reused. Snapshots link
// segments that hold message bodies; package segment decides which files may be changed or reused.
//
// A segment is a header followed by groups. A group is the output of one append: a group header
// and one record per entry. The last group may be followed by zeros or, in a reused file, by stale
// data; fsync is cheaper in regions that were written before.
//
// Integers are little-endian, sizes are in bytes, and checksums are CRC-32C:
//
//	segment header  "WARRLOG1" (8), generation (8), previous segment's generation (8) and end
//	                offset (8), first index (8), random salt (8), previous record's checksum (4),
//	                zeros (8), checksum (4)
//	group header    "WGRP" (4), checksum (4), own offset (8), synced index (8), first index (8),
//	                length of the records (4), record count (4)
//	record          length of data plus extensions (4), checksum (4), index (8), term (8),
//	                append time in Unix ns or 0 (8), type (1), payload checksum or 0 (3),
//	                length of extensions (4), data, extensions, zero padding to a multiple of 8
//	mark            "WARRMRK1" (8), sequence (8), synced index (8), first index (8), generations of
//	                the first (8) and last (8) segment, synced bytes of the last segment (8),
//	                zeros (20), checksum (4); stored twice, at offsets 0 and 4096
//
// The segment header's checksum, which covers the generation and the salt, is the segment's seed.
// A group header's checksum starts from the seed and covers the fields after it. A record's
// checksum starts from the seed XOR the previous record's checksum and covers all other bytes of
// the record. Neither stale data nor bytes chosen by a client can therefore pass as an entry.
//
// The payload checksum is the upper 24 bits of the CRC-32 (IEEE) of the bytes after the record's
// header, with the lowest of them set. It only verifies the correction of a flipped bit. Releases up
// to 0.3.0 write 0 and ignore it, so it needs no feature level.
//
// To truncate a suffix, the store starts a new segment whose header gives an earlier end offset
// for its predecessor.
//
// A segment also ends after Options.SegmentSpan. The free files are then deleted, and the next segment
// is a new file, so that a log with little traffic keeps no stale data.
//
// # Detecting data loss
//
// Each group header records how far the log was synced when the group was written. A valid group
// thus proves that an invalid record at or below that index is corruption and not a torn write.
//
// The mark gives the same proof from outside the segments, which also exposes a truncated or
// missing segment. It is synced before a new segment receives its first entry, when a range is
// deleted, on Close, and in the background at most once per MarkDelay, including after the log
// goes idle. In between, it is written without a sync within 10 ms of each append. Appends do not
// wait for the background updates.
//
// Open discards an invalid group, and everything after it, only if neither the mark nor a later
// group shows that it was synced. Other inconsistencies produce a *DamageError, unless the snapshot
// covers the affected entries (see Store.Dropped). Open then rewrites and syncs the mark and all
// data after it, because a failed fsync can leave readable bytes that never reached the disk.
//
// Neither proof covers the groups that shared the final fsync, if that ended within MarkDelay before
// a power failure or within 10 ms before the process was killed. Open corrects one flipped bit in
// them. Other corruption there can leave the same bytes as a torn write, and so can a truncation of
// the segment after the mark. Store.LastWrite reports a discarded group if its header is intact.
//
// # Concurrency
//
// A Store runs one goroutine, which updates the mark. The lock order is writeMu, then syncMu or
// markMu, then mu.
package logstore
