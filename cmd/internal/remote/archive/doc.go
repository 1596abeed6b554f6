// Package archive copies a cluster's backups and log to an object store, and replays them to the state
// at any archived moment. Nodes never contact or wait for the store.
//
// # Format 1
//
// A chain is what one archiver has read from one history of a cluster without a gap. Its objects are
// immutable, and have the names
//
//	CLUSTER/CHAIN/SEQUENCE-INDEX-TIME-DIGEST.backup
//	CLUSTER/CHAIN/SEQUENCE-INDEX-TIME-DIGEST.log
//
// DIGEST is the SHA-256 of the stored bytes, which are encrypted with age unless the operator declines.
// Listing and pruning use only the names, so they need no key. Other names are ignored.
//
// A base (.backup) is a file of package backupfile. It holds the state at INDEX, which was captured in
// the second before TIME. SEQUENCE is that of the log object at which its replay begins.
//
// A log object (.log) is a stream of package logstream, compressed with zstd. SEQUENCE counts from 1.
// The header repeats the cluster, the chain and the sequence, and has the previous object's digest.
// Entries and heartbeats follow. INDEX and TIME are those of the chain's last command and last
// heartbeat so far. No other kind of entry follows an object's last command.
//
// # Histories
//
// The chains of one cluster form a history, unless their names show that the index went back. A
// restore uses any chain that has its target, and needs a choice only between histories. A
// recovered cluster is a new history, whose ID names its origin.
//
// # State directory
//
// The archiver's directory holds a lock, state.json, and in spool/ the objects that await their upload.
// An object is fsynced there before state.json counts it, and is uploaded only afterwards. A crash
// therefore never gives one sequence two contents.
package archive
