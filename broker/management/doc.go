// Package management implements RabbitMQ's management HTTP API, plus
// Warren's endpoints for peeking at and moving messages.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
//
// Every request requires a user with a management tag, and the routing table states what else each
// route requires. Handlers read through a broker.Inspection and write through a broker.Session,
// which decide what the user may see and do.
//
// The handler works on the local broker, so apart from the paths that Local names it can only answer on
// the leader; package relay forwards requests from the other nodes. A destructive request with an
// unknown option is rejected before it has any effect.
//
// The package has no goroutine that outlives a request.
package management
