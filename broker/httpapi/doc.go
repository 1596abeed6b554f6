// Package httpapi serves a node's web console, status page, health checks, cluster status and
// Prometheus metrics over HTTP, and an endpoint that removes a cluster member. Health checks and the
// console's files never need a login; [Access] decides that for the others. The read-only endpoints
// respond even if there is no leader.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// The package gets all data through the functions in [Config], so it can be tested without a
// broker. It has no goroutines or locks of its own.
package httpapi
