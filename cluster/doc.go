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
//   - A node fails instead of replacing entries that it has applied (rule 34).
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
//   - committed: which entries the node has applied.
//   - latency: whether the leader is much slower than another node would be.
//   - space: whether the cluster can do without a node whose disk is filling.
//   - transport: connections and RPCs on the Raft port.
//   - logadapter: log output of the hashicorp libraries.
//
// # Identity and membership
//
// A checksummed identity file holds the server ID (node@incarnation), cluster ID, log store type,
// quarantine reason and boot counters. The counter also advances every 10 s under load, which
// exposes disk snapshots of a running node. The bootstrapping node stores the cluster ID and the
// founders before Raft's first entry, so a crash yields the same cluster.
//
// The leader adds an empty node as a non-voter, after removing any server with the same node ID. It
// promotes the node once it has a recent commit index; under load a slow node would never have the
// latest. It adds a node only if a majority has answered since it first contacted that node,
// because no later leader adds a node that already has a log.
//
// A recovery appends a configuration entry instead of writing a snapshot, so it needs neither
// memory nor disk space for the backlog. It first stores a new cluster ID, which former members
// refuse to talk to. That ID contains the start of the original one and the number of recoveries,
// so any node can tell which cluster replaced the other without a new protocol field. Clients see
// the original ID, from the replicated state. To stop a peer whose release has no recovery, a
// recovered node reports a higher boot counter, which quarantines that peer.
//
// # Disk stalls
//
// Shared disks stall for seconds. Exiting drops connections, and on a single node or a shared
// volume also transient messages, while waiting stops all confirms. Rule 19 therefore has two
// limits. The cost is that a stall of just over a second causes an election, and that a planned
// leadership transfer waits up to 250 ms for an fsync on the followers.
//
//   - A stalled leader gives way only to a majority that is reachable, is not quarantined and
//     completes an fsync. Its followers are idle, so a stall of all disks would otherwise look like
//     its own. A follower on an older release only has to answer.
//   - That fsync may take a tenth of the stall so far, because an election needs about ten in
//     sequence. Disks that are all slow therefore keep their leader.
//   - The transport resigns, because Raft's main goroutine may be waiting for the disk. It stops
//     sending in that term and asks the follower with the longest log to start an election.
//   - The stalled node answers the new leader's heartbeats before it has stored the term, so it can
//     keep serving its clients. Such an answer acknowledges no entry and grants no vote.
//   - A handshake with a known process stores the peer's boot counter in the background.
//
// # Workarounds for hashicorp/raft 1.8
//
// Check these when upgrading the library:
//
//   - After a snapshot install, Raft rejects a repeated append, and the leader resends the snapshot
//     forever, rolling the follower back. The transport strips applied entries from appends and
//     acknowledges stale installs. Entries after an installed snapshot are kept.
//   - Pipelined replication can deadlock after a failed call, which also counts as contact. The
//     transport wraps the pipeline.
//   - The transport batches appends by blocking the pipeline's sender. Raft must handle the
//     response on another goroutine, and read the end of the log after the call.
//   - Heartbeats that change the term wait for a running append (hashicorp/raft#695).
//   - raft_config.go disables the leader lease by writing Raft's unexported configuration.
//   - A second leadership transfer to a follower whose replication is stuck can leave Raft
//     rejecting all proposals. A transfer is repeated only once that follower has caught up.
//   - Raft backs off for up to 10 s after failed calls, so a dial retries for 30 s.
//   - The transport shortens an append that a full follower refuses. Raft must take the follower's
//     progress from the request after the call.
//   - Raft refuses its vote to a member that was added while this node was behind. The transport
//     gives such a request the ID of a known voter; Raft must record votes by address.
//   - DeleteRange limits log truncation, because TrailingLogs is stale by the time it is used.
//   - The transport closes the snapshot for an absent follower. Raft must pass the store's reader.
//   - The transport sends marks of committed entries in the field Leader, which Raft must ignore.
//   - A sink recognizes a snapshot from the leader by ReadFrom. Raft must store it with io.Copy.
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
