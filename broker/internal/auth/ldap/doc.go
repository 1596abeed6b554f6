// Package ldap checks passwords against an LDAP directory, and maps groups to rights.
//
// Every login finds the user's entry and binds as it. The user's name is read from that entry, because
// only the directory knows which spellings it treats as equal.
//
// Rights are the scopes of package oauth. A user who has them travels between nodes as a token user
// does, so LDAP needs no replicated state and no feature level.
package ldap
