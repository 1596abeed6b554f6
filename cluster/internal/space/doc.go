// Package space decides whether a cluster can do without a node whose disk is filling.
//
// A node that is low on space sends Reports to the leader, whose Ledger answers with a Verdict. The
// node is spare if a majority of the voters keeps up with the log and has clearly more space. A spare
// node neither throttles nor blocks publishers, and once it is full, its Disk refuses entries. Any
// other node behaves as if every voter were needed.
//
// A refusal is safe at any time, because Raft treats it like a lost message. The package starts no
// goroutine, and holds no lock during a call of a function that it was given.
package space
