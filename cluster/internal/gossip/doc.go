// Package gossip discovers the other nodes and their addresses with hashicorp/memberlist.
//
// Gossip is only a hint about which nodes are alive; Raft decides membership and leadership. The
// metadata is a peer.WireMember, and must stay readable by earlier releases.
//
// Besides memberlist's own goroutines, one goroutine follows the node's advertised name and keeps
// contacting missing nodes until Close, one reloads the encryption keys, and two guard inbound
// streams and packets.
//
// memberlist invokes the callbacks with its own locks held, so Gossip never calls memberlist while
// holding mu.
package gossip
