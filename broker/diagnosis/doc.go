// Package diagnosis judges what was measured on a host or reported by a cluster, and names the
// remedies. Its functions are pure. They serve both warren doctor and a node's list of problems, so
// that the two agree. Likewise, the command line, imports and the management API share its warnings
// about declarations.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// The package is outside internal only because both cmd and broker import it.
package diagnosis
