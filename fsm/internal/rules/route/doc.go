// Package route holds the indexes that find the bindings of a topic, headers or hash exchange for a
// message. It is generic over the binding, and knows nothing about queues or exchanges. See
// docs/internals/decisions/routing.md.
//
// Matching calls no method of a binding. The order of its results depends on the history of an
// index, so no replicated effect may depend on that order.
//
// # Headers
//
// Each pair of a binding becomes a condition: the name and a canonical value, so that an integer
// equals the same integer in another width, but not a float. A void value leaves only the name. A
// binding whose x-match is "any" is listed under each of its conditions.
//
// That does not work for "all", because every binding may share kind=order. Listing a binding under
// its rarest condition fails too, in a grid of region, tenant and kind where only the combination
// is rare. The index is therefore a tree whose edges are conditions.
package route
