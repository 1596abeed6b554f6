// Package cluster runs one node of a Raft cluster: storage, transport, membership, elections and
// the disk watchdog. It knows nothing about messaging. The state machine is a raft.FSM, and a log
// entry is opaque bytes.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// # Guarantees
//
//   - A proposal that succeeds is fsynced on a majority of the voters, including the leader. One
//     that fails is reported as either ErrNotWritten or ErrOutcomeUnknown (rule 6).
//   - Raft identifies servers by ID only, so a node's address may change between starts (rule 4).
//   - A node that has lost log entries or its vote is quarantined, and takes no part in elections
//     until it has caught up (rule 18).
//   - A node whose disk stalls is not ready until the disk responds. A stalled leader gives way if
//     another node can lead (rule 19).
//   - A node whose disk fails, or hangs for Config.DiskTimeout, disconnects from its peers and
//     closes Failed (rule 19).
//
// # Structure
//
// Node owns proposals, leadership, membership and the quarantine. It delegates to a bootstrapper,
// a crashDetector, a snapshotter and these internal packages:
//
//   - peer: the node's identity and the address book.
//   - gossip: discovery of other nodes.
//   - storage: the log, the stable store and the snapshots.
//   - transport: connections and RPCs on the Raft port.
//   - logadapter: log output of the hashicorp libraries.
//
// # Goroutines and locks
//
// Node.run starts the long-lived goroutines, and Close waits for them. Among them, submitProposals
// and reportOutcomes keep proposals in order, watchLeadership publishes the leadership and ends a
// quarantine, watchMajority deposes a leader that has lost its majority, watchPauses measures the
// time in which the process does not run, and runMembership follows gossip and adds members.
//
// The mutexes in this package are never nested, and none is held across a disk or network
// operation.
package cluster
