// Package store keeps live messages in append-only files, one or a few per queue, and encodes the
// manifest that lists the file ranges belonging to a snapshot.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// Written bytes never change. Deleting a message only drops its range from the next manifest.
// The package does not depend on the state machine or on Raft, performs all I/O through a vfs.FS,
// and starts no goroutines.
//
// # Message file format
//
// Integers are little-endian, sizes are in bytes, and checksums are CRC-32C. A file is a header
// followed by frames:
//
//	header  magic (8), queue number (8), file number (4), zeros (8), checksum of the above (4)
//	frame   payload length (4), payload checksum (4), payload
//
// A payload is either a record, which holds one message, or an index block:
//
//	record  kind=1 (1), flags (1), exchange length (2), routing key length (2),
//	        properties length (4), sequence (8), hash (8), message ID (16), [extra], [arrival],
//	        exchange, routing key, properties, body
//	block   kind=2 (1), zeros (3), entry count (4), offset of the previous block or 0 (8), entries
//	entry   sequence (8), hash (8), flags and frame offset (8), frame length (4), body length (4),
//	        [extra], [arrival], [segment number (uvarint)]
//	extra   expiry time (8), priority (1), deaths (1; always 0 in an entry)
//	arrival arrival time (8)
//
// The flags mark a transient message and the presence of extra and arrival: bits 0, 1 and 2 in a
// record, and bits 63, 62 and 61 in an entry. An index block has one entry for each record since
// the previous block, so a restart reads the indexes and not the bodies.
//
// A record of kind 3 has a reference in place of its body: the number of a linked segment (4), the
// body's offset in it (4) and its length (4). Bit 60 of its entry marks the segment number. A linked
// segment is a file of some node's Raft log, or a header followed by bodies. It is read as plain
// bytes; the record's hash verifies the body.
//
// A shared file has queue number 0 in its header, followed by one section for each of many queues.
// A section consists of records and their index block, which points to no previous block. Only the
// manifest tells which queue a section belongs to.
package store

import "fmt"

// Damage is the error for a corrupt, truncated or missing file.
type Damage struct {
	File   string
	Offset int64
	Queue  uint64 // 0 if the corruption is not specific to a queue
	What   string // description of the corruption
}

func (d *Damage) Error() string {
	return fmt.Sprintf("%s is corrupt at offset %d: %s", d.File, d.Offset, d.What)
}
