// Package ratelog limits how often a message is logged, so that an event which remote clients can
// trigger at will does not flood the log. The package starts no goroutines.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
package ratelog
