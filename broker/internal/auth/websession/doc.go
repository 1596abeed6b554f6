// Package websession keeps a browser logged in without any state on the nodes.
//
// At login, a node encrypts the request's credentials with a new random key. The page gets the
// ciphertext, and sends it in the Warren-Session header. The key goes into a cookie that scripts
// cannot read. Any node can decrypt a request that has both, and then treats it as if it had
// carried the credentials. So a session survives restarts and leader changes, and ends when the
// password changes. Scripts cannot recover the password, and a cross-site request, which has at
// most the cookie, is not logged in. See docs/decisions/console-sessions.md.
package websession
