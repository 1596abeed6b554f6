// Package stablestore stores the values that a Raft node must never forget: its term, its vote and
// an optional boot counter. It keeps them in a raft-boltdb database and in a small copy file next
// to it, and survives the loss of either (rule 18). Raft writes a vote as two values; the store
// commits them atomically (rule 4).
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// A write goes to the copy and then to the database, and returns when both are durable. Every value
// starts with a number that never decreases, so Open can tell which file has the newer version.
// That version may never have been acknowledged, but remembering an unused term or vote is safe.
//
// bbolt does not checksum its data pages, so each database value is stored twice with a checksum.
// Writing to a corrupt bbolt file can crash the process or spread the corruption, so Open always
// builds a new database from the values it has read. The package starts no goroutines.
package stablestore
