// Package digest provides the mixing functions and seeds of the state hash.
//
// Nodes compare state hashes across releases, so the results of these functions must never change.
// The hash detects accidental divergence between replicas; it is not cryptographic.
package digest
