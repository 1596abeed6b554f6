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
// The default user is guest until a node's settings give it a password. The cluster then stores its
// name and hash as the default login, which every node uses, whatever its own settings. Only a login
// that the cluster has never had replaces it. Below fsm.LevelDefaultLogin, each node uses its settings.
//
// A new login must change the default user, but a deleted guest must stay deleted. The default user
// is therefore not an ordinary user until an administrator changes or deletes it. The leader then
// adopts it: one command stores it as an ordinary user and records the hash of its login. A request
// that changes nothing, such as granting it full access, adopts nothing. A login that differs from
// the record takes the place of a stored user of the same name, so recovering a lost password needs
// no special mode.
package auth
