// Package loopback reserves addresses on 127.0.0.1 for local clusters, whose nodes must know each
// other's addresses before they start. Concurrent processes that use the package never receive the
// same port.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
package loopback
