// Package peer identifies the nodes of a cluster: this node's persistent Identity, the Member
// metadata that nodes exchange, and the AddressBook that maps Raft server IDs to addresses.
//
// Raft addresses servers only by ID (rule 4). A server ID is the node ID plus a random incarnation
// that is created with the data directory, so a node keeps it when its address changes and loses
// it with its data.
//
// The package starts no goroutines. Identity and AddressBook each have one mutex and never call
// each other. Both call their isMember function with that mutex held.
package peer
