// Package auth decides who a client is and what it may do. It only reads the replicated state;
// package broker enforces its decisions.
//
// A login yields an [Identity], which is fixed for the life of a connection. Resolving an identity
// against the current state yields a [Principal] (the user and its tags) and, for one vhost, an
// [Access] (its permissions there). Both are immutable snapshots that the broker replaces whenever
// users or permissions change.
//
// Users come from five places: the replicated state, OAuth 2 tokens, LDAP, a web service, and the
// node's settings, which define the default user.
//
// The package starts no goroutines, and none of its own locks is held while another of them is taken.
//
// # The default user
//
// Changing the settings and restarting must change the default user, but a deleted guest must stay
// deleted. The user is therefore not stored until an administrator changes or deletes it. The
// leader then adopts it: one command stores it as an ordinary user and records a hash of the
// configured password. A request that changes nothing, such as granting it full access, adopts
// nothing. Settings that differ from the record take the place of a stored user of the same name,
// so recovering a lost password needs no special mode.
//
// The default of --anonymous depends on two replicated flags: whether the cluster could store users
// when it formed, and whether a user was ever created. Neither is cleared, so deleting users never
// opens a cluster.
package auth
