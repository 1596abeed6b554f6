// Package route holds the indexes that find the bindings of a topic or headers exchange that match
// a message. It is generic over the binding, and knows nothing about queues or exchanges. See
// docs/decisions/routing.md.
//
// Matching calls no method of a binding. The order of its results depends on the history of an
// index, so no replicated effect may depend on that order.
package route
