// Package latency decides whether a node is much slower than the others (rule 35).
//
// A commit waits for the leader's fsync, and for a round trip and an fsync on enough followers to form
// a majority. The leader measures its own Figures in rounds, from its log and its heartbeats. Only if
// those are slow do the followers measure theirs during the same round, so a fast cluster does no
// extra I/O. The time of real commits is not used, because it also grows with the load.
package latency
