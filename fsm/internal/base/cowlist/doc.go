// Package cowlist implements an unordered list that can be captured cheaply.
//
// The state machine keeps its exchanges, bindings and producers in such lists, so that a snapshot
// can capture hundreds of thousands of them without blocking Apply. A view shares the list's blocks
// of 256 pointers, and the list copies a shared block before it changes it. The elements themselves
// are shared, so callers must not modify the fields that a view's reader uses.
package cowlist
