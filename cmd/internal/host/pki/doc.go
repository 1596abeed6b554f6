// Package pki creates and rotates a cluster's certificates and gossip key for warren tls, and
// derives them from an Erlang cookie for rabbitmq-server; see [FromCookie].
//
// An Authority manages one directory:
//
//	ca/             the CAs' private keys, which stay off the nodes
//	  1/, 2/, ...   one generation of secrets each: two CAs and a gossip key
//	  active        the number of the generation that signs and encrypts
//	  shared-hosts  names that every node's certificate covers
//	ca.pem          the CAs that clients trust
//	NODE/           the files for one node's --tls-dir
//	clients/USER/   one user's certificate
//
// Two generations exist only during a rotation. Each file is replaced atomically, and an
// interrupted operation is completed by repeating it. Operations must not run concurrently.
package pki
