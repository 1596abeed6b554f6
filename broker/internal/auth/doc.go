// Package auth decides who a client is and what it may do. It only reads the replicated state;
// package broker enforces its decisions.
//
// A login yields an [Identity], which is fixed for the life of a connection. Resolving an identity
// against the current state yields a [Principal] (the user and its tags) and, for one vhost, an
// [Access] (its permissions there). Both are immutable snapshots that the broker replaces whenever
// users or permissions change.
//
// Users come from three places: the replicated state, OAuth 2 tokens, and the node's settings,
// which define the default user. See docs/decisions/default-user.md.
//
// The package starts no goroutines, and none of its locks is held while another is taken.
package auth
