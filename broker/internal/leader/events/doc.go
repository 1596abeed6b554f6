// Package events publishes the leader's events to the event exchange, with RabbitMQ's routing keys
// and headers.
//
// A Publisher lives for one leadership. Any goroutine may report an event without blocking; the
// event waits in a bounded buffer until the one goroutine that runs Publisher.Run submits it to the
// log. An event that no binding matches is neither built nor submitted. Publishing an event changes
// no topology, so it causes no further event.
//
// The Publisher's lock is a leaf: no other lock is taken while it is held.
package events
