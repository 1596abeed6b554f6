// Package websession keeps a browser logged in on every node.
//
// At login, a node encrypts credentials with a new random key. The page gets the ciphertext, and
// sends it in the Warren-Session header. The key goes into a cookie that scripts cannot read. Any
// node can decrypt a request that has both, and then treats it as if it had carried the credentials.
// A cross-site request, which has at most the cookie, is not logged in. The cipher is AES-256-GCM.
//
// If Warren has checked the password, the credentials are a ticket of package auth. LDAP, the web
// service and the token issuer need the original credentials again, as do all nodes until the
// cluster has reached fsm.LevelLogouts.
//
// The console matters most when the cluster is in trouble, so a login writes nothing and needs no
// leader. Only a logout is replicated, under the hash of the session's key. The cost is a secret in
// the replicated state: with it and a user's password hash, a ticket can be forged.
//
// A login at an OAuth 2 provider yields such a session with the access token as its credentials.
// The page also gets the refresh token, sealed with the same key, and sends it only to renew the
// session or to log out. The tokens are not in cookies, which hold 4 KiB each. Between its start
// and its finish, a login is a cookie that is named after the state and holds the PKCE verifier.
package websession
