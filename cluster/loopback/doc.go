// Package loopback reserves addresses on 127.0.0.1 for local clusters, whose nodes must know each
// other's addresses before they start. Concurrent processes that use the package never receive the
// same port.
package loopback
