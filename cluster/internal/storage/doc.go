// Package storage opens a node's Raft log, stable store and snapshots, and adapts them for Raft.
//
// Open restores the newest readable snapshot and checks the log against it. A corrupt store is
// moved aside, and the node is first marked as quarantined so that it does not vote with what it
// has lost (rule 18). If no peer can have the lost data, Open fails.
//
// Survey reads the stores of a stopped node in the same way without changing them, and can then
// replace their Raft configuration for a recovery.
//
// The log that Raft sees has these layers, from the top:
//
//   - leaderLog overlaps a leader's fsync with replication. A bolt log has an entry cache instead.
//   - retainedLog limits compaction by bytes, by the retained snapshots (rule 16) and by the
//     positions of the other voters.
//   - The watchdog fails the node if an operation fails or hangs (rule 19).
//   - The segmented log or the bolt file stores the entries.
//
// The watchdog has its own goroutine, and the caller runs RunSyncer on another. The package's only
// lock guards the voters' positions.
package storage
