// Package repair replaces a node's replicated state with a copy from another node when the state
// has diverged or its message files are corrupt.
//
// Divergence is decided by majority (rule 15): a node replaces its state only if a majority of
// voters reports a different hash for the same log index. Without a majority, nothing is
// overwritten. A leader transfers its leadership before it repairs itself.
//
// All repairs run one at a time on the goroutine that calls Repairer.Run. A second goroutine reads
// all messages after a corruption that was not repaired, or when a peer has received a corrupt record.
// The package has no locks.
//
// A corrupt message is unrepairable if there is no other member, or if each of them has answered
// that it has no intact copy. Only then may readers skip it, or an operator delete it.
package repair
