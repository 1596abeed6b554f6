// Package websession keeps a browser logged in without any state on the nodes.
//
// At login, a node encrypts the request's credentials with a new random key. The page gets the
// ciphertext, and sends it in the Warren-Session header. The key goes into a cookie that scripts
// cannot read. Any node can decrypt a request that has both, and then treats it as if it had
// carried the credentials. So a session survives restarts and leader changes, and ends when the
// password changes. Scripts cannot recover the password, and a cross-site request, which has at
// most the cookie, is not logged in. The cipher is AES-256-GCM.
//
// The console matters most when the cluster is in trouble, which rules out the usual designs.
// Sessions in a node's memory end with the node and do not work behind a load balancer, and
// replicated ones need a leader. Signed tokens need a shared secret and a way to replace it. The
// cost is that one session cannot be revoked by itself, and that both halves together reveal the
// password.
//
// A login at an OAuth 2 provider yields such a session with the access token as its credentials.
// The page also gets the refresh token, sealed with the same key, and sends it only to renew the
// session or to log out. The tokens are not in cookies, which hold 4 KiB each. Between its start
// and its finish, a login is a cookie that is named after the state and holds the PKCE verifier.
package websession
